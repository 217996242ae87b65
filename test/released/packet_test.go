//lint:file-ignore SA1019 Deprecated names must keep working.

package released

import (
	"iter"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestPacketAPI compiles a use of each exported name.
func TestPacketAPI(*testing.T) {
	var _ func(dst []byte, t packet.Type, v packet.Version, id uint16, code packet.Reason) []byte = packet.AppendAck
	var _ func(dst []byte, m *packet.Message, v packet.Version, o packet.PublishOpts) []byte = packet.AppendMessage
	var _ func(dst []byte, p *packet.Publish, v packet.Version, o packet.PublishOpts) []byte = packet.AppendPublish
	var _ func(v packet.Version, q packet.QoS) (f packet.Form) = packet.FormOf
	var _ func(b []byte, max int) (n int, hdr int, err error) = packet.Frame
	var _ func(b []byte, max int) (skip int, n int, hdr int, err error) = packet.FrameLenient
	var _ func(b []byte) int = packet.FrameSize
	var _ func(b []byte) packet.Type = packet.FrameType
	var _ func(err error) bool = packet.IsTooLarge
	var _ func(m *packet.Message, now uint32) (*packet.Publish, error) = packet.NewPublish
	var _ func(b []byte, max int, v packet.Version) (p packet.Packet, n int, err error) = packet.Parse
	var _ func(b []byte, hdr int, v packet.Version) (id uint16, code packet.Reason, err error) = packet.ParseAck
	var _ func(dst []byte, qos packet.QoS, retain bool, dup bool) = packet.PatchFlags
	var _ func(dst []byte, at int, id uint16) = packet.PatchID
	var _ func(b []byte) (head []byte, n int, err error) = packet.PublishHead
	var _ func(m *packet.Message, v packet.Version, o packet.PublishOpts) int = packet.SizeMessage
	var _ func(p *packet.Publish, v packet.Version, o packet.PublishOpts) int = packet.SizePublish
	_ = func(x *packet.Ack) {
		var _ packet.Type = x.Kind
		var _ uint16 = x.ID
		var _ packet.Reason = x.Code
		var _ string = x.ReasonString
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Auth) {
		var _ packet.Reason = x.Code
		var _ string = x.Method
		var _ []byte = x.Data
		var _ string = x.ReasonString
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Connack) {
		var _ bool = x.SessionPresent
		var _ packet.Reason = x.Code
		var _ *uint32 = x.SessionExpiry
		var _ *uint16 = x.ReceiveMax
		var _ *packet.QoS = x.MaxQoS
		var _ *bool = x.RetainAvailable
		var _ *uint32 = x.MaxPacket
		var _ string = x.AssignedClientID
		var _ *uint16 = x.AliasMax
		var _ *bool = x.WildcardAvailable
		var _ *bool = x.SubIDAvailable
		var _ *bool = x.SharedAvailable
		var _ *uint16 = x.ServerKeepAlive
		var _ string = x.ResponseInfo
		var _ string = x.ServerReference
		var _ string = x.AuthMethod
		var _ []byte = x.AuthData
		var _ string = x.ReasonString
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Connect) {
		var _ packet.Version = x.Version
		var _ bool = x.CleanStart
		var _ bool = x.Bridge
		var _ uint16 = x.KeepAlive
		var _ string = x.ClientID
		var _ *packet.Will = x.Will
		var _ string = x.Username
		var _ bool = x.HasUsername
		var _ []byte = x.Password
		var _ bool = x.HasPassword
		var _ uint32 = x.SessionExpiry
		var _ uint16 = x.ReceiveMax
		var _ bool = x.ExplicitReceiveMax
		var _ uint32 = x.MaxPacket
		var _ uint16 = x.AliasMax
		var _ bool = x.RequestResponseInfo
		var _ bool = x.RequestProblemInfo
		var _ string = x.AuthMethod
		var _ bool = x.HasAuthMethod
		var _ []byte = x.AuthData
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, _ packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Disconnect) {
		var _ packet.Reason = x.Code
		var _ uint32 = x.SessionExpiry
		var _ bool = x.HasSessionExpiry
		var _ string = x.ReasonString
		var _ string = x.ServerReference
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Encoder) {
		var _ func(f packet.Form) (b []byte, idAt int) = x.Frame
		var _ func(f packet.Form) (b []byte, idAt int) = x.Head
		var _ func(p *packet.Publish, expiry uint32) = x.Reset
	}
	_ = func(x *packet.Error) {
		var _ packet.Reason = x.Code
		var _ string = x.Text
		var _ func() string = x.Error
	}
	var _ = packet.Form(*new(uint8))
	var _ packet.Form
	_ = func(x *packet.Message) {
		var _ string = x.Topic
		var _ []byte = x.Payload
		var _ packet.QoS = x.QoS
		var _ bool = x.Retain
		var _ byte = x.PayloadFormat
		var _ uint32 = x.Expiry
		var _ bool = x.HasExpiry
		var _ string = x.ContentType
		var _ string = x.ResponseTopic
		var _ []byte = x.Correlation
		var _ []packet.UserProperty = x.User
		var _ func() error = x.Check
	}
	var _ packet.Packet = interface {
		Append(dst []byte, v packet.Version) []byte
		Length(v packet.Version) int
		String() string
		Type() packet.Type
	}(nil)
	var _ interface {
		Append(dst []byte, v packet.Version) []byte
		Length(v packet.Version) int
		String() string
		Type() packet.Type
	} = packet.Packet(nil)
	_ = func(x *packet.Pingreq) {
		var _ func(dst []byte, _ packet.Version) []byte = x.Append
		var _ func(packet.Version) int = x.Length
		var _ func(b []byte, hdr int, _ packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Pingresp) {
		var _ func(dst []byte, _ packet.Version) []byte = x.Append
		var _ func(packet.Version) int = x.Length
		var _ func(b []byte, hdr int, _ packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	var _ = packet.PropID(*new(uint8))
	_ = func(x *packet.PropID) {
		var _ func(t packet.Type) bool = x.Allowed
		var _ func() string = x.String
	}
	_ = func(x *packet.Publish) {
		var _ uint32 = x.At
		var _ uint32 = x.Nano
		var _ uint16 = x.ID
		var _ uint16 = x.Alias
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func() []byte = x.Bytes
		var _ func(m *packet.Message) = x.Decode
		var _ func() bool = x.Dup
		var _ func() (sec uint32, ok bool) = x.Expiry
		var _ func() (f packet.Form, asIs bool) = x.Form
		var _ func() bool = x.HasSubID
		var _ func(now uint32) *packet.Publish = x.Keep
		var _ func(now uint32, note []byte) *packet.Publish = x.KeepWithNote
		var _ func(now uint32) (sec uint32, expired bool) = x.Left
		var _ func(v packet.Version) int = x.Length
		var _ func() *packet.Message = x.Message
		var _ func() []byte = x.Note
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() []byte = x.Payload
		var _ func() iter.Seq2[packet.PropID, []byte] = x.Properties
		var _ func(id packet.PropID) (value []byte, ok bool) = x.Property
		var _ func() []byte = x.Props
		var _ func() packet.QoS = x.QoS
		var _ func(m *packet.Message, now uint32) = x.Renew
		var _ func() bool = x.Retain
		var _ func(name []byte) = x.SetTopic
		var _ func() string = x.String
		var _ func(dst []uint32) []uint32 = x.SubIDs
		var _ func() []byte = x.Topic
		var _ func() packet.Type = x.Type
		var _ func() iter.Seq2[[]byte, []byte] = x.User
		var _ func() packet.Version = x.Version
		var _ func(m *packet.Message) = x.View
	}
	_ = func(x *packet.PublishOpts) {
		var _ packet.QoS = x.QoS
		var _ bool = x.Retain
		var _ bool = x.Dup
		var _ uint16 = x.ID
		var _ []uint32 = x.SubIDs
		var _ uint16 = x.Alias
		var _ bool = x.OmitTopic
		var _ uint32 = x.Expiry
		var _ bool = x.NoPayload
	}
	var _ = packet.QoS(*new(uint8))
	_ = func(x *packet.QoS) {
		var _ func() string = x.String
	}
	var _ = packet.Reason(*new(uint8))
	_ = func(x *packet.Reason) {
		var _ func(t packet.Type) bool = x.Allowed
		var _ func() bool = x.Failed
		var _ func() (code byte, ok bool) = x.ReturnCode
		var _ func() string = x.String
	}
	var _ = packet.SubOptions(*new(uint8))
	_ = func(x *packet.SubOptions) {
		var _ func() bool = x.NoLocal
		var _ func() packet.QoS = x.QoS
		var _ func() bool = x.RetainAsPublished
		var _ func() byte = x.RetainHandling
		var _ func() string = x.String
	}
	_ = func(x *packet.Suback) {
		var _ uint16 = x.ID
		var _ []packet.Reason = x.Codes
		var _ string = x.ReasonString
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Subscribe) {
		var _ uint16 = x.ID
		var _ uint32 = x.SubID
		var _ []packet.Subscription = x.Filters
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Subscription) {
		var _ string = x.Filter
		var _ packet.SubOptions = x.Options
	}
	var _ = packet.Type(*new(uint8))
	_ = func(x *packet.Type) {
		var _ func() string = x.String
	}
	_ = func(x *packet.Unsuback) {
		var _ uint16 = x.ID
		var _ []packet.Reason = x.Codes
		var _ string = x.ReasonString
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.Unsubscribe) {
		var _ uint16 = x.ID
		var _ []string = x.Filters
		var _ []packet.UserProperty = x.User
		var _ func(dst []byte, v packet.Version) []byte = x.Append
		var _ func(v packet.Version) int = x.Length
		var _ func(b []byte, hdr int, v packet.Version) error = x.Parse
		var _ func() string = x.String
		var _ func() packet.Type = x.Type
	}
	_ = func(x *packet.UserProperty) {
		var _ string = x.Key
		var _ string = x.Value
	}
	var _ = packet.Version(*new(uint8))
	_ = func(x *packet.Version) {
		var _ func() string = x.String
	}
	_ = func(x *packet.Will) {
		var _ packet.Message = x.Message
		var _ uint32 = x.Delay
		var _ func() error = x.Check
	}
}

func TestConstantsOfPacket(t *testing.T) {
	for _, x := range []struct {
		name      string
		got, want any
	}{
		{"packet.AUTH", packet.AUTH, packet.Type(15)},
		{"packet.AdministrativeAction", packet.AdministrativeAction, packet.Reason(152)},
		{"packet.AtLeastOnce", packet.AtLeastOnce, packet.QoS(1)},
		{"packet.AtMostOnce", packet.AtMostOnce, packet.QoS(0)},
		{"packet.BadAuthenticationMethod", packet.BadAuthenticationMethod, packet.Reason(140)},
		{"packet.BadUserNameOrPassword", packet.BadUserNameOrPassword, packet.Reason(134)},
		{"packet.Banned", packet.Banned, packet.Reason(138)},
		{"packet.CONNACK", packet.CONNACK, packet.Type(2)},
		{"packet.CONNECT", packet.CONNECT, packet.Type(1)},
		{"packet.ClientIdentifierNotValid", packet.ClientIdentifierNotValid, packet.Reason(133)},
		{"packet.ConnectionRateExceeded", packet.ConnectionRateExceeded, packet.Reason(159)},
		{"packet.ContinueAuthentication", packet.ContinueAuthentication, packet.Reason(24)},
		{"packet.DISCONNECT", packet.DISCONNECT, packet.Type(14)},
		{"packet.DisconnectWithWillMessage", packet.DisconnectWithWillMessage, packet.Reason(4)},
		{"packet.ExactlyOnce", packet.ExactlyOnce, packet.QoS(2)},
		{"packet.FormID", packet.FormID, packet.Form(1)},
		{"packet.FormProps", packet.FormProps, packet.Form(2)},
		{"packet.GrantedQoS0", packet.GrantedQoS0, packet.Reason(0)},
		{"packet.GrantedQoS1", packet.GrantedQoS1, packet.Reason(1)},
		{"packet.GrantedQoS2", packet.GrantedQoS2, packet.Reason(2)},
		{"packet.ImplementationSpecificError", packet.ImplementationSpecificError, packet.Reason(131)},
		{"packet.KeepAliveTimeout", packet.KeepAliveTimeout, packet.Reason(141)},
		{"packet.MalformedPacket", packet.MalformedPacket, packet.Reason(129)},
		{"packet.MaxRemaining", packet.MaxRemaining, 268435455},
		{"packet.MaxSize", packet.MaxSize, 268435460},
		{"packet.MaximumConnectTime", packet.MaximumConnectTime, packet.Reason(160)},
		{"packet.MessageRateTooHigh", packet.MessageRateTooHigh, packet.Reason(150)},
		{"packet.NoLocal", packet.NoLocal, packet.SubOptions(4)},
		{"packet.NoMatchingSubscribers", packet.NoMatchingSubscribers, packet.Reason(16)},
		{"packet.NoSubscriptionExisted", packet.NoSubscriptionExisted, packet.Reason(17)},
		{"packet.NormalDisconnection", packet.NormalDisconnection, packet.Reason(0)},
		{"packet.NotAuthorized", packet.NotAuthorized, packet.Reason(135)},
		{"packet.PINGREQ", packet.PINGREQ, packet.Type(12)},
		{"packet.PINGRESP", packet.PINGRESP, packet.Type(13)},
		{"packet.PUBACK", packet.PUBACK, packet.Type(4)},
		{"packet.PUBCOMP", packet.PUBCOMP, packet.Type(7)},
		{"packet.PUBLISH", packet.PUBLISH, packet.Type(3)},
		{"packet.PUBREC", packet.PUBREC, packet.Type(5)},
		{"packet.PUBREL", packet.PUBREL, packet.Type(6)},
		{"packet.PacketIdentifierInUse", packet.PacketIdentifierInUse, packet.Reason(145)},
		{"packet.PacketIdentifierNotFound", packet.PacketIdentifierNotFound, packet.Reason(146)},
		{"packet.PacketTooLarge", packet.PacketTooLarge, packet.Reason(149)},
		{"packet.PayloadFormatInvalid", packet.PayloadFormatInvalid, packet.Reason(153)},
		{"packet.PropAssignedClientID", packet.PropAssignedClientID, packet.PropID(18)},
		{"packet.PropAuthData", packet.PropAuthData, packet.PropID(22)},
		{"packet.PropAuthMethod", packet.PropAuthMethod, packet.PropID(21)},
		{"packet.PropContentType", packet.PropContentType, packet.PropID(3)},
		{"packet.PropCorrelationData", packet.PropCorrelationData, packet.PropID(9)},
		{"packet.PropMaximumPacketSize", packet.PropMaximumPacketSize, packet.PropID(39)},
		{"packet.PropMaximumQoS", packet.PropMaximumQoS, packet.PropID(36)},
		{"packet.PropMessageExpiry", packet.PropMessageExpiry, packet.PropID(2)},
		{"packet.PropPayloadFormat", packet.PropPayloadFormat, packet.PropID(1)},
		{"packet.PropReasonString", packet.PropReasonString, packet.PropID(31)},
		{"packet.PropReceiveMaximum", packet.PropReceiveMaximum, packet.PropID(33)},
		{"packet.PropRequestProblemInfo", packet.PropRequestProblemInfo, packet.PropID(23)},
		{"packet.PropRequestResponseInfo", packet.PropRequestResponseInfo, packet.PropID(25)},
		{"packet.PropResponseInfo", packet.PropResponseInfo, packet.PropID(26)},
		{"packet.PropResponseTopic", packet.PropResponseTopic, packet.PropID(8)},
		{"packet.PropRetainAvailable", packet.PropRetainAvailable, packet.PropID(37)},
		{"packet.PropServerKeepAlive", packet.PropServerKeepAlive, packet.PropID(19)},
		{"packet.PropServerReference", packet.PropServerReference, packet.PropID(28)},
		{"packet.PropSessionExpiry", packet.PropSessionExpiry, packet.PropID(17)},
		{"packet.PropSharedAvailable", packet.PropSharedAvailable, packet.PropID(42)},
		{"packet.PropSubIDAvailable", packet.PropSubIDAvailable, packet.PropID(41)},
		{"packet.PropSubscriptionID", packet.PropSubscriptionID, packet.PropID(11)},
		{"packet.PropTopicAlias", packet.PropTopicAlias, packet.PropID(35)},
		{"packet.PropTopicAliasMaximum", packet.PropTopicAliasMaximum, packet.PropID(34)},
		{"packet.PropUser", packet.PropUser, packet.PropID(38)},
		{"packet.PropWildcardAvailable", packet.PropWildcardAvailable, packet.PropID(40)},
		{"packet.PropWillDelay", packet.PropWillDelay, packet.PropID(24)},
		{"packet.ProtocolError", packet.ProtocolError, packet.Reason(130)},
		{"packet.QoSNotSupported", packet.QoSNotSupported, packet.Reason(155)},
		{"packet.QuotaExceeded", packet.QuotaExceeded, packet.Reason(151)},
		{"packet.Reauthenticate", packet.Reauthenticate, packet.Reason(25)},
		{"packet.ReceiveMaximumExceeded", packet.ReceiveMaximumExceeded, packet.Reason(147)},
		{"packet.RetainAsPublished", packet.RetainAsPublished, packet.SubOptions(8)},
		{"packet.RetainHandlingShift", packet.RetainHandlingShift, 4},
		{"packet.RetainNotSupported", packet.RetainNotSupported, packet.Reason(154)},
		{"packet.SUBACK", packet.SUBACK, packet.Type(9)},
		{"packet.SUBSCRIBE", packet.SUBSCRIBE, packet.Type(8)},
		{"packet.ServerBusy", packet.ServerBusy, packet.Reason(137)},
		{"packet.ServerMoved", packet.ServerMoved, packet.Reason(157)},
		{"packet.ServerShuttingDown", packet.ServerShuttingDown, packet.Reason(139)},
		{"packet.ServerUnavailable", packet.ServerUnavailable, packet.Reason(136)},
		{"packet.SessionTakenOver", packet.SessionTakenOver, packet.Reason(142)},
		{"packet.SharedSubscriptionsNotSupported", packet.SharedSubscriptionsNotSupported, packet.Reason(158)},
		{"packet.SubscriptionIdentifiersNotSupported", packet.SubscriptionIdentifiersNotSupported, packet.Reason(161)},
		{"packet.Success", packet.Success, packet.Reason(0)},
		{"packet.TopicAliasInvalid", packet.TopicAliasInvalid, packet.Reason(148)},
		{"packet.TopicFilterInvalid", packet.TopicFilterInvalid, packet.Reason(143)},
		{"packet.TopicNameInvalid", packet.TopicNameInvalid, packet.Reason(144)},
		{"packet.UNSUBACK", packet.UNSUBACK, packet.Type(11)},
		{"packet.UNSUBSCRIBE", packet.UNSUBSCRIBE, packet.Type(10)},
		{"packet.UnspecifiedError", packet.UnspecifiedError, packet.Reason(128)},
		{"packet.UnsupportedProtocolVersion", packet.UnsupportedProtocolVersion, packet.Reason(132)},
		{"packet.UseAnotherServer", packet.UseAnotherServer, packet.Reason(156)},
		{"packet.V31", packet.V31, packet.Version(3)},
		{"packet.V311", packet.V311, packet.Version(4)},
		{"packet.V5", packet.V5, packet.Version(5)},
		{"packet.WildcardSubscriptionsNotSupported", packet.WildcardSubscriptionsNotSupported, packet.Reason(162)},
	} {
		if x.got != x.want {
			t.Errorf("%s is %v, and was %v", x.name, x.got, x.want)
		}
	}
}
