package interop

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

var withZigbee2MQTT = flag.Bool("zigbee2mqtt", false, "run the zigbee2mqtt that `make interop-zigbee2mqtt` installs")

// zigbeeHome is a broker on its first start, and a zigbee2mqtt with one thermometer, whose name is attic.
type zigbeeHome struct {
	t       *testing.T
	broker  *broker
	hass    device
	dir     string
	gateway *exec.Cmd
	log     *logBuffer
}

// newZigbeeHome writes the files of zigbee2mqtt. Its settings are those that `ctl user add` prints, after the
// replacements, which are pairs of an old and a new text.
func newZigbeeHome(t *testing.T, replacements ...string) *zigbeeHome {
	if !*withZigbee2MQTT {
		t.Skip("it needs a recent Node.js: run make interop-zigbee2mqtt")
	}
	const database = `{"id":1,"type":"EndDevice","ieeeAddr":"0x00124b0000000002","nwkAddr":1,"manufName":"eWeLink","modelId":"TH01",` +
		`"powerSource":"Battery","epList":[1],"endpoints":{"1":{"epId":1,"inClusterList":[1026],"outClusterList":[],"clusters":{}}},` +
		`"interviewCompleted":true,"lastSeen":%d}`
	b, add := firstStart(t, "rsa")
	bridge := add("zigbee", "zigbee2mqtt")
	h := &zigbeeHome{t: t, broker: b, hass: add("hass", "home-assistant"), dir: t.TempDir(), log: new(logBuffer)}
	settings := strings.NewReplacer(append(replacements, "/app/data", h.dir)...).Replace(bridge.Settings) +
		"version: 5\nhomeassistant: {enabled: true}\ndevices:\n  '0x00124b0000000002': {friendly_name: attic}\n"
	err := errors.Join(os.WriteFile(filepath.Join(h.dir, "myelin-ca.pem"), []byte(bridge.CA), 0o600),
		os.WriteFile(filepath.Join(h.dir, "configuration.yaml"), []byte(settings), 0o600),
		os.WriteFile(filepath.Join(h.dir, "database.db"), fmt.Appendf(nil, database, time.Now().UnixMilli()), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(h.log, b.log)
		}
	})
	return h
}

// login adds the login of Home Assistant to the arguments of a Mosquitto client.
func (h *zigbeeHome) login(args ...string) []string {
	return append(args, "-u", h.hass.User, "-P", h.hass.Password, "--cafile", filepath.Join(h.dir, "myelin-ca.pem"))
}

// startGateway returns when zigbee2mqtt has started.
func (h *zigbeeHome) startGateway() {
	const started = "Zigbee2MQTT started!"
	source, err := filepath.Abs("zigbee2mqtt")
	if err != nil {
		h.t.Fatal(err)
	}
	before := strings.Count(h.log.String(), started)
	z := exec.Command("node", "--require", source+"/radio.js", source+"/node_modules/zigbee2mqtt/cli.js")
	z.Dir = h.dir // in a Git repository it would compile itself
	z.Env = append(environment(), "ZIGBEE2MQTT_DATA="+h.dir, "Z2M_ONBOARD_NO_SERVER=1")
	z.Stdout = h.log
	z.Stderr = h.log
	z.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := z.Start(); err != nil {
		h.t.Fatal(err)
	}
	h.gateway = z
	h.t.Cleanup(func() { _, _ = z.Process.Kill(), z.Wait() }) // it may have ended
	wait.Within(h.t, 2*time.Minute, started, func() bool { return strings.Count(h.log.String(), started) > before })
}

func (h *zigbeeHome) signal(s syscall.Signal) {
	if err := h.gateway.Process.Signal(s); err != nil {
		h.t.Fatal(err)
	}
}

func (h *zigbeeHome) rename(from, to string) {
	request := fmt.Sprintf(`{"from": %q, "to": %q}`, from, to)
	publish(h.t, h.broker, h.login("-t", "zigbee2mqtt/bridge/request/device/rename", "-m", request)...)
}

// ctl returns what a command prints, also if it fails.
func (h *zigbeeHome) ctl(args string) string {
	out, _ := programWith(append(strings.Split("ctl,"+args, ","), "--json", "--config", h.broker.config)...).CombinedOutput()
	return string(out)
}

// shows waits until the output of a command has a text at least so many times. Commas separate the arguments.
func (h *zigbeeHome) shows(args string, times int, text string) {
	h.t.Helper()
	err := wait.Poll(2*time.Minute, func() error {
		if out := h.ctl(args); strings.Count(out, text) < times {
			return fmt.Errorf("%s: got %s, want %d times %s", args, out, times, text)
		}
		return nil
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *zigbeeHome) lastSeen(name string) time.Time {
	var d struct {
		LastSeen time.Time `json:"last_seen"`
	}
	if out := h.ctl("device,show," + name); json.Unmarshal([]byte(out), &d) != nil {
		h.t.Fatal(out)
	}
	return d.LastSeen
}

// TestZigbee2MQTT runs zigbee2mqtt over TLS with the settings that `ctl user add` prints. A user of the kind
// home-assistant must discover it, get an answer from it, and see its will. Its thermometer must be online, and keep
// its watch under a new name.
func TestZigbee2MQTT(t *testing.T) {
	for _, version := range []string{"4", "5"} {
		t.Run(version, func(t *testing.T) {
			h := newZigbeeHome(t, "mqtt:\n", "mqtt:\n  version: "+version+"\n")
			all := subscribe(t, h.broker, h.login("-t", "zigbee2mqtt/bridge/state", "-t", "zigbee2mqtt/bridge/response/#",
				"-t", "homeassistant/binary_sensor/#")...)
			h.startGateway()
			all.until(t, `got|zigbee2mqtt/bridge/state|0|0|{"state":"online"}`)
			all.until(t, "got|homeassistant/binary_sensor/")
			publish(t, h.broker, h.login("-t", "zigbee2mqtt/bridge/request/health_check", "-n")...)
			all.until(t, `got|zigbee2mqtt/bridge/response/health_check|0|0|{"data":{"healthy":true}`)

			h.shows("device,show,attic", 1, `"state":"online"`)
			h.shows("device,watch,attic,--silent,1s", 1, `"probe":"device zigbee:attic"`)
			h.rename("attic", "loft")
			h.shows("device,show,loft", 1, `"alert":{"probe":"device zigbee:attic"`)
			h.shows("probe,run,device zigbee:attic", 1, `"class":"ok"`)

			h.signal(syscall.SIGKILL)
			all.until(t, `got|zigbee2mqtt/bridge/state|0|0|{"state":"offline"}`)
			h.shows("probe,run,device zigbee:attic", 1, "loft has been silent")
			if text := h.broker.log.String(); strings.Contains(text, "denied") || strings.Contains(text, "dropped") {
				t.Error("its role lacks a topic")
			}
		})
	}
}

// TestZigbee2MQTTRepeatsItsCache runs zigbee2mqtt without availability. The watch of a dead thermometer must go on
// failing through each repeat of the cached state, and pass with the thermometer's next report.
func TestZigbee2MQTTRepeatsItsCache(t *testing.T) {
	const run = "probe,run,device zigbee:attic"
	h := newZigbeeHome(t, "enabled: true", "enabled: false")
	h.startGateway()
	report := func(name string) {
		before := h.lastSeen(name)
		wait.Within(t, time.Minute, "a report that counts", func() bool {
			h.signal(syscall.SIGUSR2)
			return h.lastSeen(name).After(before)
		})
	}
	h.shows("device,show,attic", 1, `"watch_for":"silent"`)
	report("attic")
	h.shows("device,watch,attic,--silent,5s,--interval,1s", 1, `"probe":"device zigbee:attic"`)
	h.shows(run, 1, "attic has been silent")
	died := h.lastSeen("attic")
	const message = `"kind":"message"`
	messages := strings.Count(h.ctl("device,activity,attic,--limit,0"), message)
	staysDead := func(name string, messages int, after string) {
		h.shows("device,activity,"+name+",--limit,0", messages, message)
		if seen, result := h.lastSeen(name), h.ctl(run); !seen.Equal(died) || !strings.Contains(result, name+" has been silent") {
			t.Fatalf("it died at %v, but after %s it was last seen at %v: %s", died, after, seen, result)
		}
	}

	h.signal(syscall.SIGTERM)
	_ = h.gateway.Wait() // it saves its cache
	h.startGateway()
	staysDead("attic", messages+1, "a start of zigbee2mqtt")
	publish(t, h.broker, h.login("-t", "homeassistant/status", "-m", "online")...)
	staysDead("attic", messages+2, "a start of Home Assistant")
	h.rename("attic", "loft")
	staysDead("loft", 1, "a rename")

	report("loft")
	h.shows(run, 1, `"class":"ok"`)
}
