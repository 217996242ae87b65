package series

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

var day = time.Date(2026, 12, 17, 0, 0, 0, 0, time.UTC)

func open(t testing.TB, o Options) *Store {
	t.Helper()
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	o.Logger = slog.New(slog.DiscardHandler)
	o.unsynced = true
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil && !errors.Is(err, errClosed) {
			t.Error(err)
		}
	})
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run returns the result of a round trip with the given duration in milliseconds.
func run(name string, at time.Time, ms float64) probe.Result {
	total := time.Duration(ms * float64(time.Millisecond)).Truncate(60 * time.Microsecond) // its parts are whole microseconds
	return probe.Result{
		Probe: name, Kind: "roundtrip", Location: "cellar", Run: uint64(at.Sub(day) / time.Second),
		Scheduled: at, Start: at.Add(50 * time.Microsecond),
		Target: "mqtt://broker.example:1883", Address: "192.0.2.7:1883", Version: "5.0",
		Spans: []probe.Span{
			{Phase: probe.DNS, Took: total / 20}, {Phase: probe.TCP, Begin: total / 20, Took: total / 10},
			{Phase: probe.Connect, Begin: total / 6, Took: total / 5},
			{Phase: probe.Subscribe, Begin: total / 3, Took: total / 6}, {Phase: probe.Publish, Begin: total / 2, Took: total / 4},
			{Phase: probe.Delivery, Begin: total / 2, Took: total / 3}, {Phase: probe.Total, Took: total},
		},
		PublishBytes: 64, SubscribeBytes: 64, Sent: 1, Received: 1,
	}
}

func failed(name string, at time.Time, c probe.Class) probe.Result {
	r := run(name, at, 10)
	r.Spans = r.Spans[:3]
	r.Class = c
	r.Phase = probe.Subscribe
	r.Message = "SUBACK did not come within 10s"
	r.Packets = []probe.Packet{{At: time.Millisecond, Conn: 1, Sent: true, Size: 30, Text: "CONNECT ..."}}
	return r
}

func results(t testing.TB, s *Store, q Query, oldest bool) (all []probe.Result) {
	t.Helper()
	must(t, s.Results(q, oldest, func(r *probe.Result) bool { all = append(all, *r); return true }))
	return all
}

func TestHistogramsAreWithinTheirAccuracy(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Int64Range(1, 3_600_000_000), 1, 300).Draw(t, "values")
		var all Hist
		parts := make([]Hist, 3)
		for i, v := range values {
			all.Add(v)
			parts[i%3].Add(v)
		}
		var merged Hist
		for i := range parts {
			merged.Merge(&parts[i])
		}
		if d := cmp.Diff(all.buckets, merged.buckets, cmp.AllowUnexported(bucket{})); d != "" {
			t.Fatalf("merged is another one: %s", d)
		}
		slices.Sort(values)
		sum := 0.0
		for _, v := range values {
			sum += float64(v)
		}
		near := func(what string, got, want float64) {
			if math.Abs(got-want) > want*Accuracy*1.0001 {
				t.Fatalf("%s is %v, want %v within %v", what, got, want, Accuracy)
			}
		}
		near("mean", all.Mean(), sum/float64(len(values)))
		for _, q := range []float64{0, 0.5, 0.75, 0.85, 0.95, 0.99, 0.999, 1} {
			want := values[max(0, int(math.Ceil(q*float64(len(values))))-1)]
			near(fmt.Sprint("quantile ", q), all.Quantile(q), float64(want))
		}
		var back Hist
		before := uint16(rapid.IntRange(0, lastBucket).Draw(t, "before"))
		rest, err := back.parse(append(all.append(nil, before), 7), before)
		if err != nil || len(rest) != 1 || !slices.Equal(back.buckets, all.buckets) {
			t.Fatalf("%v: %v comes back as %v", err, all.buckets, back.buckets)
		}
	})
}

func TestMeanAndDeviation(t *testing.T) {
	var h Hist
	if h.Mean() != 0 || h.Deviation() != 0 || h.Quantile(0.5) != 0 {
		t.Error("an empty histogram has values")
	}
	for _, ms := range []int{10, 20, 30, 40} {
		h.AddDuration(time.Duration(ms) * time.Millisecond)
	}
	if d := h.Deviation(); math.Abs(d-11_180) > 300 {
		t.Errorf("the deviation is %v", d)
	}
	if n := h.Above(20_000); n != 2 {
		t.Errorf("%d are above 20 ms, want 2", n)
	}
	for _, x := range []struct{ limits, want []int64 }{
		{[]int64{15_000, 25_000, 35_000}, []int64{1, 1, 2}}, {[]int64{1, 25_000, 26_000, 90_000}, []int64{0, 2, 0, 2}},
		{[]int64{1}, []int64{4}}, {nil, nil},
	} {
		if got := h.Split(x.limits); fmt.Sprint(got) != fmt.Sprint(x.want) {
			t.Errorf("split at %v: %v, want %v", x.limits, got, x.want)
		}
	}
	if d := h.Duration(1); d < 39*time.Millisecond || d > 41*time.Millisecond {
		t.Errorf("the longest is %v", d)
	}
}

func TestResultsComeBackAsTheyWere(t *testing.T) {
	s := open(t, Options{})
	ok := run("heater", day.Add(10*time.Second), 12.5)
	bad := failed("heater", day.Add(20*time.Second), probe.FailTimeout)
	ok.CertificateAuthority = "home"
	ok.CertificateEnd = day.AddDate(0, 3, 0)
	ok.Values = map[string]float64{"temperature": 21.5, "a": -1}
	missed := probe.Result{
		Probe: "heater", Location: "cellar", Kind: "roundtrip", Scheduled: day.Add(30 * time.Second),
		Start: day.Add(30 * time.Second), Missed: true,
	}
	want := []probe.Result{ok, bad, missed}
	must(t, s.Append(want))
	q := Query{From: day, To: day.Add(time.Hour)}
	for _, when := range []string{"before", "after"} {
		if d := cmp.Diff(want, results(t, s, q, true)); d != "" {
			t.Errorf("results %s the checkpoint (-want +got):\n%s", when, d)
		}
		must(t, s.Checkpoint())
	}
	got := results(t, s, q, false)
	if len(got) != 3 || !got[0].Missed || got[2].Class != probe.OK {
		t.Errorf("newest first is %v", got)
	}
	if all := s.Series(); len(all) != 1 || all[0] != (Series{"heater", "cellar"}) {
		t.Errorf("series are %v", all)
	}
}

func TestFiguresOfEveryPeriodAreThoseOfItsResults(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir, err := os.MkdirTemp(t.TempDir(), "")
		must(t, err)
		s := open(t, Options{Dir: dir})
		var all []probe.Result
		hours := rapid.SampledFrom([]int{4, 80}).Draw(rt, "hours")
		for range rapid.IntRange(1, 8).Draw(rt, "batches") {
			var some []probe.Result
			for range rapid.IntRange(0, 12).Draw(rt, "results") {
				at := day.Add(time.Duration(rapid.IntRange(0, hours*3600).Draw(rt, "second")) * time.Second)
				name := rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "probe")
				r := run(name, at, float64(rapid.IntRange(1, 5000).Draw(rt, "ms")))
				if rapid.IntRange(0, 4).Draw(rt, "fails") == 0 {
					r = failed(name, at, probe.Class(rapid.IntRange(1, int(probe.Classes)-1).Draw(rt, "class")))
				}
				some = append(some, r)
			}
			must(t, s.Append(some))
			for _, r := range some {
				if !slices.ContainsFunc(all, func(x probe.Result) bool { return x.Probe == r.Probe && x.Scheduled.Equal(r.Scheduled) }) {
					all = append(all, r)
				}
			}
			switch rapid.IntRange(0, 3).Draw(rt, "then") {
			case 0:
				must(t, s.Checkpoint())
			case 1: // the program dies, and another one begins
				s = reopen(t, s, dir)
			}
		}
		must(t, s.Checkpoint())
		from := day.Add(time.Duration(rapid.IntRange(0, hours*60).Draw(rt, "from")) * time.Minute)
		if rapid.Bool().Draw(rt, "from midnight") {
			from = day
		}
		q := Query{From: from, To: from.Add(time.Duration(rapid.IntRange(1, hours*60).Draw(rt, "long")) * time.Minute)}
		if rapid.Bool().Draw(rt, "one") {
			q.Series = []Series{{"a", "cellar"}}
		}
		step := time.Duration(rapid.SampledFrom([]int{0, 1, 7, 60, 90, 1440}).Draw(rt, "step")) * time.Minute
		points, err := pointsOf(s, q, step)
		must(t, err)
		want := map[time.Time]*Figures{}
		for _, r := range all {
			if r.Scheduled.Before(q.From) || !r.Scheduled.Before(q.To) || (q.Series != nil && r.Probe != "a") {
				continue
			}
			at := q.From
			if step > 0 {
				at = q.From.Add(r.Scheduled.Sub(q.From) / step * step)
			}
			if want[at] == nil {
				want[at] = new(Figures)
			}
			want[at].Add(&r)
		}
		for _, p := range points {
			if want[p.From] == nil {
				rt.Fatalf("there is a point at %v", p.From)
			}
			if d := cmp.Diff(*want[p.From], p.Figures, cmp.AllowUnexported(Hist{}, bucket{})); d != "" {
				rt.Fatalf("at %v: %s", p.From, d)
			}
			delete(want, p.From)
		}
		if len(want) > 0 {
			rt.Fatalf("%d points are missing", len(want))
		}
	})
}

// reopen abandons a store as a killed program would, and opens it again.
func reopen(t testing.TB, s *Store, dir string) *Store {
	t.Helper()
	s.appending.Lock()
	must(t, s.inbox.f.Close())
	s.inbox = nil
	s.appending.Unlock()
	must(t, s.db.Close())
	return open(t, Options{Dir: dir})
}

func TestACutEndIsLeftOut(t *testing.T) {
	for cut := 1; cut < 40; cut += 7 {
		dir := t.TempDir()
		s := open(t, Options{Dir: dir})
		for i := range 3 {
			must(t, s.Append([]probe.Result{run("a", day.Add(time.Duration(i)*time.Second), 5)}))
		}
		path := s.inbox.f.Name()
		size := s.inbox.size
		must(t, os.Truncate(path, size-int64(cut)))
		s = reopen(t, s, dir)
		if n := len(results(t, s, Query{From: day, To: day.Add(time.Hour)}, true)); n != 2 {
			t.Errorf("%d bytes are cut: %d results, want 2", cut, n)
		}
	}
}

func TestLongJunkAtTheEndIsLeftOut(t *testing.T) {
	dir := t.TempDir()
	s := open(t, Options{Dir: dir})
	must(t, s.Append([]probe.Result{run("a", day, 5)}))
	const junk = 2 * maxRecord
	must(t, os.Truncate(s.inbox.f.Name(), s.inbox.size+junk))
	n := 0
	if torn, err := readWAL(s.inbox.f.Name(), func(Series, uint32, row) { n++ }); n != 1 || torn != junk || err != nil {
		t.Errorf("got %d results, %d other bytes, %v, want 1 and %d", n, torn, err, junk)
	}
}

func TestOldDataIsPurged(t *testing.T) {
	s := open(t, Options{Results: 5 * time.Hour, Failed: 10 * time.Hour, Minutes: 20 * time.Hour, Hours: 40 * time.Hour})
	for i := range 48 {
		at := day.Add(time.Duration(i) * time.Hour)
		must(t, s.Append([]probe.Result{run("a", at, 5), failed("a", at.Add(time.Minute), probe.FailTLS)}))
	}
	must(t, s.Checkpoint())
	now := day.Add(48 * time.Hour)
	q := Query{From: day, To: now}
	days := func(want ...uint64) {
		t.Helper()
		points, err := pointsOf(s, q, 24*time.Hour)
		must(t, err)
		for i := range want {
			if len(points) != len(want) || points[i].Runs != want[i] {
				t.Errorf("the days have %d points, of which one has %d runs, want %v",
					len(points), points[min(i, len(points)-1)].Runs, want)
			}
		}
	}
	days(48, 48)
	for range 2 {
		must(t, s.Sweep(now))
		all := results(t, s, q, true)
		good := slices.DeleteFunc(slices.Clone(all), func(r probe.Result) bool { return r.Class != probe.OK })
		if len(good) != 5 || len(all)-len(good) != 10 {
			t.Errorf("%d results and %d failed ones are left, want 5 and 10", len(good), len(all)-len(good))
		}
		minutes, err := pointsOf(s, q, time.Minute)
		must(t, err)
		if len(minutes) != 20+40 { // 20 hours that have one point, 20 that have two
			t.Errorf("%d points are left", len(minutes))
		}
		sum, err := s.Sum(q)
		must(t, err)
		if sum.Runs != 80 || sum.Failed[probe.FailTLS] != 40 {
			t.Errorf("%d runs are left, %v failed, want 80 and 40", sum.Runs, sum.Failed)
		}
	}
	days(32, 48)
	// A late result is added to an hour whose minutes have expired.
	must(t, s.Append([]probe.Result{run("a", day.Add(10*time.Hour+5*time.Minute), 5)}))
	must(t, s.Checkpoint())
	if sum, err := s.Sum(q); err != nil || sum.Runs != 81 {
		t.Errorf("%d runs with the late one, %v", sum.Runs, err)
	}
	days(33, 48)
}

func TestPurge(t *testing.T) {
	s := open(t, Options{})
	var all []probe.Result
	for i := range 120 {
		r := run("a", day.Add(time.Duration(i)*time.Minute), 5)
		if i >= 50 && i < 70 {
			r = failed("a", r.Scheduled, probe.FailConnection)
		}
		all = append(all, r)
	}
	must(t, s.Append(all))
	q := Query{From: day, To: day.Add(2 * time.Hour)}
	n, err := s.Purge(Query{From: day.Add(50 * time.Minute), To: day.Add(65 * time.Minute)})
	must(t, err)
	if n != 15 {
		t.Errorf("%d runs are purged, want 15", n)
	}
	sum, err := s.Sum(q)
	must(t, err)
	raw, adjusted, _ := sum.Availability()
	if math.Abs(raw-100.0/120) > 1e-9 || math.Abs(adjusted-100.0/105) > 1e-9 {
		t.Errorf("availability is %v, adjusted %v", raw, adjusted)
	}
	marked := 0
	for _, r := range results(t, s, q, true) {
		if r.Excluded == Purged {
			marked++
		}
	}
	if marked != 15 {
		t.Errorf("%d results say so, want 15", marked)
	}
	if n, err = s.Purge(Query{From: day, To: day.Add(65 * time.Minute)}); err != nil || n != 50 {
		t.Errorf("%d runs are purged then, %v", n, err)
	}
}

func TestExport(t *testing.T) {
	s := open(t, Options{})
	evil := failed("=a", day.Add(time.Second), probe.FailRefused)
	good := run("a", day, 5)
	good.CertificateEnd = day.AddDate(0, 1, 0)
	must(t, s.Append([]probe.Result{good, evil}))
	var js, table bytes.Buffer
	q := Query{From: day, To: day.Add(time.Hour)}
	must(t, s.Export(t.Context(), &js, Export{Query: q, JSON: true}))
	must(t, s.Export(t.Context(), &table, Export{Query: q}))
	if n := strings.Count(js.String(), "\n"); n != 2 || !strings.Contains(js.String(), `"class":"refused"`) {
		t.Errorf("JSON lines are\n%s", &js)
	}
	lines := strings.Split(strings.TrimSpace(table.String()), "\n")
	if len(lines) != 3 || !strings.Contains(lines[1], ",ok,") || !strings.Contains(lines[1], ",4.980,") ||
		!strings.HasSuffix(lines[1], ","+good.CertificateEnd.Format(time.RFC3339)) || !strings.Contains(lines[2], ",'=a,") {
		t.Errorf("CSV is\n%s", &table)
	}
}

// An export of several batches has every result once and in order, even if two runs were due at the same time.
func TestLongExport(t *testing.T) {
	s := open(t, Options{})
	var all []probe.Result
	long := strings.Repeat("x", 3000)
	for i := range 700 {
		r := failed("a", day.Add(time.Duration(i)*time.Second/2+123), probe.FailRefused)
		r.Message = long
		r.Run = uint64(i)
		other := r
		other.Probe = "b"
		all = append(all, r, other)
	}
	must(t, s.Append(all))
	var out bytes.Buffer
	must(t, s.Export(t.Context(), &out, Export{Query: Query{From: day, To: day.Add(time.Hour)}, JSON: true}))
	if out.Len() < 3*exportChunk {
		t.Fatalf("%d bytes are no long export", out.Len())
	}
	d := json.NewDecoder(&out)
	for i := range all {
		var r probe.Result
		must(t, d.Decode(&r))
		if r.Run != all[i].Run || r.Probe != all[i].Probe {
			t.Fatalf("result %d is run %d of %s, want %d of %s", i, r.Run, r.Probe, all[i].Run, all[i].Probe)
		}
	}
	if d.More() {
		t.Error("there is more")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Export(ctx, io.Discard, Export{Query: Query{From: day, To: day.Add(time.Hour)}}); !errors.Is(err, context.Canceled) {
		t.Errorf("an export that nobody wants any more: %v", err)
	}
}

func TestOneProgramAtATime(t *testing.T) {
	dir := t.TempDir()
	open(t, Options{Dir: dir})
	if _, err := Open(Options{Dir: dir}); !errors.Is(err, ErrInUse) {
		t.Errorf("got %v", err)
	}
}

func TestPointsAreBounded(t *testing.T) {
	s := open(t, Options{})
	if _, err := pointsOf(s, Query{From: day, To: day.AddDate(1, 0, 0)}, time.Minute); !errors.Is(err, ErrTooMany) {
		t.Errorf("got %v", err)
	}
}

func TestDamageIsAnError(t *testing.T) {
	r := run("a", day.Add(time.Second), 5)
	whole, err := encode(&r)
	must(t, err)
	for n := range whole {
		if _, err := (row{0, whole[:n]}).decode(0, Series{}); err == nil {
			t.Errorf("%d of %d bytes are taken for a result", n, len(whole))
		}
	}
}

func FuzzStored(f *testing.F) {
	r := run("a", day.Add(time.Second), 5)
	b, err := encode(&r)
	must(f, err)
	var h hour
	h.at(0).Add(&r)
	f.Add(b)
	f.Add(h.append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = row{0, b}.decode(1, Series{})
		var h hour
		if h.parse(b) == nil {
			var again hour
			if err := again.parse(h.append(nil)); err != nil {
				t.Errorf("%x is read, and not when it is written again: %v", b, err)
			}
		}
	})
}

// BenchmarkStore stores a million results a day, and reports the disk space for a month: two days of results and 30 of
// figures.
func BenchmarkStore(b *testing.B) {
	const probes, hours = 116, 2
	for b.Loop() {
		s := open(b, Options{})
		random := rand.New(rand.NewPCG(1, 2))
		for at := day; at.Before(day.Add(hours * time.Hour)); at = at.Add(10 * time.Second) {
			some := make([]probe.Result, probes)
			for i := range some {
				ms := 5 + float64(i) + random.ExpFloat64()*2
				some[i] = run(fmt.Sprintf("probe %d", i), at.Add(time.Duration(i)*80*time.Millisecond), ms)
				for j := range some[i].Spans {
					some[i].Spans[j].Took = time.Duration(float64(some[i].Spans[j].Took) * (0.8 + 0.4*random.Float64())).
						Truncate(time.Microsecond)
				}
				if random.IntN(200) == 0 {
					some[i] = failed(some[i].Probe, some[i].Scheduled, probe.FailTimeout)
				}
			}
			must(b, s.Append(some))
			if at.Minute()%5 == 0 && at.Second() == 0 {
				must(b, s.Checkpoint())
			}
		}
		must(b, s.Checkpoint())
		var parts [3]float64 // MB a day
		must(b, s.view(Query{}, func(v *view) error {
			for i, name := range [][]byte{bucketResults, bucketMinutes, bucketHours} {
				must(b, v.tx.Bucket(name).ForEach(func(k, val []byte) error {
					parts[i] += float64(len(k)+len(val)) / 1e6 * 24 / hours
					return nil
				}))
			}
			return nil
		}))
		b.ReportMetric(parts[0]*2+(parts[1]+parts[2])*30, "MB/month")
		b.ReportMetric(parts[1], "MB-minutes/day")
		must(b, s.Close())
	}
}

// pointsOf returns the points of all selected series as one group.
func pointsOf(s *Store, q Query, step time.Duration) ([]Point, error) {
	all, err := s.Groups(q, step, func(Series) string { return "" })
	return all[""], err
}
