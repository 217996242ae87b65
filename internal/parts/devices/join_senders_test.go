package devices

import (
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

func TestAHeardDeviceIsItsSender(t *testing.T) {
	cases := map[string]struct { // by the name that the probe has
		sender
		want bool
	}{
		"garden":         {sender{client: "Garden-thermometer"}, true},
		"tasmota_A1B2C3": {sender{client: "DVES_A1B2C3", will: "tele/tasmota_A1B2C3/LWT"}, true},
		"pump":           {sender{client: "home-assistant", will: "homeassistant/status"}, false},
		"1":              {sender{client: "gateway-1"}, false},
		"2":              {sender{client: "gateway-1"}, false},
		"3":              {sender{client: "mqttjs_3fa"}, false},
		"unheard":        {sender{}, false},
	}
	r := &roster{others: map[string]int32{}}
	topics := map[heardName]string{}
	senders := map[string]*sender{}
	for name, c := range cases {
		r.add(entry{Client: snapshot.Client{ID: c.client}, name: c.client, source: fromClient})
		topics[heardName{"all", name}] = "home/" + name
		senders["home/"+name] = &c.sender
	}
	r.joinSenders(topics, senders)
	by := &watcher{local: true}
	by.Probe = "all"
	for name, c := range cases {
		if e := r.watched(by, name); (e.source == fromClient) != c.want || (c.want && e.ID != c.client) {
			t.Errorf("%s is listed as %s, want it to be the client %q: %v", name, e.id(), c.client, c.want)
		}
	}
	r.keepHeardNames()
	if e := r.find("heard:garden", false); e == nil || e.ID != "Garden-thermometer" {
		t.Errorf("heard:garden leads to %+v, want the thermometer", e)
	}
}

func TestAWatchAddsNoDevice(t *testing.T) {
	r := &roster{others: map[string]int32{}}
	for _, id := range []string{"zigbee:removed", "user:removed"} {
		if e := r.watched(&watcher{local: true, device: id}, "removed"); e != nil {
			t.Errorf("the watch of %s has added %s", id, e.id())
		}
	}
}
