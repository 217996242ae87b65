package forward

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/packet"
)

// BridgeOptions configure a bridge. URLs and at least one rule are required.
type BridgeOptions struct {
	// URLs are the addresses of the remote broker, such as mqtts://broker.example. They are tried in turn, and must all
	// share the same sessions.
	URLs []string
	// ClientID is the client ID on the remote broker. The default is HOST.NAME.
	ClientID string
	// Username and Password are the credentials for the remote broker. An empty Password is omitted.
	Username, Password string
	// GetPassword, if set, replaces Password. It is called for each connection attempt, so it can renew a token.
	GetPassword func() (string, error)
	// TLS configures mqtts:// and wss:// connections. If it is nil, the bridge trusts the system CAs. client.LoadTLS
	// creates a configuration from files.
	TLS *tls.Config

	// Out, In and Both select the messages to send, to receive, and to forward in both directions. The first matching
	// rule wins, and Both comes last.
	Out, In, Both []Rule
	// Except lists local topic filters for messages that are never forwarded in either direction.
	Except []string

	// MaxQueued is the size in bytes of the outgoing queue at which the broker's queue policy applies, at least 1 KiB.
	// 0 means 1 GiB or a quarter of the disk, whichever is smaller, and at most 256 MiB without a DataDir.
	MaxQueued int64
	// StateTopic, if set, gets the connection state on both brokers, as a retained 1 or 0.
	StateTopic string
	// KeepAlive is the keep alive interval, from a second to 18 hours. 0 means 30 s.
	KeepAlive time.Duration
}

// Rule selects messages for a bridge, and maps their topics.
type Rule struct {
	// Local and Remote are the topic filters on the two brokers. They must have the same wildcards in the same order,
	// as "sensors/#" and "sites/7/sensors/#" do. If one is empty, it equals the other.
	Local, Remote string
	// QoS is the maximum QoS. nil means 2, or 1 if the remote broker lacks MQTT 5.0. With 0, only retained messages are
	// queued during an outage.
	QoS *packet.QoS
	// MaxAge is the age at which a queued message is dropped, at least a second. 0 means no limit.
	MaxAge time.Duration
}

// RunBridge connects b to another MQTT 5.0 or 3.1.1 broker, and forwards messages in both directions. It reconnects
// after any failure, which it logs to the broker's logger. During an outage, outgoing messages wait in a queue like
// that of Run, and incoming messages wait in the bridge's session on the remote broker.
//
// If both brokers store their sessions, the following holds even if the link fails or either broker crashes: a QoS 2
// message arrives exactly once, and a QoS 1 or outgoing QoS 0 message at least once. A message that the remote broker
// refuses permanently moves to the dead-letter queue. Retained messages are copied, and loops are prevented. The
// Authorizer of b does not apply to the bridge.
//
// RunBridge returns ctx.Err() when ctx is done, and broker.ErrClosed when the broker closes. See Run for valid names.
func RunBridge(ctx context.Context, b *broker.Broker, name string, o BridgeOptions) error {
	br, err := OpenBridge(ctx, b, name, o)
	if err != nil {
		return err
	}
	return br.Run(ctx)
}

// Bridge is a bridge for a program that needs more than RunBridge. Its methods are safe for concurrent use.
type Bridge struct{ session }

// OpenBridge returns the named bridge without connecting it. Its queue collects messages from then on, so call it
// before Broker.Serve to miss none at the first start. See RunBridge.
func OpenBridge(ctx context.Context, b *broker.Broker, name string, o BridgeOptions) (*Bridge, error) {
	settings := o.settings(name)
	if err := o.check(&settings); err != nil {
		return nil, fmt.Errorf("forward %q: %w", name, err)
	}
	host := privileged.Of(b)
	inMemory := host.DataDir() == ""
	settings.MaxQueued = cmp.Or(o.MaxQueued, forward.FittingMaxQueued(host.DataDir(), inMemory))
	link := bridge.New(settings, bridge.Environment{
		Broker: b, Credentials: o.credentials, MaxPacket: host.MaxPacketSize(), Host: bridge.HostName(), Volatile: inMemory,
	})
	br := new(Bridge)
	if err := br.open(ctx, b, link.Spec()); err != nil {
		return nil, err
	}
	bridge.KeepIdentity(b, br.inner.Log)
	return br, nil
}

// Run connects the bridge and forwards messages until ctx is done or the broker closes. See RunBridge for details. A
// second call fails while the first is running.
func (br *Bridge) Run(ctx context.Context) error { return br.run(ctx, br.inner.Run) }

// settings translates the options. Everything else has the default of the configuration file.
func (o *BridgeOptions) settings(name string) bridge.Settings {
	s := bridge.Settings{
		Name: name, URLs: slices.Clone(o.URLs), ClientID: o.ClientID, Username: o.Username, KeepAlive: o.KeepAlive,
		Out: rules(o.Out), In: rules(o.In), Both: rules(o.Both), Except: slices.Clone(o.Except), StateTopic: o.StateTopic,
	}
	setting.SetDefaults(setting.Keys(reflect.TypeOf(s)), &s)
	return s
}

func rules(given []Rule) (all []bridge.Rule) {
	for _, r := range given {
		all = append(all, bridge.Rule{Local: cmp.Or(r.Local, r.Remote), Remote: cmp.Or(r.Remote, r.Local), QoS: r.QoS, MaxAge: r.MaxAge})
	}
	return all
}

// check returns an error that lists all invalid options. s is the result of o.settings.
func (o *BridgeOptions) check(s *bridge.Settings) error {
	all := []error{checkMaxQueued(o.MaxQueued)}
	fields := strings.NewReplacer(
		"url", "URLs", "client_id", "ClientID", "state_topic", "StateTopic", "except", "Except", "out", "Out", "in", "In", "both", "Both")
	for _, f := range s.Check() {
		all = append(all, fmt.Errorf("%s: %s", fields.Replace(f.Where), f.What))
	}
	if o.TLS != nil {
		all = append(all, bridge.CheckUsesTLS(o.URLs))
	}
	if s.KeepAlive < time.Second || s.KeepAlive > 18*time.Hour {
		all = append(all, fmt.Errorf("KeepAlive: %v is not between a second and 18 hours", s.KeepAlive))
	}
	for _, r := range slices.Concat(s.Out, s.In, s.Both) {
		if r.MaxAge != 0 && r.MaxAge < time.Second {
			all = append(all, fmt.Errorf("MaxAge of %q: %v is less than a second", r.Local, r.MaxAge))
		}
	}
	return errors.Join(all...)
}

func (o *BridgeOptions) credentials() (password []byte, _ *tls.Config, err error) {
	text := o.Password
	if o.GetPassword != nil {
		if text, err = o.GetPassword(); err != nil {
			return nil, nil, fmt.Errorf("get the password: %w", err)
		}
	}
	if text != "" {
		password = []byte(text)
	}
	return password, o.TLS, nil
}
