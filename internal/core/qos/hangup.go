package qos

import "github.com/myelin-mqtt/myelin/packet"

// BlamesMessage reports whether the code of a server's DISCONNECT says that a message is the cause.
func BlamesMessage(code packet.Reason) bool {
	return code == packet.TopicNameInvalid || code == packet.PacketTooLarge || code == packet.PayloadFormatInvalid
}

// ExcusesMessage reports whether the code of a server's DISCONNECT names another cause than a message.
func ExcusesMessage(code packet.Reason) bool {
	switch code {
	case packet.ServerBusy, packet.ServerShuttingDown, packet.KeepAliveTimeout, packet.SessionTakenOver, packet.MessageRateTooHigh,
		packet.QuotaExceeded, packet.AdministrativeAction, packet.UseAnotherServer, packet.ServerMoved, packet.MaximumConnectTime,
		packet.ConnectionRateExceeded:
		return true
	}
	return false
}
