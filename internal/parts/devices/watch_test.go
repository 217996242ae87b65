package devices

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/watch"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/simulated"
)

// virtualHome is a broker with watched devices, in virtual time. TestHome of test/serve has the whole program.
type virtualHome struct {
	t        *testing.T
	api      *API
	server   *api.Server
	listener *simulated.Listener
	devices  []*virtualDevice
	minute   int
}

// virtualDevice does what its habit says once a minute, unless it is dead.
type virtualDevice struct {
	id       string
	limit    int // in minutes, like the times below
	habit    func(minute int) (active bool)
	watch    *probe.Probe
	dead     bool
	active   int // when it last showed a sign of life
	reported int // when its watch first failed
	message  string
}

func startHome(t *testing.T) *virtualHome {
	time.Sleep(30 * 365 * 24 * time.Hour) // a broker does not trust a wall clock in the year 2000
	h := &virtualHome{t: t, listener: simulated.Listen(), api: &API{visits: visits.NewTable(nil, 1000), started: time.Now()}}
	quiet := slog.New(slog.DiscardHandler)
	listeners := []broker.Listener{{URL: "tcp://127.0.0.1:0", Open: h.listener}}
	b, err := broker.New(broker.Options{
		IO: "goroutine", Loops: 1, Listeners: listeners, SysInterval: -1, MaxMemory: -1, Logger: quiet,
	})
	if err != nil {
		t.Fatal(err)
	}
	privileged.Of(b).WatchVisits(h.api.visits.Note)
	h.server = api.New(api.Options{Broker: b, Logger: quiet}, h.api.Extend)
	ended := make(chan error, 1)
	go func() { ended <- b.Serve(t.Context()) }()
	t.Cleanup(func() {
		h.server.Close()
		<-ended
	})
	return h
}

func (h *virtualHome) connect(id, will string) net.Conn {
	c, err := h.listener.Dial(h.t.Context(), "", "")
	if err != nil {
		h.t.Fatal(err)
	}
	go func() { _, _ = io.Copy(io.Discard, c) }()
	hello := &packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true, KeepAlive: 60}
	if will != "" {
		hello.Will = &packet.Will{Message: packet.Message{Topic: will, Payload: []byte("offline"), Retain: true}}
	}
	h.write(c, hello.Append(nil, packet.V311))
	return c
}

func (h *virtualHome) write(c net.Conn, b []byte) {
	if _, err := c.Write(b); err != nil {
		h.t.Fatal(err)
	}
}

func (h *virtualHome) publish(c net.Conn, topic, payload string, retain bool) {
	m := &packet.Message{Topic: topic, Payload: []byte(payload)}
	h.write(c, packet.AppendMessage(nil, m, packet.V311, packet.PublishOpts{Retain: retain}))
}

func (h *virtualHome) add(id string, limit int, habit func(minute int) bool) *virtualDevice {
	_, name, _ := strings.Cut(id, ":")
	check := probe.Check{Name: id, Kind: "online", Target: "tcp://localhost", Silent: time.Duration(limit) * time.Minute}
	sight := func(ctx context.Context) (watch.Sighting, error) { return h.api.sight(ctx, h.server, id, check.Silent) }
	p, err := probe.Compile(check, probe.Options{Stateful: &watch.Watcher{Options: watch.Options{OneDevice: name, Sight: sight}}})
	if err != nil {
		h.t.Fatal(err)
	}
	d := &virtualDevice{id: id, limit: limit, habit: habit, watch: p}
	h.devices = append(h.devices, d)
	return d
}

// addConnected adds a device that stays connected, and publishes every so many minutes, or never for 0.
func (h *virtualHome) addConnected(name, will, topic string, every int) (*virtualDevice, net.Conn) {
	c := h.connect(name, will)
	return h.add("client:"+name, 5, func(minute int) bool {
		h.write(c, []byte{byte(packet.PINGREQ) << 4, 0})
		if every > 0 && minute%every == 0 {
			h.publish(c, topic, "1", false)
		}
		return true
	}), c
}

// addSleeper adds a device that connects for a moment every ten minutes.
func (h *virtualHome) addSleeper(name, topic string, disconnects bool) *virtualDevice {
	return h.add("client:"+name, 15, func(minute int) bool {
		if minute%10 != 0 {
			return false
		}
		c := h.connect(name, "")
		h.publish(c, topic, "21.5", false)
		if disconnects {
			h.write(c, new(packet.Disconnect).Append(nil, packet.V311))
		}
		return true
	})
}

// live lets minutes pass, and runs each watch once in each.
func (h *virtualHome) live(minutes int) {
	for end := h.minute + minutes; h.minute < end; h.minute++ {
		for _, d := range h.devices {
			if !d.dead && d.habit(h.minute) {
				d.active = h.minute
			}
		}
		time.Sleep(time.Minute)
		for _, d := range h.devices {
			if r := d.watch.Run(h.t.Context(), probe.Occasion{}); r.Class != probe.OK && d.reported == 0 {
				d.reported = h.minute + 1
				d.message = r.Message
			}
		}
	}
}

func TestWatchesThroughADay(t *testing.T) {
	need.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startHome(t)
		for i := range 6 {
			name := fmt.Sprint("plug", i)
			h.addConnected(name, "tele/"+name+"/LWT", "tele/"+name+"/STATE", 5)
			name = fmt.Sprint("shelly", i)
			h.addConnected(name, "shellies/"+name+"/online", "shellies/"+name+"/relay/0", 1)
			name = fmt.Sprint("esphome", i)
			h.addConnected(name, name+"/status", name+"/sensor/temperature/state", 1)
			name = fmt.Sprint("sleeper", i)
			h.addSleeper(name, name+"/sensor/temperature/state", i%2 == 0)
		}
		h.addConnected("assistant", "homeassistant/status", "", 0)
		lamp, _ := h.addConnected("lamp", "", "", 0)
		sleeper := h.addSleeper("thermometer", "shellies/thermometer/sensor/temperature", true)
		_, house := h.addConnected("house", "zigbee2mqtt/bridge/state", "", 0)
		secondGateway, garage := h.addConnected("garage", "garage/bridge/state", "", 0)
		h.publish(house, "zigbee2mqtt/bridge/devices", `[{"friendly_name": "bulb"}, {"friendly_name": "door"}]`, true)
		h.publish(house, "zigbee2mqtt/bulb/availability", `{"state":"online"}`, true)
		h.publish(garage, "garage/bridge/devices", `[{"friendly_name": "gate"}]`, true)
		h.publish(garage, "garage/gate/availability", `{"state":"online"}`, true)
		idle := func(int) bool { return true }
		bulb := h.add("zigbee:bulb", 15, idle)
		gate := h.add("zigbee:garage/gate", 3, idle)
		door := h.add("zigbee:door", 60, func(minute int) bool {
			if minute%50 == 0 {
				h.publish(house, "zigbee2mqtt/door", `{"contact": true}`, false)
			}
			return minute%50 == 0
		})
		h.live(24 * 60)

		faults := map[*virtualDevice]string{
			lamp: "within the keep-alive interval", secondGateway: "within the keep-alive interval", sleeper: ": disconnected",
			bulb: "its gateway says that it is offline", gate: "its gateway is offline", door: "has been silent",
		}
		for d := range faults {
			d.dead = true
		}
		h.publish(house, "zigbee2mqtt/bulb/availability", `{"state":"offline"}`, true)
		h.live(70)
		for _, d := range h.devices {
			gone := d.reported - d.active
			const notice = 2 // the keep alive, and the interval of the watch
			switch {
			case !d.dead && d.reported != 0:
				t.Errorf("%s is healthy, but was reported in minute %d: %s", d.id, d.reported, d.message)
			case d.dead && (gone < d.limit || gone > d.limit+notice || !strings.Contains(d.message, faults[d])):
				t.Errorf("%s has a limit of %d minutes, and was reported after %d: %s", d.id, d.limit, gone, d.message)
			}
		}
	})
}

func TestAnOfflineDeviceDoesNotShowOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startHome(t)
		c := h.connect("plug", "")
		h.publish(c, "tele/plug/LWT", "Online", true)
		for _, want := range []string{"Online", "Online (outdated)"} {
			time.Sleep(70 * time.Second)
			got, err := h.api.timeline(t.Context(), h.server, &timelineIn{deviceIn: deviceIn{"plug"}, Period: day})
			if err != nil || len(got.Values) != 1 || got.Values[0].SpelledOut().Value != want {
				t.Errorf("got %+v and %v, want %s", got.Values, err, want)
			}
			_ = c.Close()
		}
	})
}
