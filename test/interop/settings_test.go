package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestMosquittoBridgeAsApp checks that a bridge with Mosquitto's defaults works on the generated configuration, whose
// role app denies the bridge's state. The state appears once it is allowed.
func TestMosquittoBridgeAsApp(t *testing.T) {
	const states = "$SYS/broker/connection/+/state"
	for name, option := range map[string]string{"default": "", "mqttv50": "bridge_protocol_version mqttv50"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			own, add := firstStart(t, "ecdsa")
			edge := add("edge", "app")
			dir := t.TempDir()
			ca := filepath.Join(dir, "ca.pem")
			if err := os.WriteFile(ca, []byte(edge.CA), 0o600); err != nil {
				t.Fatal(err)
			}
			login := []string{"--cafile", ca, "-u", "home", "-P", add("home", "home-assistant").Password, "-q", "1"}
			near := subscribe(t, own, append(login, "-t", "out/#", "-t", states)...)
			publish(t, own, append(login, "-t", "in/a", "-m", "down", "-r")...)

			addr := unusedAddress(t)
			host, number, _ := strings.Cut(addr, ":")
			conf := fmt.Sprintf("listener %s %s\nallow_anonymous true\nconnection edge\naddress %s\nbridge_cafile %s\n"+
				"remote_username edge\nremote_password %s\ntopic # both 1\n%s\n", number, host, own.tcp, ca, edge.Password, option)
			other := mosquittoWith(t, dir, conf, addr)
			if m := subscribe(t, other, "-t", "in/#").messages(t, 1)[0]; m.payload != "down" {
				t.Errorf("Mosquitto got %v, want down", m)
			}
			publish(t, other, "-t", "out/a", "-m", "up", "-q", "1")
			sameMessages(t, "at Myelin", near.messages(t, 1), []message{{"out/a", "up", 1, false}})
			if out := ctlOutput(t, own, "client", "trouble"); strings.Contains(out, "edge") {
				t.Errorf("got a finding, want none: %s", out)
			}

			if err := other.stop(); err != nil {
				t.Fatal(err)
			}
			ctlOutput(t, own, "user", "allow", "edge", "publish", states)
			mosquittoWith(t, dir, conf, addr)
			if m := near.messages(t, 1)[0]; !strings.HasSuffix(m.topic, ".edge/state") || m.payload != "1" {
				t.Errorf("got %v, want the state 1", m)
			}
		})
	}
}

// TestSettingsWithCertificateFiles checks that a device with TLS is told a name from the certificate, and a device
// without TLS the address.
func TestSettingsWithCertificateFiles(t *testing.T) {
	t.Parallel()
	b, add := firstStart(t, "ecdsa")
	if err := b.stop(); err != nil {
		t.Fatal(err)
	}
	create := exec.Command("openssl", strings.Fields("req -x509 -newkey ed25519 -nodes -subj /CN=server -keyout server.key -out server.crt "+
		"-addext subjectAltName=DNS:*.example.test,DNS:mqtt.example.test")...)
	create.Dir = filepath.Dir(b.config)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(b.config)
	if err != nil {
		t.Fatal(err)
	}
	text = regexp.MustCompile(`authority: true.*`).ReplaceAll(text, []byte("cert: server.crt\n  key: server.key"))
	if err := os.WriteFile(b.config, text, 0o600); err != nil {
		t.Fatal(err)
	}
	plain := unusedAddress(t)
	err = b.serve([]string{plain, b.tcp}, "--config", b.config, "--listen", "tcp://"+plain, "--listen", "tls://"+b.tcp, "--http-listen", "off")
	if err != nil {
		t.Fatal(err, b.log)
	}
	if got := add("lamp", "other").Settings; !strings.Contains(got, "mqtts://mqtt.example.test:") {
		t.Errorf("with TLS: got %s, want the name in the certificate", got)
	}
	out := ctlOutput(t, b, "user", "add", "switch")
	for _, want := range []string{"--cafile", "the CA that signed tls.cert", "wildcard certificate"} {
		if !strings.Contains(out, want) {
			t.Errorf("with a self-signed wildcard: got %s, want %q in it", out, want)
		}
	}
	var plug device
	err = json.Unmarshal([]byte(ctlOutput(t, b, "user", "add", "plug", "--plain")), &plug)
	if err != nil || !strings.Contains(plug.Settings, "mqtt://"+plain) {
		t.Errorf("without TLS: got %s and %v, want %s", plug.Settings, err, plain)
	}
}

// ctlOutput returns the JSON that a ctl command prints for a broker from firstStart.
func ctlOutput(t *testing.T, b *broker, args ...string) string {
	t.Helper()
	out, err := programWith(append(append([]string{"ctl"}, args...), "--json", "--config", b.config)...).CombinedOutput()
	if err != nil {
		t.Fatalf("ctl %v: %v: %s", args, err, out)
	}
	return string(out)
}
