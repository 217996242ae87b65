package config

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/myelin-mqtt/myelin/broker"
)

func report(fs Faults) string {
	var b strings.Builder
	for _, f := range fs {
		fmt.Fprintln(&b, f)
		if f.Hint != "" {
			fmt.Fprintln(&b, "    "+f.Hint)
		}
	}
	return b.String()
}

// TestDataIsRelativeToTheFile checks that a path is relative to the file's folder, unless it comes from the environment
// or a flag.
func TestDataIsRelativeToTheFile(t *testing.T) {
	dir := t.TempDir()
	bare := filepath.Join(dir, "bare.yaml")
	named := filepath.Join(dir, "named.yaml")
	write(t, bare, "loops: 1\n")
	write(t, named, "data: state/here\n")
	for _, x := range []struct {
		file, env, flag, want string
	}{
		{want: "myelin-data"},
		{file: bare, want: filepath.Join(dir, "myelin-data")},
		{file: named, want: filepath.Join(dir, "state/here")},
		{file: named, env: "e", want: "e"},
		{file: bare, env: "e", flag: "f", want: "f"},
		{file: bare, flag: "/var/lib/myelin", want: "/var/lib/myelin"},
	} {
		var flags []Flag
		if x.flag != "" {
			flags = []Flag{{"data", x.flag}}
		}
		c, faults := Load(x.file, []string{"MYELIN_DATA=" + x.env}, flags)
		if len(faults) > 0 || c.Data != x.want {
			t.Errorf("%+v: got %q with the faults %v, want %q", x, c.Data, faults, x.want)
		}
	}
	if _, faults := Load("", nil, []Flag{{"data", ""}}); len(faults) != 1 {
		t.Errorf("no directory at all: %v", faults)
	}
}

func TestPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	write(t, file, "loops: 1\nlisteners:\n  - url: tcp://file:1\n  - url: tcp://file:2\n")
	env := []string{"MYELIN_LOOPS=2", "MYELIN_LISTEN=tcp://env:1, tcp://env:2"}
	flags := []Flag{{"loops", "3"}, {"listen", "tcp://flag:1"}, {"listen", "tcp://flag:2"}}
	f := func(file string, env []string, flags []Flag, loops int, urls string) {
		t.Helper()
		c, faults := Load(file, env, flags)
		var us []string
		for _, n := range c.Listeners {
			us = append(us, n.URL)
		}
		if c.Broker.Loops != loops || strings.Join(us, " ") != urls || len(faults) > 0 {
			t.Errorf("loops %d, listeners %v, faults %v; want %d, %s", c.Broker.Loops, us, faults, loops, urls)
		}
	}
	f(file, nil, nil, 1, "tcp://file:1 tcp://file:2")
	f(file, env, nil, 2, "tcp://env:1 tcp://env:2")
	f(file, env, flags, 3, "tcp://flag:1 tcp://flag:2")
	f(file, nil, flags[:2], 3, "tcp://flag:1")
	f("", env, flags[:1], 3, "tcp://env:1 tcp://env:2")
}

// TestAccessOfListeners: a listener's own section overrides section access, key by key.
func TestAccessOfListeners(t *testing.T) {
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	write(t, file, `
access:
  deny: 192.0.2.66
  rate: 100
listeners:
  - tcp://:1883
  - url: tcp://:1884
    access:
      allow: [10.0.0.0/8, "2001:db8::/32"]
      rate_per_address: 5
      deny: []
`)
	got, faults := Load(file, nil, nil)
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	want := []Listener{
		{URL: "tcp://:1883"}, {
			URL:    "tcp://:1884",
			Access: &Access{Access: broker.Access{Allow: networks("10.0.0.0/8", "2001:db8::/32"), Rate: 100, RatePerAddr: 5}},
		},
	}
	if d := diff(want, got.Listeners); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	if d := diff(Access{Access: broker.Access{Deny: networks("192.0.2.66/32"), Rate: 100}}, got.Access); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	next := got
	next.Listeners = slices.Clone(got.Listeners)
	next.Listeners[1].Access = &Access{Access: broker.Access{Deny: networks("10.6.6.6/32"), Rate: 100, RatePerAddr: 5}}
	if changed := Changed(got, next); !slices.Equal(changed, []string{"access.allow", "access.deny"}) {
		t.Errorf("Changed = %v, want access.allow and access.deny", changed)
	}
	for _, bad := range []string{"10.0.0.0/33", "host", "fe80::1%eth0", "10.0.0"} {
		write(t, file, "access:\n  allow: [10.0.0.1, \""+bad+"\"]\n")
		if _, faults := Load(file, nil, nil); len(faults) != 1 || !strings.Contains(faults.Error(), bad) {
			t.Errorf("%s: got %v, want one fault that names the value", bad, faults)
		}
	}
}

// TestQuotaPrecedence checks the order for each key: user, listener, section quotas.
func TestQuotaPrecedence(t *testing.T) {
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	write(t, file, `
quotas:
  client_messages_in: 10
  over: refuse
  max_subscriptions: 20
  users:
    bridge:
      client_messages_in: 0
      user_bytes_in: 1MiB
      max_keep_alive: 1m
  roles:
    guests:
      max_subscriptions: 1
authorization:
  policy: acl.yaml
listeners:
  - tcp://:1883
  - url: unix:///tmp/s
    socket:
      mode: 0660
      owner: root:users
    quotas:
      over: disconnect
      max_subscriptions: 5
      max_keep_alive: 2m
`)
	got, faults := Load(file, nil, nil)
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	ten := broker.Rates{MessagesIn: 10}
	mebibyte := broker.Rates{BytesIn: 1 << 20}
	bounds := func(subscriptions int, keepAlive uint16) broker.Bounds {
		return broker.Bounds{MaxSubscriptions: subscriptions, MaxKeepAlive: keepAlive}
	}
	want := []Listener{{URL: "tcp://:1883"}, {
		URL: "unix:///tmp/s", Socket: &broker.Socket{Mode: 0o660, Owner: "root:users"},
		Quotas: &broker.Quota{Client: ten, Over: broker.Disconnect, Bounds: bounds(5, 120)},
	}}
	if d := diff(want, got.Listeners); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	bridge := []string{"bridge"}
	guests := []string{"guests"}
	socket := []string{"unix:///tmp/s"}
	if d := diff([]broker.Quota{
		{Users: bridge, Listeners: socket, User: mebibyte, Over: broker.Disconnect, Bounds: bounds(5, 60)},
		{Users: bridge, User: mebibyte, Over: broker.RefuseMessages, Bounds: bounds(20, 60)},
		{Roles: guests, Listeners: socket, Client: ten, Over: broker.Disconnect, Bounds: bounds(1, 120)},
		{Roles: guests, Client: ten, Over: broker.RefuseMessages, Bounds: bounds(1, 0)},
		{Listeners: socket, Client: ten, Over: broker.Disconnect, Bounds: bounds(5, 120)},
		{Client: ten, Over: broker.RefuseMessages, Bounds: bounds(20, 0)},
	}, got.Broker.Quotas); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	for _, bad := range []string{"socket:\n  mode: 0999", "quotas:\n  users:\n    a:\n      client_message_in: 1", "quotas:\n  users: a"} {
		write(t, file, bad+"\n")
		if _, faults := Load(file, nil, nil); len(faults) != 1 {
			t.Errorf("%q: got %v, want one fault", bad, faults)
		}
	}
}

// TestInvalidQuotas checks the errors for quotas that have no effect, are too small, or do not apply to users.
func TestInvalidQuotas(t *testing.T) {
	file := filepath.Join(t.TempDir(), "m.yaml")
	for text, want := range map[string]string{
		"quotas:\n  max_packet_size: 32MiB": "m.yaml:2: quotas.max_packet_size: 32MiB has no effect," +
			" because limits.max_packet_size is 16MiB",
		"quotas:\n  max_packet_size: 5": "m.yaml:2: quotas.max_packet_size: 5 is too low",
		"limits:\n  topic_alias_maximum: 0\nquotas:\n" +
			"  topic_alias_maximum: 3": "m.yaml:4: quotas.topic_alias_maximum: 3 has no effect, because limits.topic_alias_maximum is 0",
		"limits:\n  max_keep_alive: 1m\nquotas:\n  users:\n    a:\n" +
			"      max_keep_alive: 2m": "m.yaml:6: quotas.max_keep_alive: 2m has no effect, because limits.max_keep_alive is 1m",
		"listeners:\n  - url: tcp://:0\n    quotas:\n      max_will_size: 0\n" +
			"      max_inflight: 5000": "m.yaml:5: quotas.max_inflight: 5000 has no effect, because limits.max_inflight is 1024",
		"quotas:\n  users:\n    a:\n" +
			"      listener_bytes_in: 3": "m.yaml:4: listener_bytes_in cannot be set for users or roles",
		"quotas:\n  users:\n    '':\n      max_inflight: 3": "m.yaml:3: section " +
			"quotas: a user or role without a name",
		"quotas:\n  roles:\n    a:\n      max_inflight: 3": "m.yaml:3: section " +
			"quotas: there is no role \"a\", because there is no ACL",
		"quotas:\n  max_subscriptions: 100000\n  max_session_expiry: 720h\n  max_packet_size: 1MiB": "",
	} {
		write(t, file, text+"\n")
		_, faults := Load(file, nil, nil)
		if want == "" && len(faults) == 0 {
			continue
		}
		if len(faults) != 1 || !strings.HasSuffix(faults[0].String(), want) || want == "" || faults[0].Hint == "" {
			t.Errorf("%s:\n%v\nwant %s", text, faults, want)
		}
	}
}

// TestTLSOfListeners checks that a listener's own section overrides section tls key by key, that its certificate does
// not inherit the general key, and that paths are relative to the file.
func TestTLSOfListeners(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "myelin.yaml")
	write(t, file, `
tls:
  cert: [a.crt, /etc/b.crt]
  key: [a.key, b.key]
  client_ca: ca.crt
  client_certs: optional
listeners:
  - tcp://:1883
  - tls://:8883
  - url: wss://:8884
    tls:
      client_certs: required
      username_from: cn
      max_version: "1.2"
      crl: revoked.crl
      reload: 0
  - url: tls://:8885
    tls:
      cert: c.pem
      client_certs: none
      client_ca: ""
`)
	in := func(names ...string) (paths []string) {
		for _, n := range names {
			paths = append(paths, filepath.Join(dir, n))
		}
		return paths
	}
	section := Default().TLS
	section.Cert, section.Key = []string{filepath.Join(dir, "a.crt"), "/etc/b.crt"}, in("a.key", "b.key")
	section.ClientCA = filepath.Join(dir, "ca.crt")
	section.ClientCerts = "optional"
	second := section
	third := section
	second.ClientCerts, second.UsernameFrom, second.MaxVersion, second.CRL, second.Reload = "required", "cn", "1.2", in("revoked.crl"), 0
	third.Cert = in("c.pem")
	third.Key = nil
	third.ClientCerts = "none"
	third.ClientCA = ""
	want := []Listener{
		{URL: "tcp://:1883"}, {URL: "tls://:8883", TLS: &section}, {URL: "wss://:8884", TLS: &second}, {URL: "tls://:8885", TLS: &third},
	}
	got, faults := Load(file, nil, nil)
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	if d := diff(want, got.Listeners); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	// In the environment and as flags: for all listeners that have none of their own.
	section.Cert = []string{"x.crt", "y.crt"}
	section.Key = []string{"x.key", "y.key"}
	section.ClientCA = filepath.Join(dir, "ca.crt")
	got, faults = Load(file, []string{"MYELIN_TLS_CERT=x.crt, y.crt", "MYELIN_TLS_KEY=z.key"},
		[]Flag{{"tls-key", "x.key"}, {"tls-key", "y.key"}, {"listen", "tls://:1"}})
	if d := diff([]Listener{{URL: "tls://:1", TLS: &section}}, got.Listeners); d != "" || len(faults) > 0 {
		t.Errorf("%v (-want +got):\n%s", faults, d)
	}
}

// TestAllSourcesReportTogether checks that an error in one source does not hide errors in another.
func TestAllSourcesReportTogether(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "m.yaml", "loops: many\nlisteners:\n  - url: tcp://127.0.0.1:1\n")
	_, faults := Load("m.yaml",
		[]string{
			"MYELIN_QEUE_POLICY=refuse", "MYELIN_CONFIG=m.yaml", "MYELIN_SERVICE_HOST=10.0.0.1",
			"MYELIN_PORT_1883_TCP=x", "MYELIN_IO=epoll",
		},
		[]Flag{{"limits-receive-maximum", "0"}, {"listen", "tcp://a:1"}, {"listen", "ws://a:1/x"}, {"loop", "1"}})
	want := `m.yaml:1: loops: expected a whole number, got "many"
    write digits only, such as 0
MYELIN_IO: io: "epoll" is not a valid choice
    write one of auto, reactor, goroutine
MYELIN_QEUE_POLICY: no such setting
    did you mean MYELIN_QUEUE_POLICY?
--limits-receive-maximum: limits.receive_maximum: "0" is out of range
    write 1 to 65535
--loop: no such setting
    did you mean loops?
--listen: listeners: "ws://a:1/x" appears twice
    first given by --listen; access.paths gives one listener several paths
`
	if d := diff(want, report(faults)); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// TestFilesAsPeopleWriteThem: booleans in capitals, numbers in quotes, and the additions of editors give the same
// configuration. Another encoding is named.
func TestFilesAsPeopleWriteThem(t *testing.T) {
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	load := func(text string) (Config, Faults) {
		write(t, file, text)
		return Load(file, nil, nil)
	}
	want, faults := load("queue: {max_messages: 5}\ntls: {rsa_key_exchange: true}\n")
	if len(faults) > 0 {
		t.Fatal(faults)
	}
	for _, text := range []string{
		"queue: {max_messages: '5'}\ntls: {rsa_key_exchange: True}\n",
		"queue: {max_messages: \"5\"}\ntls: {rsa_key_exchange: 'true'}\n",
		"\uFEFFqueue: {max_messages: 5}\r\ntls: {rsa_key_exchange: TRUE}\r\n",
	} {
		got, faults := load(text)
		if d := diff(want, got); d != "" || len(faults) > 0 {
			t.Errorf("%q: got the faults %v and these differences, want neither:\n%s", text, faults, d)
		}
	}
	_, faults = load("# mine\ntls: {rsa_key_exchange: true} # K\xFCche\n")
	if got := report(faults); !strings.Contains(got, "myelin.yaml:2: it is not UTF-8, but probably Windows-1252") ||
		!strings.Contains(got, "iconv") {
		t.Errorf("got %q, want a fault about Windows-1252 in line 2 that suggests iconv", got)
	}
	_, faults = load("queue: {max_messages: 'many'}\ntls: {rsa_key_exchange: 'yes'}\n")
	if len(faults) != 2 {
		t.Errorf("got %v, want two faults", faults)
	}
}

func TestUnreadableFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "big.yaml", strings.Repeat("#\n", maxFile<<20))
	f := func(file, want string) {
		t.Helper()
		if _, faults := Load(file, nil, nil); faults.Error() != want {
			t.Errorf("got %q, want %q", faults.Error(), want)
		}
	}
	f("gone.yaml", "gone.yaml: cannot read the file: no such file or directory")
	f(".", ".: cannot read the file: is a directory")
	f("big.yaml", "big.yaml: cannot read the file: it is larger than 1 MiB")
}

func TestURLs(t *testing.T) {
	for _, good := range []string{
		"tcp://127.0.0.1:1883", "tcp://[::1]:1883", "tcp://:1883", "tcp://localhost:0", "ws://127.0.0.1:8083", "ws://h:1/mqtt/x",
		"unix:///run/myelin.sock", "tls://:8883", "wss://h:1/mqtt",
	} {
		if what, _ := checkURL(good); what != "" {
			t.Errorf("checkURL(%q) = %q, want no fault", good, what)
		}
	}
	for _, bad := range []string{
		"", "127.0.0.1:1883", "1883", "tcp://127.0.0.1", "tcp://127.0.0.1:", "tcp://h:70000",
		"tcp://h:1/x", "tcp://u@h:1", "ws://h:1?x=1", "ws://h",
		"unix://run/x", "unix:///", "unix://", "mqtt://h:1883", "mqtts://h:1", "ssl://h:1", "wss://h",
		"tls://h:1/x", "http://h:1", "tcp://h:x", "tcp://[::1:1883", "tcp:// h:1",
	} {
		if what, hint := checkURL(bad); what == "" || hint == "" {
			t.Errorf("checkURL(%q) = %q, %q; want a fault and a hint", bad, what, hint)
		}
	}
}

func TestPprofOnLoopbackOnly(t *testing.T) {
	for v, good := range map[string]bool{
		"": true, "127.0.0.1:6060": true, "127.8.9.1:0": true, "[::1]:6060": true, "localhost:6060": true,
		":6060": false, "0.0.0.0:6060": false, "10.0.0.1:6060": false, "example.com:6060": false, "127.0.0.1": false, "[::]:1": false,
	} {
		if what, _ := checkPprof(v); (what == "") != good {
			t.Errorf("checkPprof(%q) = %q, want valid: %t", v, what, good)
		}
	}
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// diff compares configurations and their parts.
func diff(want, got any) string {
	return cmp.Diff(want, got, cmpopts.IgnoreTypes(Source{}), cmpopts.IgnoreUnexported(broker.Options{}),
		cmpopts.EquateComparable(netip.Prefix{}))
}

func networks(texts ...string) (all []netip.Prefix) {
	for _, s := range texts {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}
