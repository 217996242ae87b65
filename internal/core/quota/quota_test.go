package quota

import (
	"math"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestRate checks that Charge allows no more than the rate, a full bucket and one last portion, and no less than the
// rate.
func TestRate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Float64Range(0.01, 1e9).Draw(t, "rate")
		r := Per(rate)
		b := Bucket{}
		begin := rapid.Int64Range(0, math.MaxInt64/2).Draw(t, "begin")
		now := begin
		got := 0.0
		largest := 0
		greedy := rapid.Bool().Draw(t, "greedy")
		for range rapid.IntRange(1, 200).Draw(t, "times") {
			if d := b.Debt(r, now); d > 0 {
				if !greedy {
					now += rapid.Int64Range(0, int64(2*d)).Draw(t, "pause")
					continue
				}
				now += int64(d)
				if b.Debt(r, now) != 0 {
					t.Fatalf("still in debt after %v", d)
				}
			}
			n := rapid.IntRange(0, 1+int(rate)).Draw(t, "n")
			if d := b.Charge(r, n, now); d != b.Debt(r, now) {
				t.Fatalf("Charge says %v, Debt %v", d, b.Debt(r, now))
			}
			got += float64(n)
			largest = max(largest, n)
		}
		share := rate * float64(now-begin) / 1e9
		if most := share + max(rate, 1) + float64(largest) + 1e-6*share + 1; got > most {
			t.Errorf("got %v in %v, at most %v", got, time.Duration(now-begin), most)
		}
		if slack := 1000 * rate / 1e9; greedy && now > begin && got < share-slack {
			t.Errorf("got only %v in %v of %v a second", got, time.Duration(now-begin), rate)
		}
	})
}

// TestTake checks that Take allows a full bucket and then the rate, and that refusals do not count.
func TestTake(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Float64Range(0.01, 1000).Draw(t, "rate")
		r := Per(rate)
		b := Bucket{}
		begin := rapid.Int64Range(0, math.MaxInt64/2).Draw(t, "begin")
		now := begin
		got := 0
		for range rapid.IntRange(1, 50).Draw(t, "times") {
			for b.Take(r, now) {
				got++
			}
			if b.Debt(r, now) != 0 {
				t.Fatalf("a debt of %v", b.Debt(r, now))
			}
			now += rapid.Int64Range(0, int64(time.Minute)).Draw(t, "pause")
		}
		most := (rate*float64(now-begin)/1e9 + max(rate, 1)) * 1.0001 // a token costs whole nanoseconds
		if float64(got) > most {
			t.Errorf("got %d in %v, at most %v", got, time.Duration(now-begin), most)
		}
		now += int64(max(1/rate, 1)*1e9) + 1
		if !b.Full(now) || !b.Take(r, now) || b.Full(now) {
			t.Error("it does not fill")
		}
		for b.Take(r, now) {
		}
		now -= int64(time.Hour) // the clock is set back
		if b.Take(r, now) || !b.Take(r, now+int64(1e9/rate)+1) {
			t.Error("the clock was set back, and the rate is another one")
		}
	})
}

// TestNoOverflow checks that very large portions and times neither fill a bucket nor keep it empty for more than a day.
func TestNoOverflow(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := Per(rapid.Float64Range(0, 1e12).Draw(t, "rate"))
		b := Bucket{}
		now := rapid.Int64Range(0, math.MaxInt64-3*longest).Draw(t, "now")
		for range 3 {
			d := b.Charge(r, rapid.IntRange(0, math.MaxInt).Draw(t, "n"), now)
			if d < 0 || int64(d) > longest {
				t.Fatalf("a debt of %v", d)
			}
		}
		if d := b.Debt(r, now+longest); d != 0 {
			t.Errorf("%v after a day", d)
		}
	})
}

// TestConcurrent checks that several goroutines can use a bucket.
func TestConcurrent(t *testing.T) {
	r := Per(1000)
	b := Bucket{}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 1000 {
				b.Charge(r, 1, 0)
			}
		})
	}
	wg.Wait()
	if d := b.Debt(r, 0); d != 3*time.Second {
		t.Errorf("a debt of %v, want 3 s", d)
	}
	if (&Bucket{}).Charge(Per(0), math.MaxInt, 0) != 0 {
		t.Error("a debt without a limit")
	}
}

func BenchmarkCharge(b *testing.B) {
	r := Per(1e6)
	k := Bucket{}
	for i := 0; b.Loop(); i++ {
		k.Charge(r, 1, int64(i)*1000)
	}
}
