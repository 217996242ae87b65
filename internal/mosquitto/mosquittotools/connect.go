package mosquittotools

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/packet"
)

// clientOptions returns the client options for the settings.
func (t *tool) clientOptions() (client.Options, error) {
	s := t.settings
	d := &t.properties
	o := client.Options{
		Version:           s.version,
		ClientID:          s.id,
		CleanStart:        !s.persistent,
		KeepAlive:         s.keepAlive,
		Username:          s.username,
		User:              d.connect.user,
		SubscribeUser:     d.subscribe,
		UnsubscribeUser:   d.unsubscribe,
		ReceiveMaximum:    cmp.Or(d.connect.receiveMaximum, s.receiveMaximum()),
		MaxPacket:         cmp.Or(d.connect.maxPacket, packet.MaxSize),
		ConnectTimeout:    s.keepAlive,
		AckTimeout:        s.keepAlive,
		TopicAliasMaximum: cmp.Or(int(d.connect.aliasMaximum), -1),
		MaxInflight:       uint16(min(s.inflight, math.MaxUint16)),
		MinBackoff:        time.Second,
		MaxBackoff:        time.Second,
	}
	if s.idPrefix != "" {
		o.ClientID = s.idPrefix + strconv.Itoa(os.Getpid())
	}
	if s.hasPass {
		o.Password = []byte(s.password)
	}
	if d.connect.auth.method != "" {
		o.Auth = d.connect.auth
	}
	switch {
	case s.version < packet.V5 && s.persistent, !s.hasExpiry && s.persistent:
		o.SessionExpiry = -1
	case s.version >= packet.V5:
		o.SessionExpiry = s.expiry
	}
	switch {
	case s.version < packet.V5 && s.hasPass && !s.hasUser:
		return o, failuref(exitFailure, "Error: a password needs a user name (-u).")
	case !utf8.ValidString(s.username) || !utf8.ValidString(o.ClientID):
		return o, failuref(exitFailure, "Error: the user name or the client identifier is not UTF-8.")
	case s.version < packet.V5 && s.hasID && s.id == "":
		return o, failuref(exitFailure, "Error: the client identifier is empty.")
	}
	if s.will.topic != "" {
		w := d.will
		w.Topic = s.will.topic
		w.Payload = []byte(s.will.payload)
		w.QoS = s.will.qos
		w.Retain = s.will.retain
		o.Will = &w
	}
	if s.debug {
		log := &debugLog{out: t.out, id: cmp.Or(o.ClientID, "(null)"), subscriber: t.name == "mosquitto_sub"}
		o.Trace.Packet = log.packet
		// -d prints a message right after its packet, unless the handler may have to wait for room to publish.
		o.Inline = !s.remove
	}
	if o.ClientID == "" && s.version < packet.V5 {
		o.ClientID = "mosq-" + rand.Text()[:18]
	}
	if err := t.setTLS(&o); err != nil {
		return o, err
	}
	return o, t.setServer(&o)
}

// receiveMaximum returns the default of Mosquitto's tools: 20, or fewer if the tool ends after fewer messages. The
// server can then give the other messages of a shared subscription to other clients.
func (s *settings) receiveMaximum() uint16 {
	const usual = 20
	if s.name == "mosquitto_rr" {
		return 1
	}
	return uint16(min(cmp.Or(s.count, usual), usual))
}

func (t *tool) setServer(o *client.Options) error {
	s := t.settings
	if s.unix != "" {
		o.Servers = []string{UnixURL(s.unix)}
		return nil
	}
	scheme := "tcp://"
	port := s.port
	if o.TLS != nil {
		scheme = "tls://"
	}
	if s.webSocket {
		scheme = map[string]string{"tcp://": "ws://", "tls://": "wss://"}[scheme]
	}
	if port < 0 { // as in Mosquitto, --no-tls does not change the port
		port = map[bool]int{false: 1883, true: 8883}[s.asksForTLS()]
	}
	if port == 0 || s.host == "" || strings.ContainsAny(s.host, "@/?# ") {
		return failuref(exitFailure, "Error: there is no server '%s', port %d.", s.host, port)
	}
	o.Servers = []string{scheme + net.JoinHostPort(s.host, strconv.Itoa(port))}
	dial, err := t.dialer()
	o.Dial = dial
	return err
}

// connect creates and connects the client. Handlers may use t.c as soon as they are called.
func (t *tool) connect(ctx context.Context, o client.Options) (err error) {
	if t.quiet {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if t.c, err = client.New(o); err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if t.limit > 0 {
		defer time.AfterFunc(t.limit, func() { stop(errTimeout) }).Stop()
	}
	if err := t.c.Connect(ctx); err != nil {
		_ = t.c.Close()
		if errors.Is(context.Cause(ctx), errTimeout) {
			return errTimeout
		}
		return t.failed(err)
	}
	return nil
}

// failed adds the exit code to a connection error.
func (t *tool) failed(err error) error {
	var refused *client.ReasonError
	var dialed *client.DialError
	var number syscall.Errno
	var unknown *net.DNSError
	switch {
	case errors.As(err, &refused) && refused.Packet == packet.CONNACK:
		code := int(refused.Code)
		if old, ok := refused.Code.ReturnCode(); ok && t.version < packet.V5 {
			code = int(old)
		}
		return failuref(code, "Connection error: %s", sentence(refused.Error()))
	case errors.As(err, &refused):
		return failuref(exitLost, "Error: %s", sentence(refused.Error()))
	case errors.As(err, &unknown):
		return failuref(exitFailure, "Unable to connect (%v).", err)
	case errors.As(err, &dialed) && dialed.Phase == client.PhaseTLS:
		return failuref(exitTLS, "Error: %s", sentence(err.Error()))
	case errors.As(err, &dialed) && errors.As(err, &number):
		return failuref(exitFailure, "Error: %s", sentence(number.Error()))
	case errors.As(err, &dialed):
		return failuref(exitFailure, "Error: %s", sentence(err.Error()))
	}
	return failuref(exitLost, "Error: The connection was lost: %v.", err)
}

// sentence capitalizes the first letter.
func sentence(text string) string {
	if text != "" && text[0] >= 'a' && text[0] <= 'z' {
		text = string(text[0]-'a'+'A') + text[1:]
	}
	return text
}

// disconnect waits for outstanding acknowledgements, and disconnects.
func (t *tool) disconnect() {
	ctx, cancel := hidden.Get(t.c).WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_ = t.c.Flush(ctx)
	_ = t.c.DisconnectWith(ctx, &t.properties.disconnect) // the tool ends in any case
	_ = t.c.Close()
}
