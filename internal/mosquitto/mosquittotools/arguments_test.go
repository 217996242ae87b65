package mosquittotools

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestOptionsFile: it comes before the command line, and a value is the rest of its line. Editors may add a byte-order
// mark or save it as UTF-16.
func TestOptionsFile(t *testing.T) {
	const text = "# mine\r\n\r\n-h broker.example\r\n  -u  two words \r\n-t a/#\r\n-q 1\r\n"
	var wide strings.Builder
	for _, c := range []byte(text) {
		wide.Write([]byte{c, 0})
	}
	for name, file := range map[string]string{"plain": text, "marked": "\uFEFF" + text, "UTF-16": "\xFF\xFE" + wide.String()} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "mosquitto_sub"), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := readSettings("mosquitto_sub", Process{Args: []string{"-q", "2", "-t", "b"}, Env: []string{"XDG_CONFIG_HOME=" + dir}})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if s.host != "broker.example" || s.username != " two words " || s.qos != 2 || !slices.Equal(s.topics, []string{"a/#", "b"}) {
			t.Errorf("%s: got %+v, want host broker.example, the user name with its spaces, QoS 2 and topics a/# and b", name, s)
		}
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "mosquitto_sub"), []byte("-t a\n--foo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := readSettings("mosquitto_sub", Process{Env: []string{"XDG_CONFIG_HOME=" + dir}})
	if _, ok := errors.AsType[*misuse](err); !ok || !strings.Contains(err.Error(), "line 2: unknown option '--foo'") {
		t.Error(err)
	}
}

func TestURL(t *testing.T) {
	for url, want := range map[string]settings{
		"mqtt://h/a/b":               {host: "h", port: 1883},
		"MQTTS://h/a/b":              {host: "h", port: 8883, tls: tlsSettings{on: true}},
		"mqtt://h:12/a/b":            {host: "h", port: 12},
		"mqtt://ann:p%40:w@h:12/a/b": {host: "h", port: 12, username: "ann", password: "p%40:w"},
		"mqtt://[::1]:12/a/b":        {host: "::1", port: 12},
		"mqtt://[::1]/a/b":           {host: "::1", port: 1883},
	} {
		s := newSettings("mosquitto_pub")
		if err := s.setURL(url); err != nil || s.host != want.host || s.port != want.port ||
			s.username != want.username || s.password != want.password || s.tls != want.tls || s.topics[0] != "a/b" {
			t.Errorf("%s: %+v, %v", url, s, err)
		}
	}
	for _, url := range []string{"mqtt://h", "http://h/a", "h/a", "mqtt://h:99999/a", ""} {
		if err := newSettings("mosquitto_pub").setURL(url); err == nil {
			t.Errorf("%s was accepted", url)
		}
	}
}

// TestProperties: -D makes the client one of MQTT 5, and has four or five words.
func TestProperties(t *testing.T) {
	args := strings.Fields("-D PUBLISH content-type text/plain -D publish user-property a b -D subscribe " +
		"subscription-identifier 5 -D will will-delay-interval 6 -D connect session-expiry-interval " +
		"4294967295 -i me -t a -m b --will-topic w")
	s, err := readSettings("mosquitto_pub", Process{Args: args, Env: []string{"XDG_CONFIG_HOME=" + t.TempDir()}})
	if err != nil {
		t.Fatal(err)
	}
	p := &s.properties
	if s.version != packet.V5 || p.publish.ContentType != "text/plain" || len(p.publish.User) != 1 ||
		p.subscriptionID != 5 || p.will.Delay != 6 || s.expiry != -1 || s.topics[0] != "a" {
		t.Errorf("got %+v, want MQTT 5, topic a, and every property from the command line", s)
	}
	for _, line := range []string{"-D publish", "-D publish user-property a", "-D paint colour red", "-D publish colour red", "-D"} {
		if _, err := readSettings("mosquitto_pub", Process{
			Args: strings.Fields(line), Env: []string{"XDG_CONFIG_HOME=" + t.TempDir()},
		}); err == nil {
			t.Errorf("%s was accepted", line)
		}
	}
}
