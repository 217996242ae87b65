package rule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// testUsers holds the attributes of users by name. The attribute role is the user's role.
type testUsers struct {
	all     map[string]testUser
	senders map[string]string // by topic
}

type testUser map[string]string

func (u testUser) HasRole(name string) bool     { return u["role"] == name }
func (u testUser) Attribute(name string) string { return u[name] }

func (x *testUsers) User(name string) User {
	if u := x.all[name]; u != nil {
		return u
	}
	return nil
}

func (x *testUsers) SenderAt(topic string) (string, bool) {
	name, isKnown := x.senders[topic]
	return name, isKnown
}

func (x *testUsers) CatchUp() {}

func (x *testUsers) IsLeftOver(topic string) bool { return topic == "c/removed" }

// newFleetBench returns a rule whose clock shows 2026-03-01 12:00 UTC.
func newFleetBench(t testing.TB, c probe.Check) (*ruleBench, *testUsers) {
	users := &testUsers{senders: map[string]string{}, all: map[string]testUser{
		"freezer": {"role": "cold", "site": "north", "max": "-15"},
		"chiller": {"role": "cold", "site": "south", "max": "8"},
		"oven":    {"role": "hot", "max": "250"},
	}}
	b := &ruleBench{TB: t, now: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), users: users}
	b.load(c)
	return b, users
}

func TestRuleSelectsDevices(t *testing.T) {
	const values = `
		c/freezer 300
		1s
		c/chiller 301
		1s
		c/oven 302
		`
	for want, c := range map[string]probe.Check{
		"2 devices: chiller: chiller is 301, above 0; freezer: freezer is 300, above 0": {
			Role: []string{"other", "cold"},
		},
		"freezer: freezer is 300, above 0": {
			Role: []string{"cold"}, Attribute: map[string]string{"site": "north"},
		},
		probe.NoValueSeen: {
			Role: []string{"hot"}, Attribute: map[string]string{"site": "north"},
		},
	} {
		c.Subscribe = "c/+"
		c.Above = new(0.0)
		b, _ := newFleetBench(t, c)
		b.play(c, values+"= "+want)
	}
}

func TestRuleIgnoresWhatARemovedUserHasRetained(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Above: new(0.0)}
	b, _ := newFleetBench(t, c)
	b.play(c, `
		retained c/removed 5
		= no value seen yet
		c/removed 6
		= removed: removed is 6, above 0`)
}

func TestLimitsFollowTheUsers(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Field: []string{"t"}, Role: []string{"cold"}, AboveAttribute: "max"}
	b, users := newFleetBench(t, c)
	b.play(c, `
		c/freezer {"t":-4}
		c/chiller {"t":-4}
		c/oven {"t":400}
		= freezer: t is -4, above its max
		restart
		c/chiller {"t":-4}
		c/oven {"t":400}
		= freezer: t is -4, above its max`)
	users.all["freezer"]["max"] = "0"
	users.all["chiller"]["max"] = "-5"
	b.play(c, "= chiller: t is -4, above its max")
	if ended := b.Ended(); len(ended) != 1 || ended[0].Reason != probe.WithinNewLimit {
		t.Errorf("got the ends %v, want one within the new limit", ended)
	}
	users.all["chiller"]["role"] = "hot"
	users.all["oven"]["role"] = "cold"
	b.play(c, "= oven: t is 400, above its max")
	delete(users.all, "oven")
	users.senders["c/oven"] = "oven"
	b.play(c, "=")
}

func TestStandingsRevealUsersOnlyToAdministrators(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Field: []string{"t"}, Role: []string{"cold"}, AboveAttribute: "max"}
	b, _ := newFleetBench(t, c)
	b.play(c, `
		c/chiller {"t":5}
		c/freezer {"t":-4}
		c/oven {"t":400}
		= freezer: t is -4, above its max`)
	for mayReadUsers, want := range map[bool]string{true: "freezer alert -4 -15, chiller ok 5 8", false: "freezer alert -4"} {
		var got []string
		for _, s := range b.Standings(mayReadUsers).All {
			line := s.Device + " " + s.State + " " + s.Value
			if s.Above != nil {
				line += " " + number(*s.Above)
			}
			got = append(got, line)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestDevicesWithoutALimitAreNamed(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Field: []string{"t"}, AboveAttribute: "max"}
	b, users := newFleetBench(t, c)
	delete(users.all["chiller"], "max")
	users.all["oven"]["max"] = "secret"
	users.senders["c/guest"] = ""
	b.play(c, `
		c/chiller {"t":9}
		c/oven {"t":1}
		c/guest {"t":1}
		c/freezer {"t":1}
		= the rule cannot check guest: no stored user has the limit; `+
		`chiller: the attribute max is missing; oven: the attribute max is not a number`)
	if f := b.Finding(probe.MaxListed); f.Sentence() != "freezer: t is 1, above its max" {
		t.Errorf("got %q, want a match of the freezer", f.Sentence())
	}
	users.all["chiller"]["max"] = "8"
	users.all["oven"]["max"] = "250"
	b.play(c, `
		forget guest
		1s
		= 2 devices: chiller: t is 9, above its max; freezer: t is 1, above its max`)
}

func TestValuesWaitForTheirPublisher(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Field: []string{"t"}, Role: []string{"cold"}, AboveAttribute: "max"}
	b, users := newFleetBench(t, c)
	b.play(c, `
		c/17 {"t":1}
		c/17 {"t":-20}
		c/18 {"t":1}`)
	users.senders["c/17"] = "freezer"
	b.play(c, `
		5s
		= the rule cannot check 18: the publisher is unknown`)
	users.senders["c/18"] = "chiller"
	b.play(c, "= 17: t has been 1, above its max")
	delete(users.all["chiller"], "max")
	b.play(c, "= the rule cannot check 18 (user chiller): the attribute max is missing")
}

// readings returns a message for each reading such as "09:00=-4".
func readings(all string) (lines []string) {
	for x := range strings.FieldsSeq(all) {
		clock, value, _ := strings.Cut(x, "=")
		lines = append(lines, fmt.Sprintf(`c/f {"at":"2026-03-01 %s:00","t":%s}`, clock, value))
	}
	return lines
}

func timedRule() probe.Check {
	return probe.Check{
		Subscribe: "c/+", Field: []string{"t"}, Above: new(-15.0), For: 10 * time.Minute, Time: "payload.at", TimeZone: "UTC",
	}
}

func TestBufferedReadings(t *testing.T) {
	c := timedRule()
	const over = "f: t has been -4, above -15, from 2026-03-01 09:00 to 09:15 UTC"
	for _, x := range []struct{ readings, want string }{
		{"08:55=-19 09:00=-4 09:05=-4 09:10=-4 09:15=-19 09:20=-19", over},
		{"09:00=-4 09:05=-19 09:10=-4 09:15=-19", ""},
		{"09:00=-4 09:05=-4", ""},
		{"09:00=-4 09:10=-4", "f: t is -4, above -15"},
		{"12:00=-4 09:00=-4 09:15=-19", "f: t is -4, above -15, as it was from 2026-03-01 09:00 to 09:15 UTC"},
		{"09:00=-4 09:15=-19 11:00=-5 11:30=-19",
			"f: t has been -5, above -15, from 2026-03-01 09:00 to 09:15 UTC and from 2026-03-01 11:00 to 11:30 UTC"},
		{"09:00=-4 09:15=-19 11:00=-5 11:01=-19", over},
	} {
		for _, isReversed := range []bool{false, true} {
			t.Run(fmt.Sprint(x.readings, isReversed), func(t *testing.T) {
				lines := readings(x.readings)
				if isReversed {
					slices.Reverse(lines)
				}
				b, _ := newFleetBench(t, c)
				b.play(c, strings.Join(lines, "\n")+"\n5s\n= "+x.want)
			})
		}
	}
}

func TestCurrentValueBeforeTheBuffer(t *testing.T) {
	for all, want := range map[string]string{
		"12:00=-19 09:00=-4 09:10=-4 09:15=-4": "f: t has been -4, above -15, from 2026-03-01 09:00 to 09:15 UTC",
		"12:00=-19 09:00=-4":                   "",
	} {
		b, _ := newFleetBench(t, timedRule())
		b.play(timedRule(), strings.Join(readings(all), "\n")+"\n5s\n= "+want)
	}
}

func TestFinishedExcursionEndsOnce(t *testing.T) {
	c := timedRule()
	c.TimeZone = "+01:00"
	upload := strings.Join(readings("09:00=-4 09:15=-19 11:00=-19"), "\n")
	const times = "from 2026-03-01 09:00 to 09:15 +01:00"
	b, _ := newFleetBench(t, c)
	b.play(c, upload+"\n5s\n= f: t has been -4, above -15, "+times+"\n10s\n= f: t has been -4, above -15, "+times+"\n1m\n=")
	m := b.Ended()[0]
	if m.Words != "t is -19, but matched "+times || m.Since.Format("15:04") != "08:00" || m.Until.Format("15:04") != "08:15" {
		t.Errorf("got the end %+v, want one from 08:00 to 08:15 UTC", m)
	}
	b.play(c, "=\n"+upload+"\n5s\n=")
}

func TestTimeGoesOnAfterTheLastReading(t *testing.T) {
	c := timedRule()
	b, _ := newFleetBench(t, c)
	b.play(c, strings.Join(readings("09:00=-4 09:06=-4"), "\n")+`
		3m
		=
		restart
		1m
		= f: t is -4, above -15`)
}

func TestUnreadableTimes(t *testing.T) {
	c := probe.Check{Subscribe: "c/+", Field: []string{"t"}, Above: new(0.0), Time: "payload.at"}
	for at, want := range map[string]string{
		`"noon"`:                 `"noon" is neither a time in RFC 3339 nor one since 1970 in s, ms, µs or ns`,
		`86400`:                  "the device's clock is not set",
		`"2026-03-01T13:00:00Z"`: "2026-03-01T13:00:00Z is in the future",
	} {
		b, _ := newFleetBench(t, c)
		b.play(c, `
			c/a {"t":1,"at":`+at+`}
			c/b {"t":2,"at":"2026-03-01T12:00:00Z"}
			= a: the rule cannot read the time: `+want+`
			c/a {"t":1}
			= 2 devices: a: t is 1, above 0; b: t is 2, above 0`)
	}
}

func TestElementsOfAList(t *testing.T) {
	each := probe.Check{Subscribe: "g/+", Field: []string{"item.t"}, Above: new(0.0), Each: "payload.all"}
	timed := each
	timed.Time = "item.at"
	timed.TimeZone = "UTC"
	own := probe.Check{Subscribe: "g/+", Field: []string{"t"}, AboveAttribute: "max", Each: "payload.all", ItemName: "item.tag"}
	for name, c := range map[string]struct {
		probe.Check
		script string
	}{
		"by name, in any order": {each, `
			g/hall {"all":[{"id":"a","t":1},null,{"id":"b","t":-1}]}
			g/hall {"all":[{"id":"b","t":-1},{"id":"a","t":2}]}
			g/hall online
			= hall/a: t is 2, above 0
			restart
			= hall/a: t is 2, above 0
			g/hall {"all":{"id":"a","t":-1}}
			2m
			=`},
		"by position": {each, `
			g/hall {"all":[{"t":-1},{"t":1}]}
			= hall/1: t is 1, above 0`},
		"readings of one device": {timed, `
			g/van {"all":[{"t":-1,"at":"2026-03-01 09:30:00"},{"t":1,"at":"2026-03-01 09:00:00"}]}
			5s
			= van: t has been 1, above 0, from 2026-03-01 09:00 to 09:30 UTC`},
		"devices without names": {timed, `
			g/van {"all":[{"t":-1,"at":"2026-03-01 09:00:00"},{"t":1,"at":"2026-03-01 09:00:00"}]}
			= van: the rule cannot read the list: elements without a name have different values for the same time`},
		"each has its own limit": {own, `
			g/hall {"all":[{"tag":"chiller","t":1},{"tag":"freezer","t":1}]}
			= hall/freezer: t is 1, above its max`},
		"too many": {each, `
			g/hall {"all":[` + strings.Repeat("1,", maxElements) + `1]}
			= hall: the rule cannot read the list: it has more than 10000 elements`},
	} {
		t.Run(name, func(t *testing.T) {
			b, _ := newFleetBench(t, c.Check)
			b.play(c.Check, c.script)
		})
	}
}

func TestFleetSettingsAreChecked(t *testing.T) {
	for want, c := range map[string]probe.Check{
		"role: requires the stored users":                {Kind: probe.KindValue, Is: "1", Role: []string{"cold"}},
		"above_attribute: cannot be combined with above": {Kind: probe.KindValue, Above: new(1.0), AboveAttribute: "max"},
		"time: unknown name item":                        {Kind: probe.KindValue, Is: "1", Time: "item.at"},
		"time: cannot be combined with silent":           {Kind: probe.KindValue, Silent: time.Hour, Time: "payload.at"},
		`time_zone: "Mars" is not a valid time zone`:     {Kind: probe.KindValue, Is: "1", Time: "payload.at", TimeZone: "Mars"},
		"item_name: requires each":                       {Kind: probe.KindValue, Is: "1", ItemName: "item.id"},
		"each: requires the kind value":                  {Each: "payload"},
	} {
		c.Target = "mqtt://localhost"
		c.Subscribe = "a"
		var o probe.Options
		if c.IsRule() {
			o.Stateful = new(Rule)
		}
		if _, err := probe.Compile(c, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
