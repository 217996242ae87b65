package overload

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport"
)

// TestLoadLevels checks that each load level begins at its threshold, and ends well below it.
func TestLoadLevels(t *testing.T) {
	const ms, mib = time.Millisecond, 1 << 20
	for _, x := range []struct {
		was    Level
		lag    time.Duration
		memory int64
		want   Level
	}{
		{Normal, 900 * ms, 74 * mib, Normal},
		{Normal, 1000 * ms, 10 * mib, Busy},
		{Normal, 0, 75 * mib, Busy},
		{Normal, 0, 90 * mib, Shedding},
		{Busy, 900 * ms, 0, Busy},
		{Busy, 700 * ms, 61 * mib, Busy},
		{Busy, 700 * ms, 59 * mib, Normal},
		{Busy, 2900 * ms, 0, Busy},
		{Busy, 3000 * ms, 0, Shedding},
		{Shedding, 2500 * ms, 0, Shedding},
		{Shedding, 2000 * ms, 0, Busy},
		{Shedding, 0, 0, Normal},
	} {
		if got, why := assess(x.was,
			figures{lag: x.lag, memory: x.memory, budget: 100 * mib}); got != x.want || (why == "") != (got == Normal) {
			t.Errorf("%v, %v, %d MiB: %v (%s), want %v", x.was, x.lag, x.memory/mib, got, why, x.want)
		}
	}
	if got, _ := assess(Normal, figures{memory: 1 << 40}); got != Normal {
		t.Errorf("%v without a budget", got)
	}
}

func TestBacklogCountsOnlyForShedding(t *testing.T) {
	const mib = 1 << 20
	for _, x := range []struct {
		memory, backlog int64
		want            Level
	}{
		{89, 15, Normal},
		{89, 14, Busy},
		{90, 50, Shedding},
	} {
		got, _ := assess(Normal, figures{memory: x.memory * mib, backlog: x.backlog * mib, budget: 100 * mib})
		if got != x.want {
			t.Errorf("%d of 100 MiB, with a backlog of %d MiB: got %v, want %v", x.memory, x.backlog, got, x.want)
		}
	}
}

// TestLagMustLast checks that a short lag is no overload.
func TestLagMustLast(t *testing.T) {
	var l sustained
	for i := range 3 * samples {
		if got := l.add(5000); (got > 0) != (i >= samples-1) {
			t.Errorf("sample %d: got %v, want a positive value exactly from sample %d on", i, got, samples-1)
		}
	}
	if got := l.add(1); got != 1 {
		t.Errorf("when it is over: %v", got)
	}
}

// TestCrowd checks that each shortage for connecting clients is reported as a crowd, and that memory and lag come
// first.
func TestCrowd(t *testing.T) {
	room := transport.ConnectLoad{MaxConnecting: 100, MaxHandshakes: 10}
	for _, x := range []struct {
		connecting, shaking int
		wait                time.Duration
		was, want           Level
		why                 string
	}{
		{99, 9, 900 * time.Millisecond, Normal, Normal, ""},
		{99, 9, 900 * time.Millisecond, Crowded, Crowded, "99 connections"},
		{100, 0, 0, Normal, Crowded, "100 connections"},
		{50, 12, 0, Normal, Crowded, "12 clients"},
		{0, 0, 1500 * time.Millisecond, Normal, Crowded, "wait 1.5s"},
		{79, 7, 0, Crowded, Normal, ""},
	} {
		room.Connecting = x.connecting
		room.Handshakes = x.shaking
		var f figures
		f.crowd, f.waiting = crowd(room, x.wait)
		if got, why := assess(x.was, f); got != x.want || !strings.Contains(why, x.why) {
			t.Errorf("%+v: got %v, %q; want %v, %q", x, got, why, x.want, x.why)
		}
		f.lag = time.Second
		if x.was == Normal {
			if got, _ := assess(x.was, f); got != Busy {
				t.Errorf("%+v and a lag: %v", x, got)
			}
		}
	}
}
