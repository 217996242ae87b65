package event

import "github.com/myelin-mqtt/myelin/packet"

// DropReason is why a message was dropped.
type DropReason uint8

// The reasons, which package broker documents. Outcomes store their numbers. DropReasons is their number.
const (
	DropQueueFull DropReason = iota
	DropSlow
	DropExpired
	DropTooLarge
	DropDenied
	DropRetainFull
	DropNoMember
	DropSessionEnded
	DropRefused
	DropUnreadable
	DropSubscriber
	DropDiskFull
	DropQuota
	DropOverload
	DropHook
	DropWithdrawn
	DropRejected
	DropOutcomesFull
	DropUnsubscribed
	DropReasons
)

var dropNames = [DropReasons]string{"queue full", "slow consumer", "expired", "too large", "denied", "retained full",
	"no member", "session ended", "refused", "unreadable", "slow subscriber", "disk full", "over quota", "overload", "hook",
	"withdrawn", "rejected", "outcomes full", "unsubscribed"}

// CodeOf returns the MQTT reason code that best describes d.
func CodeOf(d DropReason) packet.Reason {
	switch d {
	case DropQueueFull, DropSlow, DropRetainFull, DropRefused, DropSubscriber, DropDiskFull, DropQuota, DropOverload, DropOutcomesFull:
		return packet.QuotaExceeded
	case DropTooLarge:
		return packet.PacketTooLarge
	case DropDenied:
		return packet.NotAuthorized
	case DropWithdrawn:
		return packet.AdministrativeAction
	case DropNoMember:
		return packet.NoMatchingSubscribers
	}
	return packet.UnspecifiedError
}

// String returns the name that logs and counters use.
func (d DropReason) String() string {
	if d < DropReasons {
		return dropNames[d]
	}
	return "unknown"
}

// AccessUnavailable is the text for a connection that ends because the Authorizer cannot decide.
const AccessUnavailable = "access cannot be checked now"
