package bridge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// Settings describe one entry of the configuration section `bridges`, without the credentials. The field comments are
// part of docs/reference/bridges.md.
type Settings struct {
	// Name is the name of the bridge and of its queue.
	Name string `key:"name,digits"`
	// URLs is a broker address, or a list of addresses that are tried in turn. All must share the same sessions.
	URLs []string `key:"url"`
	// ClientID is the client ID on the remote broker. The default, `HOST.NAME`, is stored, so it survives a change of
	// host name. It gets a random suffix if another broker uses it.
	ClientID string `key:"client_id,digits"`
	// Username is the user name on the remote broker.
	Username string `key:"username,digits"`
	// Version is `5.0` or `3.1.1`, and BridgeFlag is `true` or `false`. By default, both are detected automatically.
	Version    string `key:"version,digits"`
	BridgeFlag *bool  `key:"bridge_flag"`
	// CleanSession makes the remote broker discard the session on each connection. Outgoing messages are still queued.
	CleanSession bool `key:"clean_session"`
	// ExpectSession says that the bridge takes over a session that the remote broker already has under its client ID.
	// `myelin config import` sets it.
	ExpectSession bool `key:"expect_session" json:",omitempty"` // nodes compare a hash of the JSON
	// KeepAlive is the keep alive interval of the connection.
	KeepAlive time.Duration `key:"keep_alive,seconds" default:"30s" range:"1s..18h"`

	Out, In, Both []Rule
	// Except lists local topic filters for messages that are never forwarded in either direction.
	Except []string `key:"except"`
	// Retain preserves the retain flag. If `false`, retained messages are sent as ordinary messages, and existing ones
	// are not copied.
	Retain bool `key:"retain" default:"true"`
	// LoopMarks marks each forwarded message to prevent loops.
	LoopMarks bool `key:"loop_marks" default:"true"`
	// StateTopic is the topic for the connection state, a retained `1` or `0`, on both brokers. The state is always
	// published locally to `$SYS/broker/connection/CLIENT_ID/state`.
	StateTopic string `key:"state_topic"`
	// Will reports the connection state to the remote broker. If `false`, the state is only published locally.
	Will bool `key:"will" default:"true"`

	// MaxInflight is the maximum number of unacknowledged outgoing messages. The default is the limit that the remote
	// broker announces, or 20 with MQTT 3.1.1.
	MaxInflight int `key:"max_inflight" range:"1..1024"`
	// MaxSize is the maximum size of an outgoing payload. The default is the limit that the remote broker announces.
	MaxSize int `key:"max_size,bytes" range:"1..256MiB"`
	// Rate limits the number of outgoing messages per second.
	Rate float64 `key:"rate"`
	// MaxAge and MaxQueued limit the queue, as for all forwards.
	MaxAge    time.Duration `key:"max_age" range:"1s.."`
	MaxQueued int64         `key:"max_queued,bytes" range:"1KiB.."`
}

// Rule selects messages for a bridge to forward. Its local and remote filters must have the same wildcards in the same
// order.
type Rule struct {
	Local  string        `key:"local,digits"`
	Remote string        `key:"remote,digits"`
	QoS    *packet.QoS   `key:"qos"` // the maximum; nil: 2
	MaxAge time.Duration `key:"max_age" range:"1s.."`
}

// EmptyRule is the hint for an empty filter, which is usually caused by an unquoted # in YAML.
const EmptyRule = `an unquoted # starts a comment in YAML; write "#"`

// Check validates the settings. The Where field of each fault names the key, such as out[2].
func (s *Settings) Check() (faults fault.Faults) {
	bad := func(key, hint, format string, args ...any) {
		faults = append(faults, fault.Fault{Where: key, What: fmt.Sprintf(format, args...), Hint: hint})
	}
	if err := forward.CheckName(s.Name); err != nil {
		bad("name", fault.Of(err)[0].Hint, "%v", err)
	} else if s.Name == leafName {
		bad("name", "choose another name", "%q is reserved for the leaf section", s.Name)
	}
	if len(s.URLs) == 0 {
		bad("url", "for example url: mqtts://broker.example", "the bridge has no address")
	}
	for i, url := range s.URLs {
		if t, err := dial.Parse(url); err != nil {
			bad(fmt.Sprintf("url[%d]", i), "for example mqtts://broker.example", "%v", err)
		} else if t.User != "" || t.HasPassword {
			bad(fmt.Sprintf("url[%d]", i), "use username and password", "the URL of %s contains credentials", t)
		}
	}
	if len(s.ClientID) > 1000 || topic.CheckName(joinedNote+s.ClientID) != nil {
		bad("client_id", "use up to 1000 bytes, without + and #", "%s cannot be part of a topic", fault.Quote(s.ClientID))
	}
	if !slices.Contains([]string{"", "auto", "5", "5.0", "3.1.1"}, s.Version) {
		bad("version", "write 5.0 or 3.1.1, or leave it out", "%s is not a supported MQTT version for a bridge", fault.Quote(s.Version))
	}
	if err := topic.CheckName(s.StateTopic); s.StateTopic != "" && err != nil {
		bad("state_topic", "", "%s: %v", fault.Quote(s.StateTopic), err)
	}
	if s.Rate != 0 && !(s.Rate >= 0.01 && s.Rate <= 1e9) {
		bad("rate", "write the messages per second, at least 0.01", "%v is not a valid rate", s.Rate)
	}
	for i, f := range s.Except {
		plain, what, hint := dialect.Protecting(f, nil)
		if what == "" {
			what, hint = checkFilter(plain)
		}
		if what != "" {
			bad(fmt.Sprintf("except[%d]", i), hint, "%s", what)
		}
	}
	if len(s.Out)+len(s.In)+len(s.Both) == 0 {
		bad("out", `add out, in or both, for example both: ["#"]`, "the bridge has no rule")
	}
	before := len(faults)
	for key, rules := range map[string][]Rule{"out": s.Out, "in": s.In, "both": s.Both} {
		for i, r := range rules {
			if what, hint := r.check(key != "out"); what != "" {
				bad(fmt.Sprintf("%s[%d]", key, i), hint, "%s", what)
			}
		}
	}
	if a, b := partlyOverlapping(subscriptions(slices.Concat(s.In, s.Both), 2)); a != "" && len(faults) == before {
		bad(map[bool]string{true: "in", false: "both"}[len(s.In) > 0], "use one filter that covers both, and except",
			"%q and %q partly overlap, so a broker may send a message twice", a, b)
	}
	return faults
}

// CheckUsesTLS returns an error if any of the addresses does not use TLS.
func CheckUsesTLS(urls []string) error {
	if t, found := WithoutTLS(urls); found {
		return fault.New(fmt.Sprintf("%s does not use TLS, but the bridge has TLS settings", t), "write mqtts://")
	}
	return nil
}

// WithoutTLS returns the first of the valid addresses that does not use TLS.
func WithoutTLS(urls []string) (_ dial.Target, found bool) {
	for _, url := range urls {
		if t, err := dial.Parse(url); err == nil && t.Scheme != "tls" && t.Scheme != "wss" {
			return t, true
		}
	}
	return dial.Target{}, false
}

func checkFilter(filter string) (what, hint string) {
	switch f, err := topic.ParseFilter(filter); {
	case filter == "":
		return "the rule is empty", EmptyRule
	case err != nil:
		return fault.Quote(filter) + ": " + err.Error(), ""
	case f.Shared():
		return fault.Quote(filter) + " is a shared subscription", "a bridge needs the plain filter"
	}
	return "", ""
}

func (r Rule) check(incoming bool) (what, hint string) {
	for _, f := range []string{r.Local, r.Remote} {
		if what, hint := checkFilter(f); what != "" {
			return what, hint
		}
	}
	readable := r.Local == "$SYS/#" || strings.HasPrefix(r.Local, "$SYS/broker/") || strings.HasPrefix(r.Local, store.PresencePrefix)
	switch {
	case wildcards(r.Local) != wildcards(r.Remote):
		return fault.Quote(r.Local) + " and " + fault.Quote(r.Remote) + " have different wildcards",
			`give both the same ones in the same order, as in {local: "a/+/#", remote: "site/a/+/#"}`
	case valueOr(r.QoS, 0) > 2:
		return fmt.Sprintf("%d is not a valid QoS", *r.QoS), "write 0, 1 or 2"
	case strings.HasPrefix(r.Local, broker.ForwardPrefix), strings.HasPrefix(r.Local, "$SYS/") && (incoming || !readable):
		return fault.Quote(r.Local) + " belongs to this broker", `use another local filter, as in {remote: "$SYS/#", local: "far/sys/#"}`
	}
	return "", ""
}

// steps returns the ways to connect that the settings allow, the best one first.
func (s *Settings) steps() []step {
	version := strings.TrimSuffix(cmp.Or(s.Version, "auto"), ".0")
	return slices.DeleteFunc([]step{withProperty, plain5, withFlag, plain311}, func(x step) bool {
		if x.version() == packet.V5 {
			return version == "3.1.1"
		}
		return version == "5" || (s.BridgeFlag != nil && *s.BridgeFlag != (x == withFlag))
	})
}
