package history

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

const gib = 1 << 30

func TestSizeLimit(t *testing.T) {
	for _, x := range []struct {
		name                 string
		setting, free, total int64
		files                int // of 1 MiB
		memory               budget.Memory
		want                 int64
	}{
		{name: "a quarter of the free space", free: 72 * gib, total: 200 * gib, want: 18 * gib},
		{name: "its own files count as free", free: 70 * gib, total: 200 * gib, files: 2048, want: 18 * gib},
		{name: "a crowded disk", free: 2 * gib, total: 200 * gib, want: gib},
		{name: "a nearly full disk", free: 600 << 20, total: 200 * gib, want: 600<<20 - spareSize},
		{name: "a small disk", free: gib / 2, total: gib, want: gib / 4},
		{name: "an unknown disk", want: gib},
		{name: "a setting", setting: 2 * gib, free: 72 * gib, total: 200 * gib, want: 2 * gib},
		{name: "a setting on a crowded disk", setting: 90 * gib, free: gib, total: 200 * gib, want: 50 * gib},
		{name: "too many files", free: 72 * gib, total: 200 * gib, files: 6251, memory: 64 << 20, want: 6250 << 20},
	} {
		s := New(Options{Memory: x.memory, Disk: func() (int64, int64) { return x.free, x.total }})
		s.files = slices.Repeat([]file{{size: 1 << 20}}, x.files)
		if got := s.sizeLimit(Settings{MaxSize: x.setting}); got != x.want {
			t.Errorf("%s: got %d MiB, want %d MiB", x.name, got>>20, x.want>>20)
		}
	}
}

func TestCrowdedDiskStopsGrowthButDeletesNothing(t *testing.T) {
	free := int64(0) // another program has filled the disk
	s := New(Options{Disk: func() (int64, int64) { return free, 200 * gib }})
	for _, x := range []struct{ free, files, want int64 }{
		{free: 0, files: 800, want: 800},
		{free: 100, files: 810, want: 800},
		{free: 300, files: 800, want: 844},
		{free: 250, files: 850, want: 850},
	} {
		free = x.free << 20
		s.files = slices.Repeat([]file{{size: 1 << 20}}, int(x.files))
		if got := s.sizeLimit(Settings{}) >> 20; got != x.want {
			t.Errorf("with %d MiB of files and %d MiB free: got %d MiB, want %d", x.files, x.free, got, x.want)
		}
	}
}

// saveHourly writes a file of two messages for each of the last hours, and returns their lines.
func saveHourly(t *testing.T, s *Store, hours uint64) (all []string) {
	for i := range hours {
		at := time.Now().Add(time.Minute - time.Duration(hours-i)*time.Hour)
		pair := numbered(2*i+1, 2*i+2)
		for k := range pair {
			pair[k].Millis = at.UnixMilli()
			all = append(all, lineOf(&pair[k].Message))
		}
		save(t, s, at, pair...)
	}
	return all
}

// hoursAgo returns the second of a file of saveHourly.
func hoursAgo(now time.Time, n time.Duration) int64 {
	return now.Add(time.Minute - n*time.Hour).Truncate(time.Second).UnixMilli()
}

// TestSizeLimitLeavesAGap opens the folder anew for each step, as restarts would.
func TestSizeLimitLeavesAGap(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		b := start(t, t.TempDir()).b
		now := time.Now()
		var log strings.Builder
		o := Options{Dir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
		catalog := &records{all: map[string]string{}}
		saveHourly(t, New(o), 10)
		check := func(step string, keep time.Duration, files int64, want ...Gap) {
			t.Helper()
			s := New(o)
			defer s.KeepLedger(catalog, b, "")()
			must(t, s.load())
			s.prune(Settings{Keep: keep * time.Hour, MaxSize: files * pageSize}, now)
			for _, s := range []*Store{s, New(o)} {
				if got := s.Gaps(everything("#")); !slices.Equal(got, want) {
					t.Errorf("%s: got the gaps %+v, want %+v", step, got, want)
				}
			}
		}
		check("a file expires", 9, 10)
		stale := catalog.All()
		names, _ := filepath.Glob(filepath.Join(o.Dir, "*-6-*"))
		content, err := os.ReadFile(names[0])
		must(t, err)
		gap := Gap{From: hoursAgo(now, 9), To: hoursAgo(now, 8) + 999, Count: 4, Reason: SizeLimit}
		check("two files do not fit", 9, 7, gap)
		must(t, os.WriteFile(names[0], content, 0o600))
		check("a crash has left one of them", 9, 7, gap)
		must(t, catalog.Change(t.Context(), stale))
		check("a crash has left them in the ledger, and the limit has risen", 9, 10, gap)
		gap.To = hoursAgo(now, 7) + 999
		gap.Count = 6
		check("a third file does not fit", 9, 6, gap)
		if got := New(o).Gaps(Query{From: gap.To + 1, To: now.UnixMilli()}); len(got) > 0 {
			t.Errorf("the remaining period has the gaps %+v, want none", got)
		}
		check("the gap expires", 6, 6)
		if strings.Contains(log.String(), "level=ERROR") {
			t.Errorf("got the log %s, want no error", &log)
		}
	})
}

func TestForecast(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		for _, x := range []struct {
			hours uint64
			files int64 // that fit
			want  string
		}{
			{hours: 0, files: 96},
			{hours: 12, files: 96},
			{hours: 25, files: 250},
			{hours: 25, files: 110, want: "about 4 days of messages, but history.keep is 10 days"},
			{hours: 12, files: 6, want: "about 5 hours of messages"},
		} {
			s := New(Options{Dir: t.TempDir(), Logger: quiet})
			saveHourly(t, s, x.hours)
			c := Settings{Keep: 10 * day, MaxSize: x.files * pageSize}
			s.prune(c, time.Now())
			if got := s.forecast(c, time.Now()).What; !strings.Contains(got, x.want) || (got == "") != (x.want == "") {
				t.Errorf("%+v: got the warning %q", x, got)
			}
			c.MaxSize = 0
			if got := s.forecast(c, time.Now()).What; got != "" {
				t.Errorf("%+v: got the warning %q without max_size, want none", x, got)
			}
		}
	})
}

// TestSizeLimitInACluster begins with one node that has deleted half of the history.
func TestSizeLimitInACluster(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		c := newTrio(t)
		now := time.Now()
		small, large, fresh := c.members[0], c.members[1], c.members[2]
		saveHourly(t, New(Options{Dir: small.dir}), 12)
		all := saveHourly(t, New(Options{Dir: large.dir}), 12)
		c.settings.MaxSize = 6 * pageSize
		small.start()
		c.settings.MaxSize = 0
		fresh.start()
		fresh.await(all[12:], 1)
		want := Gap{From: hoursAgo(now, 12), To: hoursAgo(now, 7) + 999, AtLeast: true, Reason: SizeLimit}
		if got := fresh.store.Load().Gaps(everything("#"))[0]; got != want {
			t.Errorf("the new node has the gap %+v, want %+v", got, want)
		}

		large.start()
		fresh.await(all, 0)
		small.stop()
		c.settings.MaxSize = 6 * pageSize
		small.start()
		inprocess.Settle()
		revision := func() string {
			a, err := small.store.Load().Answer(t.Context(), Question{Kind: askState})
			must(t, err)
			return a.Revision
		}
		before := revision()
		time.Sleep(time.Minute)
		if revision() != before {
			t.Error("after a restart, the node copies what it has deleted")
		}
		small.await(all[12:], 1)
		large.await(all, 0)
		if gaps, _ := small.store.Load().Periods(); len(gaps) > 0 {
			t.Errorf("got the gaps %v, which would keep the other nodes from draining", gaps)
		}

		small.stop()
		c.settings.MaxSize = 0
		small.start()
		small.await(all, 0)
	})
}

func TestDeletingEarlyIsALastingLoss(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		saveHourly(t, New(Options{Dir: filepath.Join(dir, "history")}), 12)
		n, _ := inprocess.Piped(t, broker.Options{})
		set := forward.NewSet(t.Context(), forward.Options{Broker: n.Broker, Logger: quiet})
		defer set.Close()
		s := New(Options{Dir: filepath.Join(dir, "history"), Logger: quiet})
		for _, x := range []struct {
			files  int64
			isLost bool
		}{{1000, false}, {6, true}, {1000, false}} {
			must(t, set.Apply([]forward.Spec{s.Spec(Settings{Topics: []string{"#"}, Keep: 10 * day, MaxSize: x.files * pageSize})}))
			inprocess.Settle()
			all := set.Losses()[0].All
			if l := all[0]; l.Reason != SizeLimit || l.Over == x.isLost || (l.Cause.What != "") != x.isLost {
				t.Errorf("%+v: got the losses %+v", x, all)
			}
		}
	})
}
