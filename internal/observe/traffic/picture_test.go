package traffic

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
)

func TestPattern(t *testing.T) {
	for name, want := range map[string]string{
		"":                                     "",
		"boiler":                               "boiler",
		"cp-004711":                            "cp-*",
		"cp-12-3":                              "cp-*",
		"sensor12":                             "sensor*",
		"bed2":                                 "bed*",
		"front-door":                           "front-door",
		"shelly-3f2a":                          "shelly-*",
		"shellyplug-s-7C87CE":                  "shellyplug-s-*",
		"tasmota_DEADBEEF_1":                   "tasmota_*",
		"0193e7a2-6f0c-7b3e-9d2a-3b1c5f7e9a1d": "*",
		"auto-7QX2M9KDP4":                      "auto-*",
		"10.0.0.1:1883":                        "*",
		"a1/b2":                                "a*/b*",
		"größe-1":                              "größe-*",
	} {
		if got := Pattern(name); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

// names returns the rows of a column in a line.
func names(p *Picture, c Column) string {
	var all []string
	for _, r := range p.Rows[c] {
		all = append(all, fmt.Sprintf("%s(%d)", r.Name, r.Members))
	}
	return strings.Join(all, " ")
}

// TestHome: a few clients each have a row, and topics are grouped by their siblings.
func TestHome(t *testing.T) {
	c := New(start, MaxBytes)
	now := start.Add(time.Second)
	add := func(client, topic string, n int) {
		c.Add(now, &Event{Weight: n, Client: client, Topic: topic})
		c.Add(now, &Event{Kind: Sent, Weight: n, Client: "recorder", Topic: topic})
	}
	for i, room := range []string{"bathroom", "boiler", "garden", "kitchen", "living-room", "hall"} {
		add(room, "sensors/"+room+"/state", 10+i)
	}
	add("solar", "energy/solar", 100)
	add("meter", "energy/grid", 90)
	add("meter", "energy/house", 80)
	for i := range 88 {
		add("home-assistant", fmt.Sprintf("homeassistant/%s/x%c/config", []string{"sensor", "light"}[i%2], 'a'+i%20), 1)
	}
	add("front", "doors/front", 2)
	add("phone-1", "lights/hall/set", 1)
	p := c.Picture(now, Topics, nil, nil)
	if got, want := names(&p, Topics), "energy/grid(1) energy/house(1) energy/solar(1) sensors/+/state(6) "+
		"homeassistant/light/+/config(10) homeassistant/sensor/+/config(10) doors/front(1) lights/hall/set(1)"; got != want {
		t.Errorf("topics: %s\nwant %s", got, want)
	}
	if got := names(&p, Publishers); !strings.HasPrefix(got, "meter(1) home-assistant(1) solar(1)") || len(p.Rows[Publishers]) != 11 {
		t.Errorf("got the publishers %s, want 11 that begin with meter, home-assistant and solar", got)
	}
	row := "sensors/+/state"
	p = c.Picture(now, Topics, &row, nil)
	if got, want := names(&p, Topics), "sensors/bathroom/state(1) sensors/boiler/state(1) sensors/garden/state(1) "+
		"sensors/hall/state(1) sensors/kitchen/state(1) sensors/living-room/state(1)"; got != want {
		t.Errorf("opened: %s\nwant %s", got, want)
	}
	inner := "energy/+" // no row has this name, as when a row inside another one is opened
	if p := c.Picture(now, Topics, &inner, nil); names(&p, Topics) != "energy/grid(1) energy/house(1) energy/solar(1)" {
		t.Errorf("opened inside: %s", names(&p, Topics))
	}
	if len(p.Rows[Publishers]) != 6 || len(p.Rows[Subscribers]) != 1 {
		t.Errorf("the opened row has %+v, want 6 publishers and 1 subscriber", p)
	}
}

// TestFleet: a hundred thousand clients have one row, and one that loses messages has its own.
func TestFleet(t *testing.T) {
	need.Long(t)
	c := New(start, MaxBytes)
	now := start.Add(30 * time.Second)
	n := max(2*maxNodes, need.Sample(50_000))
	for i := range n {
		client := fmt.Sprintf("cp-%05d", i)
		c.Add(now, &Event{Weight: 1, Client: client, Topic: fmt.Sprintf("chargers/%05d/1/state", i)})
		c.Add(now, &Event{Kind: Sent, Weight: 1, Client: fmt.Sprintf("recorder-%d", i%3), Topic: fmt.Sprintf("chargers/%05d/1/state", i)})
	}
	for i := range 40 {
		name := "operator-" + strings.Repeat(string(rune('g'+i%20)), 1+i/20)
		c.Add(now, &Event{Weight: 50, Client: name, Topic: "notes/" + name})
	}
	c.Add(now, &Event{Kind: Lost, Weight: 3, Client: "billing", Topic: "chargers/00001/1/state"})
	p := c.Picture(now, Publishers, nil, nil)
	fleet := p.Rows[Publishers][0]
	if fleet.Name != "cp-*" || !fleet.About || fleet.Members < n*84/100 || fleet.Members > n*116/100 ||
		fleet.Out.Messages != float64(n)/30 {
		t.Errorf("got the row %+v, want cp-* with about %d members and the rate %v", fleet, n, float64(n)/30)
	}
	if got := p.Rows[Subscribers][0]; got.Name != "billing" || got.In.Lost != 0.1 {
		t.Errorf("the first subscriber is %+v", got)
	}
	if last := p.Rows[Publishers][MaxRows-1]; last.Name != "" || last.Members != 40-MaxRows+2 {
		t.Errorf("the last row is %+v, want no name and %d members", last, 40-MaxRows+2)
	}
	if got := p.Rows[Topics][0].Name; got != "chargers/+/+/state" {
		t.Errorf("got the topics %s, want chargers/+/+/state first", names(&p, Topics))
	}
	if p.Subscriber("billing") != 0 || p.Subscriber("nobody") != -1 {
		t.Error("the row of a subscriber is wrong")
	}
	p = c.Picture(now, Publishers, &fleet.Name, nil)
	if rows := p.Rows[Publishers]; len(rows) != MaxRows || !strings.HasPrefix(rows[0].Name, "cp-") ||
		rows[0].Members != 1 || rows[MaxRows-1].Name != "" {
		t.Errorf("the opened row has %s, want %d rows: single chargers, and then the remainder", names(&p, Publishers), MaxRows)
	}
	received := 0.0
	for _, r := range p.Rows[Subscribers] {
		received += r.In.Messages
	}
	if len(p.Rows[Subscribers]) != 2 || math.Abs(received-float64(n)/30) > 1 {
		t.Errorf("opened: %s get %v/s, want %v", names(&p, Subscribers), received, float64(n)/30)
	}
}
