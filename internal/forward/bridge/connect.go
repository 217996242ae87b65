package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	dialTimeout = 15 * time.Second
	// window311 is the default number of messages in flight to a far end with MQTT 3.1.1, which cannot announce a
	// limit.
	window311 = 20
)

// step is a protocol variant that the bridge can connect with. The values are stored, so they must not change.
type step string

const (
	withProperty step = "5.0-myelin" // asks Myelin for its identity, and for the limits that have no property
	plain5       step = "5.0"
	withFlag     step = "3.1.1-bridge"
	plain311     step = "3.1.1"
)

func (s step) version() packet.Version {
	if s == withProperty || s == plain5 {
		return packet.V5
	}
	return packet.V311
}

func (s step) String() string {
	return strings.NewReplacer("-myelin", "", "-bridge", " with the bridge flag").Replace("MQTT " + string(s))
}

// line is a connection to the far end.
type line struct {
	*peer
	step     step
	clientID string
}

// stepNote returns the prefix of the note that records which protocol variant has worked. The prefix includes a hash of
// the URLs, because another server may need another variant.
func (l *Link) stepNote() string {
	return fmt.Sprintf("%s%x/", stepNote, mark(0, strings.Join(l.URLs, " "), ""))
}

// connectRemote connects with the protocol variant that has worked before, or else finds the best variant that works.
func (l *Link) connectRemote(ctx context.Context, server dial.Target, id string, notes []string) (*line, error) {
	if known := step(noted(notes, l.stepNote())); slices.Contains(l.steps, known) {
		remote, err := l.try(ctx, server, id, known)
		if refusesProtocol(err) { // another broker has taken its place
			err = cmp.Or(l.save(ctx, without(l.q.Notes(), stepNote)), err)
		}
		return remote, err
	}
	first, doubtful, err := l.stepDown(ctx, server, id)
	if err != nil || !doubtful {
		return first, err
	}
	first.disconnect(ctx) // the far end works now, so the better steps get another chance
	first.close()
	second, _, err := l.stepDown(ctx, server, id)
	if err == nil {
		second.connack.SessionPresent = second.connack.SessionPresent && first.connack.SessionPresent
	}
	return second, err
}

// stepDown tries the protocol variants from best to worst, and returns the first connection that succeeds. doubtful
// reports whether the far end closed an earlier attempt without giving a reason.
func (l *Link) stepDown(ctx context.Context, server dial.Target, id string) (remote *line, doubtful bool, err error) {
	for _, s := range l.steps {
		remote, err = l.try(ctx, server, id, s)
		if closed := closedSilently(err); closed {
			doubtful = true
		} else if !refusesProtocol(err) {
			break
		}
	}
	return remote, doubtful, err
}

func refusesProtocol(err error) bool {
	g, ok := errors.AsType[goodbye](err)
	return ok && slices.Contains([]packet.Reason{
		packet.UnsupportedProtocolVersion, packet.MalformedPacket, packet.ProtocolError, packet.ImplementationSpecificError,
	}, g.code)
}

// closedSilently reports whether the far end has closed or reset a connection. An alert of TLS does not count.
func closedSilently(err error) bool {
	op, _ := errors.AsType[*net.OpError](err)
	closed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	reset := op != nil && op.Op == "read"
	return errors.As(err, new(lost)) && (closed || reset)
}

// try makes one attempt to connect and log in, with the protocol variant s.
func (l *Link) try(ctx context.Context, server dial.Target, id string, s step) (*line, error) {
	password, config, err := l.Credentials()
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := server.Dial(limited, dial.Options{TLS: server.AcceptCommonName(config), Dial: l.Dial})
	if err != nil {
		return nil, server.AddHint(err)
	}
	k := l.connectPacket(id, s, password)
	maxPacket := packet.MaxSize
	if s.version() == packet.V5 {
		maxPacket = int(k.MaxPacket)
	}
	watched := uplink.Watch(conn)
	p := newPeer(l.farEnd, s.version(), reader(conn, s.version(), maxPacket), watched, func() { _ = conn.Close() })
	p.uplink = watched
	// Only the CONNACK tells of a lost session. If it does not arrive, the subscriptions are no longer certain.
	notes := l.notes()
	err = l.save(ctx, without(notes, hasNote))
	var answer packet.Packet
	p.interval = l.KeepAlive
	p.heard = time.Now()
	if err == nil {
		p.send(k)
		answer, err = p.await(ctx, packet.CONNACK)
	}
	if err == nil {
		if err = p.accept(answer.(*packet.Connack)); err != nil {
			err = cmp.Or(l.save(ctx, notes), withHint(err))
		}
	}
	if err == nil {
		err = l.limit(p)
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return &line{p, s, id}, nil
}

func withHint(refusal error) error {
	switch g, _ := errors.AsType[goodbye](refusal); g.code {
	case packet.NotAuthorized, packet.BadUserNameOrPassword:
		return fault.WithHint(refusal, "check the user name, the password and the certificate, and that the will is allowed")
	case packet.RetainNotSupported:
		return fault.WithHint(refusal, "set `retain: false` for a bridge, or `state_topic: off` for a leaf")
	}
	return refusal
}

func (l *Link) connectPacket(id string, s step, password []byte) *packet.Connect {
	longer := 0 // how many bytes longer a topic can be at the far end
	for _, r := range l.rules[In] {
		longer = max(longer, len(r.Remote)-len(r.Local))
	}
	k := &packet.Connect{
		ClientID: id, KeepAlive: uint16(l.KeepAlive / time.Second), CleanStart: l.CleanSession, Bridge: s == withFlag,
		Username: l.Username, HasUsername: l.Username != "", Password: password, HasPassword: password != nil,
		ReceiveMax: maxInflight, RequestProblemInfo: true, MaxPacket: uint32(min(l.MaxPacket+longer, packet.MaxSize)),
	}
	if !l.CleanSession {
		k.SessionExpiry = math.MaxUint32
	}
	if l.temporaryWindow > 0 {
		k.ReceiveMax = l.temporaryWindow
		k.SessionExpiry = temporaryExpiry
	}
	if s == withProperty {
		k.User = []packet.UserProperty{{Key: "myelin", Value: "leaf"}}
	}
	if l.StateTopic != "" && l.Will {
		k.Will = &packet.Will{Message: packet.Message{Topic: l.stateTopic, Payload: []byte(l.states[0]), QoS: 1, Retain: l.Retain}}
	}
	return k
}

// limit combines the limits that the far end has announced with the bridge's settings, and stores the result in p. It
// fails if the rules need QoS 1 and the far end does not support it.
func (l *Link) limit(p *peer) error {
	p.window = min(p.window, cmp.Or(l.MaxInflight, p.window))
	p.maxPayload = min(p.maxPayload, cmp.Or(l.MaxSize, p.maxPayload))
	p.retains = p.retains && l.Retain
	if p.version < packet.V5 {
		p.window = cmp.Or(l.MaxInflight, window311)
	}
	var needed packet.QoS
	for _, r := range slices.Concat(l.rules[Out], l.rules[In]) {
		needed = max(needed, valueOr(r.QoS, 2))
	}
	if p.maxQoS == 0 && needed > 0 {
		return fault.New(p.name+" does not support QoS 1", "give each rule of a bridge `qos: 0`")
	}
	if p.version < packet.V5 {
		p.maxQoS = max(needed, 1)
	}
	if first := l.servers[0]; p.brokerID == "" {
		p.brokerID = first.String()
		if ip, _ := netip.ParseAddr(first.Host); ip.IsLoopback() || first.Host == "localhost" || first.Scheme == "unix" {
			p.brokerID += l.Host // the same URL means another broker on each machine
		}
	}
	return nil
}
