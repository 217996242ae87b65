package interop

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

const barnConf = `allow_anonymous true
listener %s
connection barn
address %s
remote_clientid barn
remote_username farmer
remote_password hay: "and" oats
bridge_protocol_version mqttv311
notification_topic barn/online
topic climate/# out 1 "" barn/
topic +/set in 2 lamps/ barn/lamps/
topic gate both 1 doors/ barn/doors/
topic plain/#
topic "" out 2 bell house/ring
topic 7/# in 1 cow barn/cow
topic last both 2
`

// barnCrossings has each message that is published with QoS 2, and how it arrives on the other side.
var barnCrossings = map[string]string{
	"near climate/loft/heat":    "far barn/climate/loft/heat QoS 1",
	"near climate":              "far barn/climate QoS 1",
	"far barn/climate/yard":     "",
	"far barn/lamps/yard/set":   "near lamps/yard/set QoS 2",
	"far barn/lamps/yard/x/set": "",
	"far lamps/loft/set":        "",
	"near lamps/loft/set":       "",
	"near doors/gate":           "far barn/doors/gate QoS 1",
	"far barn/doors/gate":       "near doors/gate QoS 1",
	"near gate":                 "",
	"near plain/1":              "far plain/1 QoS 0",
	"far plain/2":               "",
	"near bell":                 "far house/ring QoS 2",
	"far barn/cow7/weight":      "near cow7/weight QoS 1",
	"far barn/cow/7/weight":     "",
}

// TestImportedBridge runs a bridge to Mosquitto in Mosquitto, and in the program with what `myelin config import` makes
// of the same file. The same messages must cross, each once.
func TestImportedBridge(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mosquitto", "myelin"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			farDir := t.TempDir()
			addr := map[string]string{"near": unusedAddress(t), "far": unusedAddress(t)}
			listener := func(side string) string {
				host, number, _ := net.SplitHostPort(addr[side])
				return number + " " + host
			}
			const password = `hay: "and" oats`
			must(t, exec.Command("mosquitto_passwd", "-b", "-c", farDir+"/users", "farmer", password).Run())
			mosquittoWith(t, farDir, "listener "+listener("far")+"\npassword_file "+farDir+"/users\n", addr["far"])
			conf := fmt.Sprintf(barnConf, listener("near"), addr["far"])
			if name == "mosquitto" {
				mosquittoWith(t, dir, conf, addr["near"])
			} else {
				serveImported(t, dir, conf, addr["near"])
			}
			checkBarn(t, addr, password)
		})
	}
}

func serveImported(t *testing.T, dir, conf, addr string) {
	must(t, os.WriteFile(dir+"/mosquitto.conf", []byte(conf), 0o600))
	if out, err := programWith("config", "import", dir+"/mosquitto.conf", "-o", dir+"/myelin.yaml").CombinedOutput(); err != nil {
		t.Fatalf("import: %v: %s", err, out)
	}
	b := new(broker)
	must(t, b.serve([]string{addr}, "--config", dir+"/myelin.yaml", "--data", dir+"/data", "--http-listen", "off", "--monitor-self=false"))
	t.Cleanup(func() {
		b.kill()
		if t.Failed() {
			t.Logf("log of the program: %s", b.log)
		}
	})
}

func checkBarn(t *testing.T, addr map[string]string, password string) {
	var mu sync.Mutex
	var got, want []string
	has := func(text string) func() bool {
		return func() bool { mu.Lock(); defer mu.Unlock(); return slices.Contains(got, text) }
	}
	clients := map[string]*mqtt.Client{}
	for side := range addr {
		var o mqtt.Options
		if side == "far" {
			o.Username = "farmer"
			o.Password = []byte(password)
		}
		c, err := mqtt.Dial(t.Context(), "tcp://"+addr[side], o)
		must(t, err)
		defer c.Close()
		_, err = c.Subscribe(t.Context(), func(m *mqtt.Received) {
			mu.Lock()
			defer mu.Unlock()
			if text := fmt.Sprintf("%s: %s %s", m.Payload, side, m.Topic); m.Topic == "barn/online" || m.Topic == "last" {
				got = append(got, text)
			} else {
				got = append(got, fmt.Sprintf("%s QoS %d", text, int(m.QoS)))
			}
		}, mqtt.Filter("#", 2))
		must(t, err)
		clients[side] = c
		wait.Within(t, recovery, "the state at the "+side+" end", has("1: "+side+" barn/online"))
	}
	publish := func(what string) {
		side, topic, _ := strings.Cut(what, " ")
		must(t, clients[side].PublishAsync(t.Context(), &mqtt.Message{Topic: topic, Payload: []byte(what), QoS: packet.ExactlyOnce}, nil))
	}
	roundTrip := func(n string) { // each direction has then passed on all that came before
		for _, way := range [][2]string{{"near", "far"}, {"far", "near"}} {
			m := &mqtt.Message{Topic: "last", Payload: []byte(way[0] + n), QoS: packet.ExactlyOnce, Retain: true}
			must(t, clients[way[0]].PublishAsync(t.Context(), m, nil))
			wait.Within(t, recovery, "a message at the "+way[1]+" end", has(way[0]+n+": "+way[1]+" last"))
		}
	}
	roundTrip("1") // Mosquitto publishes its state before it subscribes
	for what, crossed := range barnCrossings {
		want = append(want, what+": "+what+" QoS 2")
		if crossed != "" {
			want = append(want, what+": "+crossed)
		}
		publish(what)
	}
	for _, text := range want {
		wait.Within(t, recovery, text, has(text))
	}
	roundTrip("2")
	mu.Lock()
	defer mu.Unlock()
	messages := slices.DeleteFunc(slices.Clone(got), func(text string) bool { return !strings.Contains(text, " QoS ") })
	slices.Sort(messages)
	if !slices.Equal(messages, slices.Sorted(slices.Values(want))) {
		t.Errorf("some of these must not arrive:\n%s", strings.Join(messages, "\n"))
	}
}
