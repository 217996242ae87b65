package rule

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// ruleBench drives a rule without a connection, and keeps its file as the monitor does.
type ruleBench struct {
	testing.TB
	*Rule
	now        time.Time
	file       bytes.Buffer
	users      Users
	isDiscreet bool
}

func newRuleBench(t testing.TB, c probe.Check) *ruleBench {
	b := &ruleBench{TB: t, now: time.Now()}
	b.load(c)
	return b
}

// load starts the rule anew from its file.
func (b *ruleBench) load(c probe.Check) {
	b.Rule = compile(b, c, probe.Options{Discreet: b.isDiscreet}, Options{Users: b.users})
	if b.file.Len() > 0 {
		if err := b.ReadDevices(bytes.NewReader(b.file.Bytes())); err != nil {
			b.Fatal(err)
		}
	}
	b.Begin(b.now, tableFilter, nil)
	b.start().adopt(b.now)
}

func (b *ruleBench) start() *run {
	return &run{b.Rule, &probe.Result{Values: map[string]float64{}}, b.Subscribe}
}

func (b *ruleBench) hear(m packet.Message) {
	p, err := packet.NewPublish(&m, 0)
	if err != nil {
		b.Fatal(err)
	}
	b.hearValues("", b.now, p)
}

// check runs the rule, and returns its message or its failure.
func (b *ruleBench) check() string {
	r := b.start()
	err := r.checkValues(b.now)
	if b.DevicesChanged() {
		if err := b.AppendDevices(&b.file); err != nil {
			b.Fatal(err)
		}
	}
	if err != nil {
		return err.Error()
	}
	return r.result.Message
}

// play performs the lines of a script. A line is a duration, "= RESULT", "forget DEVICE", "restart", or
// "[retained |replayed ]TOPIC PAYLOAD".
func (b *ruleBench) play(c probe.Check, script string) {
	for line := range strings.Lines(strings.TrimSpace(script)) {
		line = strings.TrimSpace(line)
		word, rest, _ := strings.Cut(line, " ")
		d, notDuration := time.ParseDuration(line)
		switch {
		case notDuration == nil:
			b.now = b.now.Add(d)
		case word == "=":
			if got := b.check(); got != rest {
				b.Fatalf("got %q, want %q", got, rest)
			}
		case word == "restart":
			b.load(c)
		case word == "forget":
			if err := b.Forget(rest); err != nil {
				b.Fatal(err)
			}
		default:
			m := packet.Message{Retain: word == "retained"}
			if word == "replayed" {
				m.User = []packet.UserProperty{{Key: reading.ReplayProperty, Value: "then"}}
			}
			if waited, err := time.ParseDuration(word); err == nil { // behind a bridge
				m.User = []packet.UserProperty{{Key: reading.TimeProperty, Value: fmt.Sprint(b.now.Add(-waited).UnixMilli())}}
			}
			if m.Retain || m.User != nil {
				word, rest, _ = strings.Cut(rest, " ")
			}
			m.Topic = word
			m.Payload = []byte(rest)
			b.hear(m)
		}
	}
}

func TestRules(t *testing.T) {
	leak := probe.Check{Subscribe: "z/#", Field: []string{"water_leak"}, Is: "true"}
	for name, c := range map[string]struct {
		probe.Check
		script string
	}{
		"a short match is reported, however late the run": {leak, `
			z/cellar {"water_leak":true}
			5s
			z/cellar {"water_leak":false}
			1h
			= cellar: water_leak has been true
			=
			restart
			=`},
		"what is no value": {leak, `
			z/valve/set {"water_leak":true}
			replayed z/cellar {"water_leak":true}
			z/cellar {"water_leak":null}
			= no value seen yet
			retained z/cellar {"water_leak":"ON"}
			= cellar: water_leak is ON
			z/cellar {"water_leak":"unavailable"}
			z/cellar {"battery":90}
			replayed z/cellar {"water_leak":false}
			1h
			= cellar: water_leak is ON`},
		"a payload that is not JSON": {probe.Check{Subscribe: "shed", Field: []string{"t"}, Above: new(30.0)}, `
			shed online
			shed booted v1.2, IP 10.0.0.7
			shed error 5
			= no value seen yet
			shed 21.5
			= shed: the rule cannot read t, because the payload is not a JSON object: "21.5"
			shed {'t': 35}
			= shed: the rule cannot read t, because the payload is not a JSON object: "{'t': 35}"
			shed {"t":21}
			=
			restart
			shed error 5
			=`},
		"a state in place of JSON": {probe.Check{Subscribe: "cellar", Field: leak.Field, Is: "true"}, `
			cellar online
			cellar offline
			= no value seen yet
			cellar OFF
			= cellar: the rule cannot read water_leak, because the payload is not a JSON object: "OFF"`},
		"a payload that is not a number": {probe.Check{Subscribe: "shed/t", Above: new(30.0)}, `
			shed/t t=35
			= shed/t: the rule cannot read t, because the payload is not a number: "t=35"
			shed/t 21
			=`},
		"text beside JSON that lacks the field so far": {probe.Check{Subscribe: "cellar", Field: leak.Field, Is: "true"}, `
			cellar version 2
			cellar {"battery":90}
			cellar error 5
			= no value seen yet`},
		"text under a wildcard": {leak, `
			z/plug/power 21.5
			= no value seen yet`},
		"bare numbers on one topic of each device": {probe.Check{Subscribe: "freezers/+", Field: []string{"t"}, Above: new(-15.0)}, `
			freezers/a 21.5
			= a: the rule cannot read t, because the payload is not a JSON object: "21.5"
			freezers/b {"t":-20}
			=`},
		"bare numbers under a wide filter": {probe.Check{Subscribe: "s/#", Field: []string{"temp"}, Above: new(-15.0)}, `
			s/plug/power 40
			= no value seen yet
			s/freezer/temp 21.5
			= freezer/temp: the rule cannot read temp, because the payload is not a JSON object: "21.5"`},
		"other topics of a Tasmota": {probe.Check{Subscribe: "+/plug/+", Field: []string{"ENERGY.Power"}, Above: new(0.0)}, `
			stat/plug/POWER 1
			= no value seen yet`},
		"JSON for a rule without a field": {probe.Check{Subscribe: "shed/t", Above: new(30.0)}, `
			shed/t {"t":35}
			= shed/t: the rule cannot read t, because the payload is not a number: "{\"t\":35}"`},
		"a door": {probe.Check{Subscribe: "zigbee2mqtt/#", Field: []string{"contact"}, Is: "false"}, `
			zigbee2mqtt/door {"contact":false}
			= door: contact is false (open)`},
		"forget": {leak, `
			z/cellar {"water_leak":true}
			= cellar: water_leak is true
			forget cellar
			z/cellar {"water_leak":true}
			=
			restart
			retained z/cellar {"water_leak":true}
			=
			z/cellar {"water_leak":false}
			z/cellar {"water_leak":true}
			= cellar: water_leak is true`},
		"a rename under a wildcard": {leak, `
			z/cellar {"water_leak":true}
			= cellar: water_leak is true
			z/cellar
			z/basement {"water_leak":true}
			= basement: water_leak is true`},
		"a rename before the first report": {leak, `
			z/0x12 {"water_leak":true}
			z/0x12
			= 0x12: water_leak is true
			=`},
		"a rename under one topic": {probe.Check{Subscribe: "z/cellar", Field: leak.Field, Is: "true"}, `
			z/cellar
			= the topic z/cellar was cleared, and no value has come since
			restart
			= the topic z/cellar was cleared, and no value has come since
			z/cellar {"water_leak":false}
			=`},
		"for, with a Tasmota": {probe.Check{Subscribe: "+/plug/+", Field: []string{"ENERGY.Power"}, Above: new(0.0), For: time.Hour}, `
			tele/plug/SENSOR {"ENERGY":{"Power":1840}}
			59m
			=
			stat/plug/STATUS8 {"StatusSNS":{"ENERGY":{"Power":0}}}
			=
			restart
			2h
			=
			tele/plug/SENSOR {"ENERGY":{"Power":1840}}
			1h
			= plug: Power is 1840 W, above 0
			tele/plug/SENSOR {"ENERGY":{"Power":0}}
			59m
			= plug: Power has been 1840 W, above 0
			1m
			=`},
		"two sensors stay two": {probe.Check{Subscribe: "hub/+", Is: "open"}, `
			hub/front OPEN
			hub/back closed
			1h
			= front: front is OPEN`},
		"a range": {probe.Check{Subscribe: "fridge/t", Below: new(2.0), Above: new(8.0)}, `
			fridge/t 8
			fridge/t 2
			=
			fridge/t 1.5
			= fridge/t: t is 1.5, below 2`},
		"not updated": {probe.Check{Subscribe: "tele/+/SENSOR", Field: []string{"t"}, Silent: 15 * time.Minute}, `
			= no value seen yet
			16m
			= tele/+/SENSOR: no t has come for 15 min
			tele/freezer/SENSOR {"t":-18}
			=
			10m
			tele/freezer/SENSOR {"t":null}
			retained tele/freezer/SENSOR {"t":-18}
			6m
			= freezer: no t has come for 15 min
			tele/freezer/SENSOR {"t":-18}
			=`},
		"alarms": {probe.Check{Subscribe: "z/#", Field: []string{AnyField}, Is: IsAlarm}, `
			z/siren {"alarm":true}
			= no value seen yet
			z/meter {"gas":1}
			z/hall {"smoke":true,"carbon_monoxide":false}
			= hall: smoke is true`},
		"batteries": {probe.Check{Subscribe: "#", Field: []string{AnyField}, Is: IsLowBattery}, `
			shelly/status/devicepower:0 {"battery":{"percent":0},"external":{"present":true}}
			door {"battery":21,"battery_low":false}
			=
			door {"battery":20}
			= door: battery is 20 %, which is low
			door {"battery":24}
			1h
			= door: battery is 20 %, which is low
			door {"battery":100}
			1m
			=`},
	} {
		t.Run(name, func(t *testing.T) { newRuleBench(t, c.Check).play(c.Check, c.script) })
	}
}

func TestChangedRuleKeepsWhatStillMatches(t *testing.T) {
	c := probe.Check{Subscribe: "t/+", Above: new(0.0)}
	b := newRuleBench(t, c)
	b.play(c, "t/a 5\nt/b 20\n= 2 devices: a: a is 5, above 0; b: b is 20, above 0")
	c.Above = new(10.0)
	b.play(c, "restart\n= b: b is 20, above 10")
	c.Subscribe = "u/+"
	b.play(c, "restart\n= no value seen yet")
}

func TestRuleOnAnotherServerShowsNoPayload(t *testing.T) {
	c := probe.Check{Subscribe: "t/+", Field: []string{"t"}, Above: new(0.0)}
	b := newRuleBench(t, c)
	b.isDiscreet = true
	b.load(c)
	b.play(c, `t/a {"t":4.711}`+"\n= a: t is above 0")
	if strings.Contains(b.file.String(), "4.711") {
		t.Errorf("the file has the value: %s", &b.file)
	}
}

func TestRuleOnAnotherServerQuotesNoText(t *testing.T) {
	c := probe.Check{Subscribe: "a", Field: []string{"t"}, Above: new(0.0)}
	b := newRuleBench(t, c)
	b.isDiscreet = true
	b.load(c)
	b.play(c, "a t=4.711\n= a: the rule cannot read t, because the payload is not a JSON object")
}

func TestHealthyDevicesAreNotWritten(t *testing.T) {
	for _, c := range []probe.Check{{Subscribe: "t/+", Above: new(9.0)}, {Subscribe: "t/+", Silent: 15 * time.Minute}} {
		b := newRuleBench(t, c)
		b.play(c, "t/a 1\n=")
		size := b.file.Len()
		b.play(c, strings.Repeat("4m\n=\n1m\nt/a 2\n=\n", 20))
		if b.file.Len() != size || b.NeedsRewrite() {
			t.Errorf("%s: the file has grown from %d to %d bytes", Condition(b.probe.Check), size, b.file.Len())
		}
	}
}

func TestOneMessageCannotFillARule(t *testing.T) {
	b := newRuleBench(t, probe.Check{Subscribe: "z/#", Field: []string{AnyField}, Is: IsLowBattery})
	const low = `{"battery":{"percent":1}}`
	b.hear(packet.Message{Topic: "z/many", Payload: []byte("[" + strings.Repeat(low+",", 2*maxCovered) + low + "]")})
	b.hear(packet.Message{Topic: "z/" + strings.Repeat("x", longestTopic), Payload: []byte(low)})
	if len(b.All) != maxCovered || b.unread != 2 {
		t.Errorf("got %d entries and %d unread messages, want %d and 2", len(b.All), b.unread, maxCovered)
	}
}
