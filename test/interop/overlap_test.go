package interop

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestOverlappingSubscriptions checks that MQTT 5 clients get a message once for each matching subscription, from
// Myelin as from Mosquitto.
func TestOverlappingSubscriptions(t *testing.T) {
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has a configuration of its own")
	}
	t.Parallel()
	for _, b := range []*libraryBroker{defaultMosquitto(t), generatedMyelin(t, drivers()[0])} {
		t.Run("Node-RED/"+b.name, func(t *testing.T) { overlapInNodeRED(t, b) })
		t.Run("libmosquitto/"+b.name, func(t *testing.T) { overlapInLibmosquitto(t, b) })
		t.Run("encrypted/"+b.name, func(t *testing.T) { overlapWithEncryption(t, b) })
	}
}

func sendAtQoS1(t *testing.T, c *client.Client, m client.Message) {
	t.Helper()
	m.QoS = 1
	_, err := c.Publish(t.Context(), &m)
	succeed(t, err)
}

// expectInAnyOrder takes as many lines as it wants, and compares them.
func expectInAnyOrder(t *testing.T, lines inbox[string], want ...string) {
	t.Helper()
	got := lines.take(t, len(want))
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

// overlapInNodeRED runs two flows with overlapping inputs. Each publishes what it gets to a topic of its own.
func overlapInNodeRED(t *testing.T, b *libraryBroker) {
	c := b.connect(t, unique("observer"))
	fired := newInbox[string]()
	_, err := c.Subscribe(t.Context(), func(m *client.Received) { fired <- m.Topic + " " + string(m.Payload) }, client.Filter("fired/+", 1))
	succeed(t, err)
	sendAtQoS1(t, c, client.Message{Topic: "shed/pump", Payload: []byte("ready"), Retain: true})

	startNodeRED(t, b, map[string]string{"pump": "shed/pump", "all": "shed/#"})
	expectInAnyOrder(t, fired, "fired/all ready", "fired/pump ready")
	for _, payload := range []string{"on", "off"} {
		sendAtQoS1(t, c, client.Message{Topic: "shed/pump", Payload: []byte(payload)})
		expectInAnyOrder(t, fired, "fired/all "+payload, "fired/pump "+payload)
	}
}

// startNodeRED runs Node-RED without its editor, and returns when the flows have started. inputs holds the filter of
// each flow, by name.
func startNodeRED(t *testing.T, b *libraryBroker, inputs map[string]string) {
	type object = map[string]any
	host, port, err := net.SplitHostPort(b.addrs["tcp"])
	succeed(t, err)
	flows := []object{
		{"id": "tab", "type": "tab"},
		{"id": "server", "type": "mqtt-broker", "broker": host, "port": port, "protocolVersion": "5", "autoConnect": true},
	}
	for name, filter := range inputs {
		flows = append(flows,
			object{"id": "in-" + name, "z": "tab", "type": "mqtt in", "broker": "server", "topic": filter, "qos": "1",
				"datatype": "utf8", "wires": [][]string{{"out-" + name}}},
			object{"id": "out-" + name, "z": "tab", "type": "mqtt out", "broker": "server", "topic": "fired/" + name, "qos": "1",
				"retain": "false"})
	}
	dir := t.TempDir()
	for name, content := range map[string]any{
		"flows.json":      flows,
		"flows_cred.json": object{"server": object{"user": b.login.User, "password": b.login.Password}},
		"settings.json": object{
			"flowFile": "flows.json", "credentialSecret": false, "httpAdminRoot": false, "httpNodeRoot": false,
			"telemetry":     object{"enabled": false},
			"nodesIncludes": []string{"10-mqtt.js"}, // loading the other nodes would take most of the time
		},
	} {
		text, err := json.Marshal(content)
		succeed(t, err)
		succeed(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	log := new(logBuffer)
	cmd := exec.Command("node", "node-red/node_modules/node-red/red.js", "--userDir", dir, "--settings", filepath.Join(dir, "settings.json"))
	cmd.Stdout = log
	cmd.Stderr = log
	succeed(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("log of Node-RED, which deps.sh installs:\n%s", log)
		}
	})
	// On a busy machine, Node-RED alone can need more than wait.Patience to start.
	wait.Within(t, 5*wait.Patience, "Node-RED to start its flows", func() bool {
		return strings.Contains(log.String(), "Started flows")
	})
}

func overlapInLibmosquitto(t *testing.T, b *libraryBroker) {
	_, port, err := net.SplitHostPort(b.addrs["tcp"])
	succeed(t, err)
	program := startTool(t, compile(t, "overlap", "-lmosquitto"), port, b.login.User, b.login.Password, "yard/gate", "yard/#")
	lines := inbox[string](program.lines)
	expectInAnyOrder(t, lines, "suback", "suback")
	c := b.connect(t, unique("gate"))
	for _, payload := range []string{"open", "closed"} {
		sendAtQoS1(t, c, client.Message{Topic: "yard/gate", Payload: []byte(payload)})
		expectInAnyOrder(t, lines, "message 1 "+payload, "message 2 "+payload)
	}
}

// overlapWithEncryption checks Myelin's own client.
func overlapWithEncryption(t *testing.T, b *libraryBroker) {
	dir := t.TempDir()
	authority, err := encryption.NewAuthority(filepath.Join(dir, "authority"))
	succeed(t, err)
	succeed(t, authority.NewKey("safe/#", encryption.AES128GCM))
	keys, err := encryption.NewDevice(filepath.Join(dir, "device"), "device", authority.PublicKey(), encryption.X25519)
	succeed(t, err)
	succeed(t, authority.Grant("device", keys.PublicKey(), "safe/#"))
	messages, err := authority.Messages()
	succeed(t, err)
	succeed(t, keys.Update(messages[0].Payload))

	got := newInbox[string]()
	c, err := client.Dial(t.Context(), "tcp://"+b.addrs["tcp"], client.Options{
		Username: b.login.User, Password: []byte(b.login.Password), Encryption: keys, ConnectTimeout: wait.Patience,
		OnUndecryptable: func(_ *client.Received, err error) { got <- err.Error() },
	})
	succeed(t, err)
	defer c.Close()
	for _, s := range []client.Subscription{client.Filter("safe/#", 0), client.Filter("safe/+", 1), client.Filter("$share/g/safe/door", 1)} {
		_, err := c.Subscribe(t.Context(), func(m *client.Received) { got <- s.Filter + " " + string(m.Payload) }, s)
		succeed(t, err)
	}
	for _, payload := range []string{"open", "closed"} {
		sendAtQoS1(t, c, client.Message{Topic: "safe/door", Payload: []byte(payload)})
		expectInAnyOrder(t, got, "$share/g/safe/door "+payload, "safe/# "+payload, "safe/+ "+payload)
	}
}
