package clock

import (
	"testing"
	"testing/synctest"
	"time"
)

// machine is a wall clock that can be set.
type machine struct{ set time.Duration }

func (m *machine) wall() time.Time { return time.Now().Round(0).Add(m.set) }

const release = 30 * 365 * 24 * time.Hour // from the time at which a synctest bubble begins to a plausible present

func near(t *testing.T, what string, got, want time.Duration) {
	t.Helper()
	if (got - want).Abs() > time.Millisecond {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestJumpsDoNotMoveTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{set: release}
		c := NewWith(m.wall)
		begin, small := c.Now(), time.Duration(0) // small corrections add up
		for _, jump := range []time.Duration{-time.Hour, 48 * time.Hour, 300 * time.Millisecond, -47 * time.Hour} {
			time.Sleep(time.Minute)
			before := c.Now()
			wall := m.wall()
			m.set += jump
			near(t, "clock after a jump", time.Duration(c.Now()-before), 0)
			x := c.Check()
			if jump.Abs() >= minJump {
				near(t, "jump", x.Jump, jump+small)
				small = 0
			} else if x.Jump != 0 {
				t.Errorf("a small correction is reported as a jump: %v", x.Jump)
			} else {
				small += jump
			}
			if again := c.Check(); again != (Change{}) {
				t.Errorf("a jump is reported twice: %+v", again)
			}
			near(t, "wall time of an earlier reading", c.Wall(before).Sub(wall), jump)
		}
		near(t, "elapsed", time.Duration(c.Now()-begin), 4*time.Minute)
	})
}

func TestContinue(t *testing.T) {
	hour := int64(time.Hour)
	now := earliest + 1000*hour
	boot, up := sinceBoot()
	for _, x := range []struct {
		name string
		wall int64 // at the start
		a    Anchor
		last int64
		want int64
	}{
		{"a new store", now, Anchor{}, 0, now},
		{"a new store on a machine that believes it is 1970", 100, Anchor{}, 0, earliest},
		{"a store without an anchor", now, Anchor{}, now - hour, now},
		{"the clock is behind the store", now, Anchor{}, now + 5*hour, now + 5*hour},
		{"after a reboot", now, Anchor{Time: now - 3*hour, Wall: now - 2*hour, Boot: "other"}, 0, now - hour},
		{"after a reboot in which the clock fell behind", now,
			Anchor{Time: now + 3*hour, Wall: now + 3*hour, Boot: "other"}, now + 4*hour, now + 4*hour},
		{"after a reboot, and the last run never learnt the time", now, Anchor{Time: earliest + hour, Boot: "other"},
			earliest + 2*hour, earliest + 2*hour},
		{"without a reboot the wall clock does not matter", now + 48*hour,
			Anchor{Time: now - hour, Wall: now - hour, Boot: boot, Up: int64(up) - int64(time.Second)}, 0, now - hour + int64(time.Second)},
	} {
		t.Run(x.name, func(t *testing.T) {
			if (x.a.Boot == "" && x.a.Time != 0) || (x.a.Boot == boot && boot == "") {
				t.Skip("this system does not name its boots")
			}
			begin := time.Now()
			c := NewWith(func() time.Time { return time.Unix(0, x.wall).Add(time.Since(begin)) })
			c.Continue(x.a, x.last)
			if got := time.Duration(c.Now() - x.want); got < 0 || got > time.Minute {
				t.Errorf("the clock is off by %v", got)
			}
			if x := c.Check(); x.Jump != 0 {
				t.Errorf("a jump of %v is reported", x.Jump)
			}
			if a := c.Anchor(); !c.Follows(a) {
				t.Errorf("the clock does not follow its own anchor %+v", a)
			}
		})
	}
}

// TestClockThatFellBehind checks that a wall clock that shows an earlier time than before is not trusted until it is
// set.
func TestClockThatFellBehind(t *testing.T) {
	m := &machine{}
	m.set = time.Duration(earliest + int64(100*time.Hour) - time.Now().UnixNano())
	c := NewWith(m.wall)
	c.Continue(Anchor{Time: earliest + int64(200*time.Hour), Wall: earliest + int64(200*time.Hour), Boot: "other"}, 0)
	if a := c.Anchor(); a.Wall != 0 {
		t.Errorf("it is trusted: %+v", a)
	}
	m.set += 150 * time.Hour
	if x := c.Check(); x.Jump.Round(time.Hour) != 150*time.Hour {
		t.Errorf("got a jump of %v, want 150h", x.Jump)
	}
	if a := c.Anchor(); a.Wall == 0 {
		t.Errorf("it is not trusted after it was set: %+v", a)
	}
}

func TestAnchorsWithoutUptime(t *testing.T) {
	const hour = int64(time.Hour)
	first := Anchor{Time: hour, Wall: hour}
	for later, want := range map[Anchor]bool{{Time: 2 * hour, Wall: 2 * hour}: true, {Time: 2 * hour, Wall: 3 * hour}: false} {
		if got := first.LeadsTo(later); got != want {
			t.Errorf("%+v leads to %+v: got %t, want %t", first, later, got, want)
		}
	}
}

// TestPauseBetweenReadings checks that a thread which is descheduled while it reads the clocks does not shift times.
func TestPauseBetweenReadings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var before, after time.Duration
		c := NewWith(func() time.Time {
			time.Sleep(before)
			defer time.Sleep(after)
			return time.Now()
		})
		at := c.Now()
		want := c.Wall(at)
		for _, pause := range []*time.Duration{&after, &before} {
			*pause = 5 * time.Second
			if got := c.Wall(at); !got.Equal(want) {
				t.Errorf("got %v, want %v", got, want)
			}
			if got := c.Check().Jump; got != 0 {
				t.Errorf("the pause counts as a jump of %v", got)
			}
		}
	})
}
