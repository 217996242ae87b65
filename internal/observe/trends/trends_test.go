package trends

import (
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
)

var start = time.Unix(1_800_000_000, 0).Truncate(time.Hour)

// run takes snapshots every 10 seconds of a broker that receives 10 messages per second.
func run(t *testing.T, k *Keeper, from time.Time, long time.Duration) {
	t.Helper()
	for at := time.Duration(0); at <= long; at += 10 * time.Second {
		s := broker.Stats{
			Connected: 7, PublishIn: uint64(10 * at.Seconds()), Dropped: map[string]uint64{"queue_full": uint64(at.Minutes())},
		}
		s.Commits.Buckets = []broker.Bucket{{Key: -80, N: uint64(at.Seconds()) * 99}, {Key: 0, N: uint64(at.Seconds())}}
		if err := k.Take(s, from.Add(at)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRestart reads the figures of two runs, with the gap between them.
func TestRestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "figures.db")
	for _, from := range []time.Time{start, start.Add(30 * time.Minute)} {
		k, err := Open(file)
		if err != nil {
			t.Fatal(err)
		}
		run(t, k, from, 12*time.Minute)
		if n := k.Now(); n[Received] != 10 || n[Clients] != 7 || math.Abs(n[Storage]-1000.0/1024) > 0.01 || !math.IsNaN(n[Delivery]) {
			t.Errorf("Now() = %v, want 10 received, 7 clients, about 0.98 ms of storage and no delivery time", n)
		}
		if err := k.Close(); err != nil {
			t.Fatal(err)
		}
	}
	k, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close() //nolint:errcheck // it was only read
	rows, err := k.Read(start, 10*time.Minute, 6)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, true, false, true, true, false} {
		if measured := rows[i][Received] == 10 && rows[i][Clients] == 7; measured != want {
			t.Errorf("step %d is %v: measured is %t, want %t", i, rows[i], measured, want)
		}
	}
	// A counter belongs to the step in which it changed: minutes 1 to 9, then 10 and 11. Of minute 12 there is only the
	// first moment, which is not stored.
	if rows[0][Dropped] != 9 || rows[1][Dropped] != 2 || !math.IsNaN(rows[2][Dropped]) {
		t.Errorf("got %v, %v, %v dropped messages, want 9, 2, NaN", rows[0][Dropped], rows[1][Dropped], rows[2][Dropped])
	}
}

// TestMonth checks the size of a busy month, and that older figures go.
func TestMonth(t *testing.T) {
	file := filepath.Join(t.TempDir(), "figures.db")
	k, err := Open(file)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[int][]byte{}
	first := minuteOf(start)
	for i := range int(Kept / time.Minute) {
		var r Row
		for v := range r {
			r[v] = float64(100_000+i%977) * 1.37
		}
		rows[first+i] = encode(r)
		if len(rows) == 5000 {
			if err := k.store.add(rows, 0); err != nil {
				t.Fatal(err)
			}
			clear(rows)
		}
	}
	if err := k.store.add(rows, first+60); err != nil {
		t.Fatal(err)
	}
	got, err := k.Read(start, time.Hour, 2)
	if err != nil || !math.IsNaN(got[0][Clients]) || got[1][Clients] < 100_000 {
		t.Errorf("%v, %v", got, err)
	}
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	if fi, err := os.Stat(file); err != nil || fi.Size() > 20_000_000 {
		t.Errorf("%v, %v", fi.Size(), err)
	} else {
		t.Logf("%d KB", fi.Size()/1000)
	}
}

// TestMemory checks that a broker without a data directory has the same figures.
func TestMemory(t *testing.T) {
	k, err := Open("")
	if err != nil {
		t.Fatal(err)
	}
	run(t, k, start, 12*time.Minute)
	if rows, err := k.Read(start, time.Minute, 12); err != nil || rows[0][Received] != 10 || rows[11][Received] != 10 {
		t.Errorf("%v, %v", rows, err)
	}
}

// BenchmarkHourInMemory reads an hour out of a month without a data directory.
func BenchmarkHourInMemory(b *testing.B) {
	k, err := Open("")
	if err != nil {
		b.Fatal(err)
	}
	for i := range int(Kept / time.Minute) {
		k.open[minuteOf(start)+i] = encode(Row{Clients: 1000, Received: 500, Memory: 1 << 30})
	}
	for b.Loop() {
		if _, err := k.Read(start, time.Minute, 60); err != nil {
			b.Fatal(err)
		}
	}
}
