package serve

import (
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// home is a site with 32 devices, all of which are watched. TestWatchesThroughADay of package devices has their timing.
type home struct {
	*watchedSite
	clients map[string]*client.Client
	probes  []string
}

// TestHome checks that each fault raises one alert, and that all views give the same cause.
func TestHome(t *testing.T) {
	need.Long(t)
	onBothSites(t, func(t *testing.T, size int) {
		s := &watchedSite{site: newSite(t, size), file: filepath.Join(t.TempDir(), "monitor.yaml")}
		s.hook = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprintln(&s.posted, string(body))
		}))
		defer s.hook.Close()
		defer s.stop()
		for i, n := range s.nodes {
			n.flags = append(n.flags, config.Flag{Name: "identity-enabled", Value: "true"},
				config.Flag{Name: "authentication-slow-down", Value: "0"},
				config.Flag{Name: "monitor-config", Value: fmt.Sprint(s.file, i)})
		}
		s.configure("filed")
		s.passwd(password("filed"))
		s.start()
		s.at(0).shows("receivers", nil, `"filed"`)
		h := &home{watchedSite: s, clients: map[string]*client.Client{}}
		h.moveIn()
		for _, name := range h.probes {
			answers(s.site, "run-probe", values{"probe": name}, "ok", func(r monitor.RunInfo) string { return r.Class })
		}
		s.lists(values{"show": "attention"}, "")
		causes := h.injectFaults()
		for name, cause := range causes {
			h.agreesOn(name, cause)
		}
		var want []string
		for _, name := range slices.Sorted(maps.Keys(causes)) {
			want = append(want, "device "+name)
		}
		answers(s.site, "alerts", nil, fmt.Sprint(want), func(page api.Page[struct{ Probe string }]) string {
			var got []string
			for _, alert := range page.Items {
				got = append(got, alert.Probe)
			}
			return fmt.Sprint(slices.Sorted(slices.Values(got)))
		})
		h.twoDevicesDisplaceEachOther()
		h.deviceLosesItsLogin()
	})
}

// add stores a user, connects it and watches it. In its topics, NAME stands for the name.
func (h *home) add(name, kind, will, topic, limit string) *client.Client {
	h.ctl("user-add", values{"user": name, "password": "secret", "kind": kind, "plain": true})
	o := client.Options{ClientID: name}
	if will != "" {
		o.Will = &packet.Will{Message: packet.Message{Topic: strings.ReplaceAll(will, "NAME", name), Payload: []byte("offline")}}
	}
	c := h.dial(len(h.clients), name, o)
	if topic != "" {
		h.send(c, strings.ReplaceAll(topic, "NAME", name), "1", false)
	}
	h.clients[name] = c
	h.ctl("watch-device", values{"user": name, "interval": "1s", "silent": limit})
	h.probes = append(h.probes, "device "+name)
	return c
}

func (h *home) moveIn() {
	for i := range 5 {
		h.add(fmt.Sprint("plug", i), "tasmota", "tele/NAME/LWT", "tele/NAME/STATE", "1s")
		h.add(fmt.Sprint("relay", i), "shelly", "shellies/NAME/online", "shellies/NAME/relay/0", "1s")
		h.add(fmt.Sprint("lamp", i), "esphome", "NAME/status", "", "1s")
		h.leave(h.add(fmt.Sprint("sleeper", i), "esphome", "", "NAME/sensor/temperature/state", "1h"))
	}
	h.add("assistant", "home-assistant", "homeassistant/status", "homeassistant/status", "1s")
	h.add("camera", "app", "", "frigate/events", "1s")
	h.addNetwork(h.add("house", "zigbee2mqtt", "zigbee2mqtt/bridge/state", "", "1s"), "zigbee2mqtt/", "")
	h.addNetwork(h.add("garage", "app", "garage/bridge/state", "", "1s"), "garage/", "garage/")
}

// addNetwork adds four devices behind a gateway, and watches them as the page does.
func (h *home) addNetwork(gateway *client.Client, base, prefix string) {
	const list = `[{"friendly_name": "bulb"}, {"friendly_name": "door"}, {"friendly_name": "leak"}, {"friendly_name": "valve"}]`
	h.send(gateway, base+"bridge/devices", list, true)
	for _, name := range []string{"bulb", "door", "leak", "valve"} {
		h.send(gateway, base+name+"/availability", `{"state":"online"}`, true)
		var watch *devices.DeviceWatch
		answers(h.site, "device", values{"device": "zigbee:" + prefix + name}, "online", func(d devices.DeviceDetail) string {
			watch = d.Watch
			return d.State
		})
		h.ctl("add-probe", values{
			"name": watch.Name, "kind": watch.Kind, "subscribe": watch.Subscribe, "device": watch.Device, "silent": "1s", "interval": "1s",
		})
		h.probes = append(h.probes, watch.Name)
	}
}

// injectFaults returns a part of the cause of each device that has to raise an alert.
func (h *home) injectFaults() map[string]string {
	h.clients["plug0"].Close()
	h.clients["garage"].Close()
	h.send(h.clients["house"], "zigbee2mqtt/leak/availability", `{"state":"offline"}`, true)
	forbidden := &packet.Will{Message: packet.Message{Topic: "elsewhere"}}
	for name, hello := range map[string]packet.Connect{
		"plug1":  {ClientID: "plug1", Password: []byte("outdated")},
		"relay1": {ClientID: "relay0", Password: []byte("secret")},
		"lamp1":  {ClientID: "lamp1", Password: []byte("secret"), Will: forbidden},
	} {
		h.leave(h.clients[name])
		for range 3 {
			h.attempt(0, "127.0.0.1", name, hello)
		}
	}
	return map[string]string{
		"plug0": "is offline: ", "garage": "is offline: ", "zigbee:leak": "gateway says that it is offline",
		"plug1": "user name or password", "relay1": "ID in use by user", "lamp1": "will topic not allowed",
	}
}

// attempt sends a CONNECT from a host, and waits for the answer.
func (h *home) attempt(node int, host, user string, hello packet.Connect) {
	h.t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(host)}}
	_, address, _ := strings.Cut(h.nodes[node%len(h.nodes)].url, "://")
	c, err := dialer.DialContext(h.ctx, "tcp", address)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { c.Close() })
	hello.Version = packet.V311
	hello.CleanStart = true
	hello.Username = user
	hello.HasUsername = user != ""
	hello.HasPassword = user != ""
	if _, err := c.Write(hello.Append(nil, hello.Version)); err != nil {
		h.t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, c, 4); err != nil {
		h.t.Fatal(err)
	}
}

// partOf returns want if the text contains it, and otherwise the text.
func partOf(text, want string) string {
	if strings.Contains(text, want) {
		return want
	}
	return text
}

// agreesOn checks the cause on the page of a device, on Now, in its alert, and for a refusal in `trouble` and `why`.
func (h *home) agreesOn(name, cause string) {
	var device devices.DeviceDetail
	answers(h.site, "device", values{"device": name}, "alert "+cause, func(d devices.DeviceDetail) string {
		device = d
		return d.Attention + " " + partOf(fmt.Sprint(d.Problem), cause)
	})
	answers(h.site, "device-list", nil, cause, func(l devices.DeviceList) string {
		for _, card := range l.Causes {
			if card.First.ID == device.ID {
				return partOf(card.First.Problem.Text, cause)
			}
		}
		return "no card"
	})
	ofAlert := strings.Replace(cause, "is offline: ", name+" has been offline", 1)
	answers(h.site, "run-probe", values{"probe": "device " + name}, ofAlert, func(r monitor.RunInfo) string {
		return partOf(r.Message, ofAlert)
	})
	h.posted.await(h.t, "("+regexp.QuoteMeta(device.Name)+" has been (?:offline|silent))")
	if device.State == "refused" {
		h.at(0).shows("trouble", nil, cause)
		h.whySays(name, cause)
	}
}

func (h *home) whySays(name, cause string) {
	answers(h.site, "why", values{"client": name}, cause, func(d diagnose.Delivery) string { return partOf(d.Reasons[0].Text, cause) })
}

func (h *home) twoDevicesDisplaceEachOther() {
	if runtime.GOOS != "linux" {
		return // loopback has only one address
	}
	for i := range 30 {
		h.attempt(i%2, fmt.Sprint("127.0.0.", 2+i%2), "plug2", packet.Connect{ClientID: "plug2", Password: []byte("secret")})
	}
	const cause = "from 127.0.0.2 and 127.0.0.3 use the same client ID and have replaced each other 30 times"
	answers(h.site, "device", values{"device": "plug2"}, cause, func(d devices.DeviceDetail) string {
		return partOf(fmt.Sprint(d.Problem), cause)
	})
	h.whySays("plug2", cause)
}

func (h *home) deviceLosesItsLogin() {
	h.leave(h.clients["plug3"])
	const cause = "is offline, and a client at its last address cannot connect"
	answers(h.site, "device", values{"device": "plug3"}, cause, func(d devices.DeviceDetail) string {
		h.attempt(0, "127.0.0.1", "", packet.Connect{ClientID: "factory-default"})
		return partOf(fmt.Sprint(d.Problem), cause)
	})
	h.whySays("plug3", cause)
}
