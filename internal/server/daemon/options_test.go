package daemon

import (
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// own are the keys that this package acts on itself; the scripts of cmd/myelin show what they do.
var own = []string{
	"pprof", "log.level", "log.file", "log.format", "authorization.policy",
	"authorization.format", "authorization.subscribe", "authorization.allow_all", "allow_unauthenticated",
}

func isOwn(k config.Key) bool {
	section, _ := k.Section()
	return slices.Contains(own, k.Name) || slices.Contains([]string{"tls", "authentication", "jwt", "auth_http", "http", "acme"}, section)
}

// TestEveryKeyHasAnEffect: each setting, changed alone, changes the broker's options, or is one that this package acts
// on.
func TestEveryKeyHasAnEffect(t *testing.T) {
	before := options(config.Default())
	for _, k := range config.Keys() {
		if k.Name == "authentication.methods" {
			continue // it also changes the default origins
		}
		after := options(changed(t, k))
		if same, ours := reflect.DeepEqual(before, after), isOwn(k); same != ours {
			t.Errorf("%s: options stay the same: %v, handled here: %v", k.Name, same, ours)
		}
	}
}

// TestReloadAccountsForEveryKey checks that the broker either applies a changed setting or needs a restart, as the
// key's tag says.
func TestReloadAccountsForEveryKey(t *testing.T) {
	for _, k := range config.Keys() {
		if isOwn(k) || k.Name == "listeners" || k.Name == "access.username_as_client_id" || strings.HasPrefix(k.Name, "socket.") {
			continue // SetListeners applies the latter, see TestListenersObeyTheFile
		}
		before := config.Default()
		after := changed(t, k)
		before.Data = t.TempDir()
		switch k.Name {
		case "data":
		case "durability":
			after.Data = before.Data
		default:
			after.Data, before.Durability, after.Durability = before.Data, "memory", "memory"
		}
		b := newBroker(t, before)
		applied, fixed, err := b.Reload(quiet(after))
		if err != nil {
			t.Errorf("%s: %v", k.Name, err)
		}
		if now, later := len(applied) > 0, len(fixed) > 0; now == later || later != k.NeedsRestart {
			t.Errorf("%s: applied %v, needs restart %v; its key says %v", k.Name, applied, fixed, k.NeedsRestart)
		}
	}
}

// TestLimitsAreConverted checks units, and that 0 in a file does not select the broker's default.
func TestLimitsAreConverted(t *testing.T) {
	c, faults := config.Load("", []string{
		"MYELIN_LIMITS_MAX_KEEP_ALIVE=1m", "MYELIN_LIMITS_TOPIC_ALIAS_MAXIMUM=0", "MYELIN_QUEUE_MAX_BYTES=0", "MYELIN_QUEUE_TOTAL_BYTES=0",
		"MYELIN_SYS_INTERVAL=0", "MYELIN_QUOTAS_MAX_SESSION_EXPIRY=1h", "MYELIN_QUOTAS_MAX_WILL_SIZE=7", "MYELIN_QUOTAS_MAX_INFLIGHT=0",
		"MYELIN_MODERATION_DELAY=0",
	}, nil)
	if faults != nil {
		t.Fatal(faults)
	}
	o := options(c)
	if o.MaxKeepAlive != 60 || o.TopicAliasMaximum != -1 || o.Queue.MaxBytes != -1 || o.SysInterval != -1 || o.Queue.TotalBytes != 0 {
		t.Errorf("got %+v, want MaxKeepAlive 60, Queue.TotalBytes 0, and -1 for TopicAliasMaximum, Queue.MaxBytes and SysInterval", o)
	}
	if o.ModerationDelay != -1 {
		t.Errorf("ModerationDelay is %d, want -1", o.ModerationDelay)
	}
	if got, want := o.Quotas[0].Bounds, (broker.Bounds{MaxSessionExpiry: 3600, MaxWillSize: 7}); got != want {
		t.Errorf("quota: %+v, want %+v", got, want)
	}
}

// TestDefaultsMatchTheBroker checks that the program and package broker have the same defaults, except for the data
// directory.
func TestDefaultsMatchTheBroker(t *testing.T) {
	c := config.Default()
	if c.Data == "" || c.Durability != "fsync" {
		t.Errorf("by default the program keeps in %q with %s", c.Data, c.Durability)
	}
	c.Data = ""
	c.Durability = "memory"
	b := newBroker(t, c)
	o := broker.Options{NoListeners: true, AllowUnauthenticated: true, IO: "auto", Logger: slog.New(slog.DiscardHandler)}
	applied, fixed, err := b.Reload(o)
	if err != nil {
		t.Fatal(err)
	}
	// These options have no listeners.
	fixed = slices.DeleteFunc(fixed, func(name string) bool { return name == "listeners" })
	// Only the program restricts the origins of loopback listeners by default.
	applied = slices.DeleteFunc(applied, func(name string) bool { return name == "access" })
	if len(applied) > 0 || len(fixed) > 0 {
		t.Errorf("these differ: %v %v", applied, fixed)
	}
	var urls []broker.Listener
	for _, l := range config.Default().Listeners {
		urls = append(urls, broker.Listener{URL: l.URL})
	}
	if !reflect.DeepEqual(urls, broker.DefaultListeners()) {
		t.Errorf("listeners %v, the broker's are %v", urls, broker.DefaultListeners())
	}
}

// TestEveryWordHasAConstant: every word of the configuration has its constant.
func TestEveryWordHasAConstant(t *testing.T) {
	for _, k := range config.Keys() {
		for _, v := range k.Words {
			known := true
			switch k.Name {
			case "queue.policy", "shared.strategy", "quotas.over":
				var c config.Config
				k.Set(&c, v)
				known = k.Value(&c).Interface() == map[string]any{
					"queue.policy drop_oldest": broker.DropOldest, "queue.policy drop_new": broker.DropNew,
					"queue.policy refuse": broker.Refuse, "shared.strategy round_robin": broker.RoundRobin,
					"shared.strategy random": broker.Random, "shared.strategy sticky": broker.Sticky,
					"shared.strategy least_inflight": broker.LeastInflight, "quotas.over slow": broker.Slow,
					"quotas.over refuse": broker.RefuseMessages, "quotas.over disconnect": broker.Disconnect,
				}[k.Name+" "+v]
			case "log.level":
				_, known = Levels()[v]
			case "tls.client_certs":
				_, known = clientCerts()[v]
			case "tls.min_version", "tls.max_version":
				_, known = tlsVersions()[v]
			}
			if !known {
				t.Errorf("%s: no constant for %s", k.Name, v)
			}
		}
	}
}

// changed returns the default configuration with a different value for one key.
func changed(t *testing.T, k config.Key) config.Config {
	t.Helper()
	v := map[setting.Kind]string{
		setting.Count: "17", setting.Bytes: "123KiB", setting.Span: "17s", config.URLs: "unix:///run/x.sock", setting.Text: "127.0.0.1:1",
	}[k.Kind]
	switch k.Kind {
	case setting.Span:
		if k.Name == "moderation_delay" {
			v = "7ms"
		}
	case setting.Text:
		switch {
		case strings.HasSuffix(k.Name, "_from"):
			v = "cn"
		case k.Name == "socket.mode":
			v = "0640"
		}
		if strings.HasSuffix(k.Name, "url") {
			v = "http://127.0.0.1/"
		}
	case setting.Words:
		v = k.Words[len(k.Words)-1]
	case setting.Texts:
		v = "a.pem"
		switch {
		case k.Name == "access.origins":
			v = "https://pages.example"
		case k.Name == "access.paths":
			v = "/*"
		case strings.HasPrefix(k.Name, "access."):
			v = "192.0.2.0/24"
		}
	case setting.Switch:
		v = map[string]string{"true": "false", "false": "true"}[k.DefaultText()]
	case setting.Word:
		v = k.Words[slices.IndexFunc(k.Words, func(v string) bool { return v != k.DefaultText() })]
	}
	c, faults := config.Load("", nil, []config.Flag{{Name: k.Flag, Value: v}})
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	return c
}

func newBroker(t *testing.T, c config.Config) *broker.Broker {
	t.Helper()
	b, err := broker.New(quiet(c))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Close)
	return b
}

func quiet(c config.Config) broker.Options {
	o := options(c)
	o.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	return o
}

// TestOrigins checks that by default other sites cannot use a visitor's loopback access or client certificate.
func TestOrigins(t *testing.T) {
	asks := &config.TLS{ClientCerts: "optional"}
	none := &config.TLS{ClientCerts: "none"}
	for _, x := range []struct {
		l       config.Listener
		methods []string
		want    string
	}{
		{config.Listener{URL: "ws://127.0.0.1:1/mqtt"}, nil, "local"},
		{config.Listener{URL: "ws://localhost:1/mqtt"}, []string{"password_file", "anonymous"}, "local"},
		{config.Listener{URL: "ws://[::1]:1/mqtt", Authentication: []string{"anonymous"}}, []string{"password_file"}, "local"},
		{config.Listener{URL: "ws://127.0.0.1:1/mqtt"}, []string{"password_file"}, ""},
		{config.Listener{URL: "ws://:1/mqtt"}, nil, ""},
		{config.Listener{URL: "wss://:1/mqtt", TLS: none}, []string{"password_file"}, ""},
		{config.Listener{URL: "wss://:1/mqtt", TLS: asks}, []string{"certificate"}, "same"},
	} {
		c := config.Default()
		c.Authentication.Methods = x.methods
		if got := strings.Join(origins(x.l, c, nil), " "); got != x.want {
			t.Errorf("%+v, %v: %q, want %q", x.l, x.methods, got, x.want)
		}
		if got := origins(x.l, c, []string{"*"}); len(got) != 1 || got[0] != "*" {
			t.Errorf("%q where somebody has said *", got)
		}
	}
}
