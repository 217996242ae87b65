//go:build unix

package released

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// sceneFile has the URL of the webhook and the address of the remote broker as arguments.
const sceneFile = `identity: {enabled: true}
authentication: {slow_down: 0}
limits: {memory: 512MiB}
sys: {clients: true}
monitor: {self: true}
history: {topics: ["porch/#", "radio/#", "tele/#", "cmnd/#", "zigbee2mqtt/#", "garden/#", "$SYS/clients/#"]}
sinks:
  - {name: hook, topics: ["porch/state", "garden/gate"], http: {url: "%s/{topic}"}}
bridges:
  - {name: garden, url: "mqtt://%s", client_id: house, both: ["garden/#"], out: ["porch/state"]}
`

var sceneSetup = []string{
	"role set sensors --file DIR/role.yaml",
	"user add porch --role sensors --plain --password-file DIR/password",
	"user add radio --role sensors --plain --password-file DIR/password",
	"user add plug --kind tasmota --plain --password-file DIR/password",
	"user add zigbee --kind zigbee2mqtt --plain --password-file DIR/password",
	"user add display --kind app --plain --password-file DIR/password",
	"user add scripts --kind app --plain --password-file DIR/password",
	"user add tablet --kind app --plain --password-file DIR/password",
	"token add dashboard",
	"forward add copy --kind publish --topics tele/{name}/SENSOR --new-topic copy/{name} --qos 1",
	"receiver add phone --kind ntfy --url-file DIR/url",
	"probe add frost --kind value --subscribe porch/state --field temperature --below 3",
	"probe add dry --kind value --subscribe garden/tank --below 10",
}

// sceneDevices are a sensor and a gateway with discovery messages, a plug with Tasmota, and zigbee2mqtt.
var sceneDevices = []struct {
	user     string
	messages []packet.Message
}{
	{"porch", []packet.Message{
		retained("homeassistant/sensor/porch/t/config", 1, `{"name":"Outside","uniq_id":"t1","dev":{"ids":"a1","name":"porch"},`+
			`"stat_t":"porch/state","val_tpl":"{{ value_json.temperature }}","unit_of_meas":"°C"}`),
		message("porch/state", 1, `{"temperature":21.5}`),
	}},
	{"radio", []packet.Message{
		retained("homeassistant/sensor/attic/h/config", 1, `{"name":"Humidity","uniq_id":"h1","dev":{"ids":"b1","name":"Attic"},`+
			`"stat_t":"radio/attic","val_tpl":"{{ value_json.humidity }}","unit_of_meas":"%"}`),
		retained("homeassistant/sensor/cellar/h/config", 1, `{"name":"Humidity","uniq_id":"h2","dev":{"ids":"b2","name":"Cellar"},`+
			`"stat_t":"radio/cellar","val_tpl":"{{ value_json.humidity }}","unit_of_meas":"%"}`),
		message("radio/attic", 1, `{"humidity":40}`),
		message("radio/cellar", 1, `{"humidity":70}`),
	}},
	{"plug", []packet.Message{
		retained("tele/plug/LWT", 1, "Online"),
		message("tele/plug/SENSOR", 1, `{"ENERGY":{"Power":12,"Voltage":230}}`),
	}},
	{"zigbee", []packet.Message{
		retained("zigbee2mqtt/bridge/state", 1, `{"state":"online"}`),
		retained("zigbee2mqtt/bridge/devices", 1, `[{"ieee_address":"0x01","friendly_name":"door","type":"EndDevice"}]`),
		retained("zigbee2mqtt/door/availability", 1, `{"state":"online"}`),
		message("zigbee2mqtt/door", 1, `{"contact":true,"battery":90}`),
	}},
}

// scene is a small home. Its broker has a webhook, and a bridge to a remote broker in the garden.
type scene struct {
	*site
	home, remote *server
	display      conn // subscribes to everything at home
	gardener     conn // publishes and subscribes at the remote broker

	mu       sync.Mutex
	received strings.Builder // a JSON object for each message
}

// playScene runs the scene, and calls inspect at the end of each of its two acts.
func playScene(at *site, inspect func(s *scene, act string)) {
	s := &scene{site: at}
	s.setUp()
	s.gardener.publish(retained("garden/soil", 0, "31"), retained("garden/tank", 0, "5"), retained("garden/gate", 1, "OPEN"))
	s.home.awaitAnswer(`"31"`, "retained", "list", "garden/soil")
	s.runClients()
	s.drain("first")
	s.home.awaitAnswer("phone", "alert", "deliveries")
	inspect(s, "before")

	// The remote broker does not queue QoS 0, so the arrival of this message shows that the bridge has fetched it.
	s.home.end(syscall.SIGTERM)
	s.gardener.publish(retained("garden/soil", 0, "32"), message("garden/rain", 1, "4"))
	s.startHome()
	s.home.awaitAnswer(`"32"`, "retained", "list", "garden/soil")
	s.display = s.home.resume(login("display", chosenPassword))
	s.home.resume(login("porch", chosenPassword)).publish(message("porch/state", 1, `{"temperature":19}`))
	s.drain("second")
	inspect(s, "after")
}

func (s *scene) setUp() {
	webhook := httptest.NewServer(http.HandlerFunc(s.servePost))
	s.Cleanup(webhook.Close)
	s.remote = s.serve("remote").listening()
	s.gardener = s.remote.visit("gardener").marked().subscribe("porch/#", 1, 0).subscribe("garden/#", 1|packet.NoLocal, 0)
	s.write("myelin.yaml", fmt.Appendf(nil, sceneFile, webhook.URL, s.remote.address))
	s.write("role.yaml", []byte(`[{allow: both, topics: ["porch/#", "radio/#", "homeassistant/#"]}]`))
	s.write("password", []byte(chosenPassword))
	phone := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Cleanup(phone.Close)
	s.write("url", []byte(phone.URL+"/phone"))
	s.startHome()
	for _, command := range sceneSetup {
		words := strings.Fields(command)
		for i, word := range words {
			words[i] = strings.Replace(word, "DIR", s.dir, 1)
		}
		s.home.ctl(words...)
	}
	for _, filter := range []string{"tele/+/SENSOR", "garden/gate", "radio/#"} { // of the two sinks and the history
		s.home.awaitAnswer(filter, "subscription", "list")
	}
	s.remote.awaitAnswer("garden/#", "subscription", "list", "--client", "house")
	s.display = s.home.connect(login("display", chosenPassword)).marked()
	for _, filter := range []string{"porch/#", "radio/#", "tele/#", "zigbee2mqtt/#", "copy/#", "garden/gate", "garden/rain", "garden/act"} {
		s.display.subscribe(filter, 1|packet.RetainAsPublished, 0)
	}
}

func (s *scene) startHome() {
	s.home = s.serve("data", "--config", "myelin.yaml")
	s.home.awaitAnswer("tcp://", "broker", "listeners")
	s.home.awaitAnswer("", "probe", "list")
}

// runClients connects the devices, and runs two scripts that share a user. One script has an old password.
func (s *scene) runClients() {
	for _, d := range sceneDevices {
		s.home.connect(login(d.user, chosenPassword)).publish(d.messages...)
	}
	s.home.connect(login("tablet", chosenPassword)).subscribe("garden/rain", 1, 0).leave(0)
	backup := login("scripts", "an old password")
	backup.ClientID = "backup"
	for range 4 {
		if _, err := s.home.tryConnect(backup); err == nil {
			s.Fatal("a client with a wrong password has connected")
		}
	}
	// The broker keeps the time of a login in whole seconds, and this login must count as later than the refusals.
	refused := time.Now().Unix()
	wait.Until(s.T, "a later second", func() bool { return time.Now().Unix() > refused+1 })
	weather := login("scripts", chosenPassword)
	weather.ClientID = "weather"
	weather.SessionExpiry = 0
	s.home.connect(weather).leave(0)
}

// unacknowledged matches a client, bridge or sink with a backlog. The history has one until it writes its next file.
var unacknowledged = regexp.MustCompile(`("queued"|"inflight"|"kind":"(bridge|http|publish)".*"backlog"):[1-9]`)

// drain waits until all messages have arrived and are acknowledged, so that a restart has no reason to repeat one.
func (s *scene) drain(act string) {
	s.gardener.publish(message("garden/act", 1, act))
	s.home.awaitAnswer(act, "message", "list", "garden/act")
	wait.NoError(s.T, "empty queues", func() error {
		queues := s.home.ctl("forward", "list", "--json") + s.remote.ctl("client", "list", "--match", "house", "--json")
		if unacknowledged.MatchString(queues) {
			return fmt.Errorf("got %s", queues)
		}
		return nil
	})
	for _, c := range []conn{s.display, s.gardener} {
		for _, p := range c.finish(c) {
			m := p.Message()
			s.receive(c.ID, m.Topic, fmt.Sprintf("QoS %d, retain %t: %s", m.QoS, m.Retain, m.Payload))
		}
	}
}

func (s *scene) servePost(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	s.receive("webhook", r.URL.RequestURI(), fmt.Sprintf("%s %s: %s", r.Method, r.Header.Get("Content-Type"), body))
}

func (s *scene) receive(receiver, topic, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(&s.received, `{"name":%q,"message":%q}`, receiver+" "+topic, text)
}
