package devices

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// ruledHome is a broker with a data directory and a monitor, in virtual time. It has three Tasmota devices that send a
// temperature every five minutes, and a zigbee2mqtt without availability.
type ruledHome struct {
	virtualHome
	users   *identity.Table // may be nil
	dir     string
	stop    func()
	clients map[string]net.Conn
	// temperature returns what a Tasmota device measures, or "" if it sends nothing.
	temperature map[string]func(minute int) string
	cache       map[string]string // the states of the Zigbee devices
	dead        map[string]bool

	mu    sync.Mutex
	told  []string          // the notifications, without reminders
	links map[string]string // of the last notification, by probe
}

// homeStore is the monitor.Store of a ruledHome.
type homeStore struct {
	*monitorpart.Watchlist
	broker monitor.Broker
}

func (s homeStore) Broker() monitor.Broker                      { return s.broker }
func (homeStore) Check(context.Context, monitor.OwnProbe) error { return nil }

// withPort gives a simulated listener the port that the target of a probe needs. Nothing listens there.
type withPort struct{ *simulated.Listener }

func (withPort) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 22299} }

func (h *ruledHome) Send(_ context.Context, ms []alert.Message) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range ms {
		h.links[m.Probe] = m.Link
		if m.State != alert.Reminder {
			h.told = append(h.told, m.State+" "+m.Probe)
		}
	}
	return nil
}

func (h *ruledHome) check(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func startRuledHome(t *testing.T) *ruledHome {
	time.Sleep(30 * 365 * 24 * time.Hour) // a broker does not trust a wall clock in the year 2000
	h := &ruledHome{virtualHome: virtualHome{t: t}, dir: t.TempDir(), clients: map[string]net.Conn{}, dead: map[string]bool{}}
	h.links = map[string]string{}
	h.temperature = map[string]func(int) string{
		"freezer": func(minute int) string {
			if minute%60 == 30 { // its door is open
				return "-12"
			}
			return "-18"
		},
		"chest":  func(int) string { return "-20" },
		"boiler": func(int) string { return "55" },
	}
	h.cache = map[string]string{"cellar": `{"water_leak":false,"battery":90}`, "door": `{"contact":true,"battery":80}`}
	h.start()
	t.Cleanup(func() { h.stop() })
	h.startGateway()
	for name := range h.temperature {
		// Without a history, the broker collects the values of a device only after a request.
		_, err := h.api.timeline(t.Context(), h.server, &timelineIn{deviceIn: deviceIn{name}, Period: day})
		h.check(err)
	}
	h.pass(1)
	return h
}

// start starts the broker and its monitor, and connects the clients.
func (h *ruledHome) start() {
	quiet := slog.New(slog.DiscardHandler)
	h.listener = simulated.Listen()
	h.api = &API{table: h.users, visits: visits.NewTable(h.users, 1000), started: time.Now()}
	options := broker.Options{
		IO: "goroutine", Loops: 1, Listeners: []broker.Listener{{URL: "tcp://127.0.0.1:0", Open: withPort{h.listener}}}, SysInterval: -1,
		MaxMemory: -1, Logger: quiet, DataDir: filepath.Join(h.dir, "data"),
	}
	describe := func(p monitor.StoredProbe) string { return p.Kind }
	list := &monitorpart.Watchlist{
		Probes: accounts.Shelf[monitor.StoredProbe]{Owner: "monitor", Kind: "probe", Limit: 99, Describe: describe},
	}
	privileged.OptionsOf(&options).UseCatalog = func(c store.Catalog) error { return list.Probes.Follow(c, nil, quiet) }
	b, err := broker.New(options)
	h.check(err)
	privileged.Of(b).WatchVisits(h.api.visits.Note)
	stopBroker := background.Start(context.Background(), func(ctx context.Context) { _ = b.Serve(ctx) })
	synctest.Wait()

	var running *monitorpart.Monitoring
	m := &monitorpart.API{Watchlist: list, Running: func() *monitorpart.Monitoring { return running }}
	server := api.New(api.Options{Broker: b, Logger: quiet}, m.Extend, h.api.Extend)
	h.server = server
	h.api.answerMonitor(func() *api.Server { return server })
	own := monitor.Broker{Target: b.Addresses()[0], Sight: m.Sight, DeviceAt: m.DeviceAt, Net: &dial.Options{Dial: h.listener.Dial}}
	own.Values = m.Values
	own.Page = "https://home.example"
	o := monitor.Options{Store: homeStore{list, own}, Host: &monitor.Host{Broker: own}}
	c, err := monitor.Read(filepath.Join(h.dir, "monitor.yaml"), []byte("data: monitor"), o)
	h.check(err)
	c.Plan().Notifiers["phone"] = alert.Route{Way: h}
	s, err := monitor.Open(c, "test", quiet)
	h.check(err)
	running = &monitorpart.Monitoring{Monitor: s.Monitor, Results: s.Results, Alerts: s.Alerts, Service: s}
	stopMonitor := background.Start(context.Background(), func(ctx context.Context) { _ = s.Monitor.Run(ctx) })
	h.stop = func() {
		stopMonitor()
		h.check(s.Close())
		server.Close()
		stopBroker()
	}

	time.Sleep(3 * time.Second)
	for name := range h.temperature {
		h.clients[name] = h.connect(name, "tele/"+name+"/LWT")
	}
	h.connectGateway()
}

func (h *ruledHome) restartBroker() {
	h.stop()
	time.Sleep(20 * time.Second)
	h.start()
}

func (h *ruledHome) connectGateway() {
	h.clients["zigbee"] = h.connect("zigbee", "zigbee2mqtt/bridge/state")
	h.publish(h.clients["zigbee"], "zigbee2mqtt/bridge/state", `{"state":"online"}`, true)
	synctest.Wait()
}

// startGateway starts zigbee2mqtt again, which repeats its cache.
func (h *ruledHome) startGateway() {
	h.clients["zigbee"].Close()
	time.Sleep(20 * time.Second)
	h.connectGateway()
	const list = `[{"friendly_name": "door", "ieee_address": "0x1"}, {"friendly_name": "cellar", "ieee_address": "0x2",
		"definition": {"exposes": [{"type": "binary", "name": "water_leak", "property": "water_leak"}]}}]`
	h.publish(h.clients["zigbee"], "zigbee2mqtt/bridge/devices", list, true)
	for name := range h.cache {
		h.report(name)
	}
	time.Sleep(10 * time.Second)
}

func (h *ruledHome) report(name string) {
	h.publish(h.clients["zigbee"], "zigbee2mqtt/"+name, h.cache[name], false)
}

// pass lets minutes pass. The Zigbee devices report every ten minutes.
func (h *ruledHome) pass(minutes int) {
	for end := h.minute + minutes; h.minute < end; h.minute++ {
		for _, c := range h.clients {
			h.write(c, []byte{byte(packet.PINGREQ) << 4, 0})
		}
		for name, measure := range h.temperature {
			if text := measure(h.minute); text != "" && h.minute%5 == 0 {
				h.publish(h.clients[name], "tele/"+name+"/SENSOR", `{"DS18B20":{"Temperature":`+text+`},"TempUnit":"C"}`, false)
			}
		}
		for name := range h.cache {
			if h.minute%10 == 0 && !h.dead[name] {
				h.report(name)
			}
		}
		time.Sleep(time.Minute)
	}
}

// store calls watch-device, and returns the name of the probe.
func (h *ruledHome) store(in watchIn) (string, error) {
	if err := in.Check(); err != nil {
		return "", err
	}
	added, err := h.api.watchDevice(h.t.Context(), h.server, &in)
	return added.Probe, err
}

func (h *ruledHome) mustStore(all ...watchIn) {
	h.t.Helper()
	for _, in := range all {
		_, err := h.store(in)
		h.check(err)
	}
}

func (h *ruledHome) detail(name string) DeviceDetail {
	h.t.Helper()
	d, err := h.api.device(h.t.Context(), h.server, &deviceIn{name})
	h.check(err)
	return d
}

// expect checks the notifications since the last call, in any order.
func (h *ruledHome) expect(when string, want ...string) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := slices.Sorted(slices.Values(h.told)); !slices.Equal(got, want) {
		h.t.Errorf("%s: got the notifications %q, want %q", when, got, want)
	}
	h.told = nil
}

func (h *ruledHome) expectNoFinding() {
	h.t.Helper()
	if found := h.server.Findings(h.t.Context(), "", api.TroublePeriod); len(found.All) > 0 || found.Incomplete != "" {
		h.t.Errorf("minute %d: got %+v, want no finding", h.minute, found)
	}
}

func TestRulesThroughADay(t *testing.T) {
	need.Long(t)
	t.Parallel()
	synctest.Test(t, liveWithRules)
}

func liveWithRules(t *testing.T) {
	h := startRuledHome(t)
	h.mustStore(
		watchIn{Device: "freezer", Value: "Temperature", Above: "-15", For: "10m"},
		watchIn{Device: "boiler", Value: "Temperature", Above: "60"},
		watchIn{Device: "chest", Value: "Temperature", Silent: "15m"},
		watchIn{Device: "chest", Silent: "5m"},
		watchIn{Device: "door", Silent: "25m"},
		watchIn{Device: "zigbee", All: "detectors"},
		watchIn{Device: "zigbee", All: "batteries"},
	)
	for range 4 {
		h.pass(2 * 60)
		h.startGateway()
		h.expectNoFinding()
		h.pass(2 * 60)
		h.expectNoFinding()
		h.restartBroker()
		h.pass(2 * 60)
		h.expectNoFinding()
	}
	h.expect("on a healthy day")

	dry := h.cache["cellar"]
	h.cache["cellar"] = strings.Replace(dry, "false", "true", 1)
	h.report("cellar")
	time.Sleep(5 * time.Second)
	h.cache["cellar"] = dry
	h.report("cellar")
	time.Sleep(25 * time.Second)
	h.expect("30 seconds after a short leak", "firing zigbee: detectors")

	h.temperature["freezer"] = func(int) string { return "-9.5" }
	h.temperature["chest"] = func(int) string { return "" }
	h.temperature["boiler"] = func(minute int) string { return fmt.Sprint(59 + minute%2*2) }
	h.dead["door"] = true
	h.pass(30)
	h.expect("after the faults", "firing boiler: Temperature above", "firing chest: Temperature not updated", "firing device zigbee:door",
		"firing freezer: Temperature above", "resolved zigbee: detectors")

	h.startGateway()
	h.pass(6)
	h.restartBroker()
	h.startGateway()
	h.pass(12)
	h.expect("after restarts while the faults last")
}

func TestAMatchGivesAttention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		unguarded := func() string {
			r, err := h.api.roster(t.Context(), h.server, -1)
			h.check(err)
			all, _ := h.api.coverage(r)
			return fmt.Sprint(all)
		}
		if got, want := unguarded(), "[{client:zigbee zigbee 1 false}]"; got != want {
			t.Errorf("got the unguarded gateways %s, want %s", got, want)
		}
		h.mustStore(
			watchIn{Device: "freezer", Value: "Temperature", Above: "0"},
			watchIn{Device: "freezer", Value: "DS18B20.Temperature", Above: "-15", Replace: true},
			watchIn{Device: "boiler", Value: "Temperature", Above: "70", Filter: "+/+/SENSOR"},
			watchIn{Device: "zigbee", All: "detectors"},
		)
		if got := unguarded(); got != "[]" {
			t.Errorf("got the unguarded gateways %s, want none", got)
		}
		shows := func(name, want string) {
			t.Helper()
			d := h.detail(name)
			got := d.State + " " + d.Attention
			if d.Problem != nil {
				got += ": " + d.Problem.Text
			}
			got += fmt.Sprint(" ", each(d.Rules, func(x DeviceRule) string { return x.Text + ": " + x.State }))
			if got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
		time.Sleep(15 * time.Second)
		shows("freezer", "online  [Temperature is above -15: ok Temperature is above 70: ok]") // by the value on its page

		h.publish(h.clients["freezer"], "tele/freezer/SENSOR", `{"DS18B20":{"Temperature":-9.5},"TempUnit":"C"}`, false)
		h.publish(h.clients["boiler"], "tele/tasmota_4F2A/SENSOR", `{"DS18B20":{"Temperature":81}}`, false)
		h.publish(h.clients["zigbee"], "zigbee2mqtt/cellar", `{"water_leak":true}`, false)
		time.Sleep(15 * time.Second)
		shows("freezer", "online value: Temperature is -9.5 °C, above -15 [Temperature is above -15: matches Temperature is above 70: ok]")
		shows("boiler", "online value: Temperature is 81, above 70 [Temperature is above 70: matches]")
		shows("chest", "online  [Temperature is above 70: ok]")
		const detectors = " [a detector reports smoke, gas, carbon monoxide or a leak: matches]"
		shows("cellar", "heard value: Leak detected"+detectors)
		shows("zigbee", "online "+detectors)
		list, err := h.api.list(t.Context(), h.server, &listIn{Show: "all", Flat: true, Limit: 50})
		h.check(err)
		got := fmt.Sprint(list.Counts, each(list.Causes, func(c DeviceCause) string { return fmt.Sprint(c.Names, c.Probes) }))
		const want = "{6 3 6 0 2} [[cellar] [zigbee: detectors] [freezer] [freezer: Temperature above] " +
			"[boiler] [+/+/SENSOR: Temperature above]]"
		if got != want {
			t.Errorf("got the counts and causes %s, want %s", got, want)
		}
	})
}

func TestRulesThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.publish(h.clients["zigbee"], "zigbee2mqtt/door", h.cache["door"], true)
		synctest.Wait()
		h.mustStore(watchIn{Device: "boiler", Value: "Temperature", Above: "60"})
		for want, in := range map[string]watchIn{
			"it has Temperature, TempUnit": {Device: "freezer", Value: "temp", Above: "1"},
			"has no values for":            {Device: "cellar", Value: "battery", Below: "1"},
			"there is no device":           {Device: "fridge"},
			"value is missing":             {Device: "freezer", Above: "1"},
			"a condition is missing":       {Device: "freezer", Value: "Temperature"},
			"above: ":                      {Device: "freezer", Value: "Temperature", Above: "warm"},
			"already exists":               {Device: "boiler", Value: "Temperature", Above: "70"},
			"filter: does not match":       {Device: "freezer", Value: "Temperature", Above: "1", Filter: "tele/+/STATE"},
			"is true, which means closed":  {Device: "door", Value: "contact", Is: "open"},
			"is not a number":              {Device: "door", Value: "contact", Below: "1"},
			"zigbee2mqtt repeats":          {Device: "door", Value: "battery", Silent: "1h"},
			"is not a zigbee2mqtt gateway": {Device: "freezer", All: "detectors"},
			"use detectors or batteries":   {Device: "zigbee", All: "leaks"},
			"predefined values and limits": {Device: "zigbee", All: "batteries", Below: "10"},
		} {
			_, err := h.store(in)
			if p := api.ProblemOf(err); !strings.Contains(p.Detail+"; "+p.Hint, want) {
				t.Errorf("%+v: got %q with the hint %q, want %q", in, p.Detail, p.Hint, want)
			}
		}
	})
}

func TestAWatchFollowsARename(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.mustStore(watchIn{Device: "door", Silent: "3m"})
		const swapped = `[{"friendly_name": "porch", "ieee_address": "0x1"}, {"friendly_name": "door", "ieee_address": "0x3"}]`
		h.publish(h.clients["zigbee"], "zigbee2mqtt/bridge/devices", swapped, true)
		synctest.Wait()
		if porch, door := h.detail("porch").Alert, h.detail("door").Alert; porch == nil || door != nil {
			t.Fatalf("got the watch %v for the renamed device, and %v for the one with its name", porch, door)
		}
		for device, want := range map[string]string{"porch": "device zigbee:door", "door": "device zigbee:0x3"} {
			if got, err := h.store(watchIn{Device: device, Silent: "3m", Replace: true}); got != want {
				t.Errorf("%s: got the probe %q, want %q: %v", device, got, want, err)
			}
		}
		h.cache = map[string]string{"porch": "{}"}
		for range 6 {
			h.report("porch")
			h.pass(1)
		}
		h.expect("when only the renamed device reports", "firing device zigbee:0x3")
	})
}

func TestAnAlertLeadsToItsDevice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		h.mustStore(
			watchIn{Device: "chest", Silent: "1m"},
			watchIn{Device: "door", Silent: "1m"},
			watchIn{Device: "boiler", Value: "Temperature", Above: "70", Filter: "tele/+/SENSOR"},
		)
		time.Sleep(15 * time.Second)
		const swapped = `[{"friendly_name": "porch", "ieee_address": "0x1"}, {"friendly_name": "door", "ieee_address": "0x3"}]`
		h.publish(h.clients["zigbee"], "zigbee2mqtt/bridge/devices", swapped, true)
		h.publish(h.clients["boiler"], "tele/tasmota_4F2A/SENSOR", `{"DS18B20":{"Temperature":81}}`, false)
		h.clients["chest"].Close()
		delete(h.clients, "chest")
		delete(h.temperature, "chest")
		h.pass(4)
		h.mu.Lock()
		defer h.mu.Unlock()
		for name, id := range map[string]string{
			"device client:chest":              "client%3Achest",
			"device zigbee:door":               "zigbee%3Aporch",
			"tele/+/SENSOR: Temperature above": "client%3Aboiler",
		} {
			if got, want := h.links[name], "https://home.example/#/device?name="+id; got != want {
				t.Errorf("%s: got the link %q, want %q", name, got, want)
			}
		}
	})
}
