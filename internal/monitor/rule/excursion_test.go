package rule

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// excursion is the result of a run after the readings 09:00=-4 and 09:15=-19.
const excursion = "= f: t has been -4, above -15, from 2026-03-01 09:00 to 09:15 UTC\n"

// uploaded returns the lines of a script that send the readings.
func uploaded(all string) string { return strings.Join(readings(all), "\n") + "\n" }

func TestClockThatIsAheadDoesNotShortenFor(t *testing.T) {
	c := timedRule()
	b, _ := newFleetBench(t, c)
	b.play(c, uploaded("12:08=-4")+"5m\n"+uploaded("12:13=-4")+"=\n5m\n= f: t is -4, above -15")
}

func TestRepeatedExcursionsAreReportedOnce(t *testing.T) {
	c := timedRule()
	first := uploaded("09:00=-4 09:15=-19 10:00=-19")
	both := first + uploaded("10:30=-4 10:45=-19 11:00=-19")
	b, _ := newFleetBench(t, c)
	b.play(c, first+"5s\n"+excursion+"1h\n=\n=")
	b.play(c, both+"5s\n= f: t has been -4, above -15, from 2026-03-01 10:30 to 10:45 UTC\n1h\n=\n=")
	b.play(c, both+"5s\n=")
}

func TestChangedRuleKeepsWaitingReadings(t *testing.T) {
	c := timedRule()
	b, _ := newFleetBench(t, c)
	b.play(c, uploaded("09:00=-4 09:15=-19"))
	before := b.Rule
	b.load(c)
	b.TakeDevices(before)
	b.play(c, excursion)
}

func TestRuleWithTimeStartsFromCurrentValues(t *testing.T) {
	const warm = "= f: t is -4, above -15\n"
	for name, x := range map[string]struct{ before, after string }{
		"for counts from now":            {"", "=\n10m\n" + warm},
		"a clock that is behind ends it": {"", "10m\n" + warm + uploaded("11:10=-19") + "5s\n= f: t has been -4, above -15\n1h\n="},
		"it beats a retained copy":       {"retained " + uploaded("11:00=-19"), "10m\n" + warm},
		"buffered readings beat it":      {uploaded("09:15=-19 09:00=-4"), "5s\n" + excursion},
	} {
		t.Run(name, func(t *testing.T) {
			c := timedRule()
			b, _ := newFleetBench(t, c)
			b.Values = func(func(*reading.Reading) bool) ([]Known, bool) {
				v := reading.Reading{Quantity: reading.Quantity{Filter: "c/f", Field: "t"}, Topic: "c/f", Text: "-4"}
				return []Known{{Reading: v, At: b.now}}, true
			}
			b.beginPast(&raw.Conn{Version: packet.V311})
			if x.before != "" {
				b.play(c, x.before)
			}
			b.start().catchUp(b.now)
			b.play(c, x.after)
		})
	}
}

func TestABacklogIsJudgedByItsOwnTimes(t *testing.T) {
	c := timedRule()
	c.Time = ""
	for backlog, want := range map[string]string{
		`60m c/f {"t":-4}` + "\n" + `45m c/f {"t":-19}`: "= f: t has been -4, above -15, from 2026-03-01 11:00 to 11:15 UTC",
		`60m c/f {"t":-4}` + "\n" + `55m c/f {"t":-19}`: "=",
	} {
		b, _ := newFleetBench(t, c)
		b.play(c, backlog+"\n5s\n"+want+"\n"+`c/f {"t":-19}`+"\n1h\n=")
	}
}

func TestEarlyMessagesAreJudged(t *testing.T) {
	c := probe.Check{Subscribe: "z/+", Field: []string{"smoke"}, Is: "true"}
	b, _ := newFleetBench(t, c)
	b.Early = func(string) []*packet.Message {
		return []*packet.Message{
			{Topic: "z/hall", Payload: []byte(`{"smoke":true}`), Retain: true},
			{Topic: "z/hall", Payload: []byte(`{"smoke":false}`), Retain: true},
			{Topic: "other/attic", Payload: []byte(`{"smoke":true}`)},
		}
	}
	b.beginPast(&raw.Conn{Version: packet.V5})
	(&run{Rule: b.Rule, subscribe: c.Subscribe}).hearEarly()
	b.play(c, "= hall: smoke has been true")
}
