package disk

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/reserve"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// readsFS counts the bytes read from tables.
type readsFS struct {
	vfs.FS
	calls, bytes atomic.Int64
}

func (f *readsFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	x, err := f.FS.Open(name, o...)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return x, err
	}
	return &readsFile{x, f}, nil
}

type readsFile struct {
	vfs.File
	fs *readsFS
}

func (f *readsFile) ReadAt(p []byte, at int64) (int, error) {
	f.fs.calls.Add(1)
	f.fs.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, at)
}

// queueMany queues n messages of 64 bytes for a session that is not connected.
func queueMany(t testing.TB, e *Engine, n int) store.Session {
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 1000})
	y := &tally{open: n}
	payload := make([]byte, 64)
	for i := range n {
		rand.Read(payload)
		m := message(t, "t", string(payload), 1, false)
		if _, err := e.Publish(m, []store.Target{{To: a.s, QoS: 1}}, store.Inbound{}, y, uint64(i)); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "all are on the disk", func() bool { _, open := y.count(); return open == 0 })
	return a.s
}

// takeAll reads and acknowledges all queued messages, like a client with a window of 20.
func takeAll(s store.Session) (n int) {
	buf := make([]store.Delivery, 20)
	for left := true; left; {
		var k int
		k, left = next(s, buf, 0)
		n += k
		for _, d := range buf[:k] {
			s.Ack(d.LSN)
		}
	}
	return n
}

// TestResumeReads checks that a queue larger than the cache is read from the disk about once.
func TestResumeReads(t *testing.T) {
	const n = 15_000
	disk := &readsFS{FS: vfs.NewMem()}
	e, err := Open(Options{Dir: "data", FS: disk, CacheBytes: 1 << 20, MemTableBytes: 512 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	s := queueMany(t, e, n)
	disk.calls.Store(0)
	disk.bytes.Store(0)
	if got := takeAll(s); got != n {
		t.Errorf("%d of %d messages came", got, n)
	}
	if calls, bytes := disk.calls.Load(), disk.bytes.Load(); calls > n/10 || bytes > 200*n {
		t.Errorf("%d reads of %d bytes for %d messages", calls, bytes, n)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ahead != 0 {
		t.Errorf("%d bytes are counted as read ahead", e.ahead)
	}
}

func BenchmarkResume(b *testing.B) {
	for _, n := range []int{30_000, 300_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				e, err := Open(Options{Dir: b.TempDir()})
				if err != nil {
					b.Fatal(err)
				}
				s := queueMany(b, e, n)
				b.StartTimer()
				takeAll(s)
				b.StopTimer()
				shut(e)
				b.StartTimer()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/message")
		})
	}
}

func TestReadsCountProperties(t *testing.T) {
	const messages, size = 20, 60_000
	var reads reserve.Reads
	options := Options{Dir: "data", FS: vfs.NewMem(), MemTableBytes: smallLogs, Reads: &reads}
	e := open(t, options, storetest.Limits{})
	s := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 1000}).s
	m, err := packet.NewPublish(&packet.Message{Topic: "t", QoS: 1, Correlation: make([]byte, size)}, 0)
	for i := 0; i < messages && err == nil; i++ {
		err = e.push(t, m, s)
	}
	if err != nil {
		t.Fatal(err)
	}
	shut(e)

	e = open(t, options, storetest.Limits{})
	defer shut(e)
	s = claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 1000}).s
	reads.Renew(size)
	if n, _ := next(s, make([]store.Delivery, messages), 0); n == 0 || n*size > readBytes {
		t.Errorf("one read fetches %d messages of %d bytes, want at most %d bytes", n, size, readBytes)
	}
	if reads.Admit(size, func() {}) {
		t.Error("the read has not used up the limit")
	}
}
