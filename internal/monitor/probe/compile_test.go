package probe

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestWrongChecks: each fault has its field.
func TestWrongChecks(t *testing.T) {
	dir := t.TempDir()
	for _, x := range []struct {
		check Check
		want  string // all faults, one on each line
	}{
		{
			Check{Kind: "rondtrip", Version: "4"},
			"kind: unknown kind \"rondtrip\"\nversion: unknown MQTT version \"4\"\ntarget: the probe has no target",
		},
		{
			Check{Target: "http://h", QoS: new(packet.QoS(3))},
			"qos: must be 0, 1 or 2, not 3\ntarget: unsupported scheme http: use ws:// for MQTT over WebSocket",
		},
		{Check{Target: "mqtt://h", Kind: "http"}, "target: the kind http requires a URL with http:// or https://"},
		{Check{Target: "mqtt://h", Kind: "tls"}, "target: the kind tls requires a URL with mqtts:// or wss://"},
		{Check{Target: "mqtt://h", Publish: "a/+", Subscribe: "a/{nonse}"}, "publish: \"a/+\": "},
		{Check{Target: "mqtt://h", Kind: "subscribe", Subscribe: "a/#/b"}, "subscribe: \"a/#/b\": "},
		{Check{Target: "mqtt://h", Message: "a", Size: 3}, "message: set only one of message, message_file, message_json and size"},
		{Check{Target: "mqtt://h", MessageJSON: `{"a": {b}}`}, "message_json: not valid JSON after replacing the placeholders"},
		{Check{Target: "mqtt://h", Message: "ping", Publish: "a", Version: "3.1.1"}, "message: runs could not distinguish their messages"},
		{Check{Target: "mqtt://h", MessageFile: "none"}, "message_file: open " + dir + "/none: no such file or directory"},
		{
			Check{Target: "mqtt://h", PasswordEnv: "NONE", UsernameFile: "none"},
			"username_file: open " + dir + "/none: no such file or directory\npassword_env: the environment variable NONE",
		},
		{
			Check{Target: "mqtts://h", Cert: "none", Family: 5},
			"family: must be 4 or 6, not 5\ncert: read client certificate " + dir + "/none: no such file or directory",
		},
		{
			Check{Target: "mqtt://h", KeepAlive: time.Millisecond, Cut: true},
			"keep_alive: must be in whole seconds, at most 65535s\ncut: requires the kind qos with QoS 1 or 2, because QoS 0 allows losses",
		},
		{Check{Target: "mqtt://h", Kind: "silence"}, "kind: the kind silence is not available here"},
		{
			Check{Target: "mqtt://h", Kind: "connect", Assert: []string{"connect < 1s", "delivery < 1s"}},
			"assert[1]: delivery < 1s: the kind connect does not provide delivery",
		},
	} {
		_, err := Compile(x.check, Options{Folder: dir})
		if _, ok := errors.AsType[fault.Faults](err); !ok || !strings.HasPrefix(err.Error(), x.want) {
			t.Errorf("%+v:\ngot %v\nwant %s", x.check, err, x.want)
		}
	}
}

// TestSecrets: user name and password come from a file, from the environment, or from the URL, and are in no result.
func TestSecrets(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pw"), []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := Options{Folder: dir, Getenv: func(name string) string { return map[string]string{"WHO": "anna"}[name] }}
	for _, c := range []Check{
		{Target: "mqtt://h", UsernameEnv: "WHO", PasswordFile: "pw"},
		{Target: "mqtt://anna:secret@h"},
	} {
		p, err := Compile(c, o)
		if err != nil {
			t.Fatal(err)
		}
		if p.username != "anna" || string(p.password) != "secret" || p.shown != "mqtt://h:1883" {
			t.Errorf("got user %q, password %q and target %s, want anna, secret and mqtt://h:1883", p.username, p.password, p.shown)
		}
	}
}

// TestDocumented: docs/reference/probes.md has every kind, field and name.
func TestDocumented(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/probes.md")
	if err != nil {
		t.Fatal(err)
	}
	names := Kinds()
	for _, of := range []any{Check{}, Facts{}} {
		for f := range reflect.TypeOf(of).Fields() {
			names = append(names, f.Tag.Get("key")+f.Tag.Get("expr"))
		}
	}
	for c := OK; c < Classes; c++ {
		names = append(names, c.String())
	}
	for _, n := range names {
		if !strings.Contains(string(text), "`"+n+"`") {
			t.Errorf("docs/reference/probes.md does not have `%s`", n)
		}
	}
}

func withoutOptions(c Check) (*Probe, error) { return Compile(c, Options{}) }

// TestListOfOne checks that a single value is accepted in place of a list.
func TestListOfOne(t *testing.T) {
	p, err := Read("p.yaml", []byte("target: mqtt://localhost\nassert: connect < 1s\n"), withoutOptions)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.Assert) != 1 || p.Assert[0] != "connect < 1s" {
		t.Errorf(`got the assertions %q, want only "connect < 1s"`, p.Assert)
	}
}

// TestQuotedValues checks that quotes do not change the meaning of a number or a boolean.
func TestQuotedValues(t *testing.T) {
	if _, err := Read("p.yaml", []byte("\uFEFFtarget: mqtt://localhost\nqos: '1'\ncut: True\ninsecure: 'false'\nkind: qos\n"),
		withoutOptions); err != nil {
		t.Error(err)
	}
	if _, err := Read("p.yaml", []byte("target: mqtt://localhost\nqos: 'one'\n"), withoutOptions); err == nil ||
		!strings.Contains(err.Error(), "p.yaml:2: qos: expected a number") {
		t.Error(err)
	}
	if _, err := Read("p.yaml", []byte("target: mqtt://localhost # K\xFCche\n"), withoutOptions); err == nil ||
		!strings.Contains(err.Error(), "p.yaml:1: it is not UTF-8") {
		t.Error(err)
	}
}

// TestALPN: a probe offers the application protocols that its file names.
func TestALPN(t *testing.T) {
	p, err := Compile(Check{Target: "mqtts://localhost:443", ALPN: []string{"x-amzn-mqtt-ca"}}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if a := p.net.TLS.NextProtos; len(a) != 1 || a[0] != "x-amzn-mqtt-ca" {
		t.Errorf("it offers %q", a)
	}
	if _, err = Compile(Check{Target: "mqtts://localhost", ALPN: []string{""}}, Options{}); err == nil ||
		!strings.Contains(err.Error(), "alpn") {
		t.Errorf("an empty protocol: %v", err)
	}
}

// TestMissingSecret names the cause of a password file that cannot be read.
func TestMissingSecret(t *testing.T) {
	_, err := Compile(Check{Target: "mqtt://localhost", Username: "u", PasswordFile: filepath.Join(t.TempDir(), "none")}, Options{})
	faults, ok := errors.AsType[fault.Faults](err)
	if !ok || len(faults) != 1 || !strings.HasPrefix(faults[0].Hint, "check the path") {
		t.Errorf("%+v", err)
	}
}
