package mosquitto

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

func importBridge(t *testing.T, lines string, o Options) (Result, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "a.conf")
	if err := os.WriteFile(file, []byte("connection far\naddress far.example\n"+lines+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.Host = "pi"
	return Import(file, o)
}

func TestBridges(t *testing.T) {
	const all = "topic #\n"
	for _, x := range []struct{ lines, want, not string }{
		{all, "out:\n      - {local: \"#\", remote: \"#\", qos: 0}", "version"},
		{all, `state_topic: "$SYS/broker/connection/pi.far/state"`, "will"},
		{"topic a/+ BOTH 2 here/ there/", `{local: "here/a/+", remote: "there/a/+", qos: 2}`, "slash"},
		{`topic a in 1 "" there/ # why`, "in:\n      - {local: \"a\", remote: \"there/a\", qos: 1}", "why"},
		{`topic "" out 1 here there`, `{local: "here", remote: "there", qos: 1}`, "slash"},
		{`topic "a, b}" out 0 # why`, `{local: "a, b}", remote: "a, b}", qos: 0}`, "why"},
		{"topic a out 0 site", `so the filter is "sitea"`, "left out"},
		{"topic # out 0 site", "none of its topics is translated", "bridges:"},
		{all + "bridge_identity me\nbridge_psk abcdef", "does not support pre-shared keys", "abcdef"},
		{all + "bridge_psk abcdef", "the bridge is left out", "bridges:"},
		{all + "addresses a:1 ::1:2 #c\nbridge_cafile ca", `url: ["mqtts://a:1", "mqtts://[::1]:2"]`, "mqtt://"},
		{all + "bridge_cafile ca\nbridge_insecure true", "`server_name`", "insecure: "},
		{all + "bridge_certfile c", "does not use TLS", "cert:"},
		{all + "clientid 007\nnotifications false", `client_id: "007"`, "state_topic"},
		{all + "notification_topic s\nnotifications_local_only true", "will: false", "$SYS"},
		{all + "username u\npassword hunter2", `password: {file: "far-password"}`, "hunter2"},
		{all + "bridge_protocol_version mqttv31\ntry_private false", "bridge_flag: false", "5.0"},
		{all + "bridge_outgoing_retain false\nbridge_max_packet_size 900", "max_size: 900", "retain: true"},
		{all + "cleansession true\nstart_type lazy", "stays connected", "now wait"},
		{"topic a out 1\ncleansession true", "now wait", "stays connected"},
		{all + "connection FAR\naddress b\ntopic a\nconnection leaf\naddress b\ntopic a", `name: "FAR-2"`, `name: "leaf"`},
		{all + "connection ../ü\naddress b\ntopic a", `name: "--"`, `name: ".`},
	} {
		r, err := importBridge(t, x.lines, Options{})
		if text := string(r.YAML); err != nil || !strings.Contains(text, x.want) || strings.Contains(text, x.not) {
			t.Errorf("%q: %v; want %q and not %q in:\n%s", x.lines, err, x.want, x.not, text)
		}
		loads(t, r.YAML)
	}
}

func TestBridgePasswordIsInASecretFile(t *testing.T) {
	o := Options{Output: filepath.Join(t.TempDir(), "m.yaml")}
	r, err := importBridge(t, "topic a\nremote_username u\nremote_password two words", o)
	if err != nil || len(r.Files) != 1 || !r.Files[0].Secret || string(r.Files[0].Text) != "two words\n" {
		t.Fatalf("%v, %+v", err, r.Files)
	}
	if got := config.Of[[]forwards.Bridge](loads(t, r.YAML))[0].Password.File; got != r.Files[0].Name {
		t.Errorf("the bridge reads %s, and the file is %s", got, r.Files[0].Name)
	}
}

func TestBridgesThatMosquittoRefuses(t *testing.T) {
	for lines, want := range map[string]string{
		"": "needs an address and a topic", "topic a sideways": "the direction", "topic a in 3": "the QoS",
		`topic "" in 0 a`: "both prefixes", "topic a\naddress mqtt://b": "HOST:PORT", "topic a\nbridge_protocol_version 5": "mqttv50",
		"topic a\naddress u:secret@b:1": "HOST:PORT",
	} {
		if _, err := importBridge(t, lines, Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", lines, err, want)
		}
	}
}
