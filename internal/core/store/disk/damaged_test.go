package disk

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// scarred is a store in which the session "a" has three groups of messages, in a table with one changed bit.
type scarred struct {
	*Engine
	t          *testing.T
	fs         vfs.FS
	log        *logCollector
	out        []store.Outbound // what the last start has found in flight
	unreadable int              // since the last start
}

const scarredGroup, scarredMessages = 10, 3 * scarredGroup

// scarredPayload returns the payload of a message. It cannot be compressed, and takes a block for itself.
func scarredPayload(i int) []byte {
	b := make([]byte, 4200)
	rand.NewChaCha8([32]byte{byte(i)}).Read(b)
	return b
}

// newScarred damages the message with the index bad. before gets the session while the store is whole.
func newScarred(t *testing.T, qos packet.QoS, bad int, before func(*Engine, store.Session)) *scarred {
	x := &scarred{t: t, fs: vfs.NewMem(), log: new(logCollector)}
	x.start()
	s := x.session()
	for first := 0; first < scarredMessages; first += scarredGroup {
		var run []*packet.Publish
		for i := range scarredGroup {
			run = append(run, message(t, "t", string(scarredPayload(first+i)), qos, false))
		}
		stored := make(answer, scarredGroup)
		x.PublishRun(run, []store.Target{{To: s, QoS: qos}}, stored, 0)
		for range run {
			wait.Receive(t, "the commit", stored)
		}
	}
	if err := x.db.Flush(); err != nil {
		t.Fatal(err)
	}
	name := readFiles(t, x.fs).last(".sst")
	before(x.Engine, s)
	shut(x.Engine)
	all := readFiles(t, x.fs)
	table := all[name]
	// Pebble searches for the changed bit from the start of its block, with one checksum for each bit.
	table[bytes.Index(table, scarredPayload(bad)[32:64])] ^= 4
	x.fs = all.write(t, name, table)
	t.Cleanup(func() { shut(x.Engine) })
	return x
}

func (x *scarred) start() {
	x.t.Helper()
	x.unreadable = 0
	x.Engine = open(x.t, Options{
		Dir: "data", FS: x.fs, SegmentMessages: scarredMessages, Logger: slog.New(slog.NewTextHandler(x.log, nil)),
		OnDrop: func(string, *packet.Publish, store.Reason) { x.unreadable++ },
	}, storetest.Limits{})
	err := x.Recover(func(s *store.StoredSession) bool {
		x.out = s.Out
		return true
	})
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *scarred) session() store.Session {
	return claim(x.t, x.Engine, store.ClaimRequest{ClientID: "a", Expiry: 1000}).s
}

// take acknowledges up to n messages, and returns how many there were.
func take(s store.Session, n int) (got int) {
	buf := make([]store.Delivery, 1)
	for ; got < n; got++ {
		if k, _ := next(s, buf, 0); k == 0 {
			break
		}
		s.Ack(buf[0].LSN)
	}
	return got
}

// TestStartAfterDamagedMessage checks that a store which has continued after a damaged message also starts again, when
// the messages around it are deleted.
func TestStartAfterDamagedMessage(t *testing.T) {
	for _, c := range []struct {
		name            string
		bad, taken      int // taken: the messages that were finished before the damage
		got, unreadable int
	}{
		{"the only one left", 15, 0, scarredMessages - 1, 1},
		{"a finished one", 15, 20, scarredMessages - 20 - 2, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			x := newScarred(t, 1, c.bad, func(_ *Engine, s store.Session) { take(s, c.taken) })
			x.start()
			logger{x.Engine}.Errorf("background error: %s", x.readAll()) // as after a compaction
			if got := take(x.session(), c.got); got != c.got {
				t.Fatalf("got %d messages, want %d", got, c.got)
			}
			if err := x.sweep(); err != nil {
				t.Fatal(err)
			}
			shut(x.Engine)
			x.start()
			left := scarredMessages - c.taken - c.got - c.unreadable
			if got := take(x.session(), scarredMessages); got != left || x.unreadable != c.unreadable {
				t.Errorf("got %d messages and %d unreadable ones, want %d and %d", got, x.unreadable, left, c.unreadable)
			}
			if err := x.sweep(); err != nil {
				t.Error(err)
			}
			if said := x.log.String(); strings.Contains(said, "carrier") || !strings.Contains(said, "myelin store dump") {
				t.Errorf("the log has Pebble's internals, or no advice:\n%s", said)
			}
		})
	}
}

// TestStartAfterDamageInDeletedRange checks that the store starts if the damaged block has only deleted records.
func TestStartAfterDamageInDeletedRange(t *testing.T) {
	for _, bad := range []int{scarredGroup, 0}[:need.Sample(2)] { // these share their blocks with the records of their groups
		for _, left := range []int{0, 2} { // the segment is deleted, or thinned out
			x := newScarred(t, 1, bad, func(e *Engine, s store.Session) {
				take(s, scarredMessages-left)
				if err := e.sweep(); err != nil {
					t.Fatal(err)
				}
			})
			x.start()
			if got := take(x.session(), scarredMessages); got != left || x.unreadable != 0 {
				t.Errorf("got %d messages and %d unreadable ones, want %d and none", got, x.unreadable, left)
			}
		}
	}
}

// readAll returns the error of a read of all messages.
func (x *scarred) readAll() error {
	return eachRecord(x.db, withPrefix('m'), func(_, _ []byte) error { return nil })
}

// TestDamagedTargetsPreventStart checks that the store does not start if it cannot tell whose messages it has.
func TestDamagedTargetsPreventStart(t *testing.T) {
	x := newScarred(t, 1, scarredGroup, func(*Engine, store.Session) {})
	_, err := Open(Options{Dir: "data", FS: x.fs})
	if damage, ok := errors.AsType[*DamageError](err); !ok || !strings.HasSuffix(damage.File, ".sst") {
		t.Errorf("got %v", err)
	}
}

// TestDamagedMessageInFlight checks that the store starts without a damaged message that was in flight. With QoS 2, the
// client may hold its identifier, which must be released.
func TestDamagedMessageInFlight(t *testing.T) {
	for qos, want := range map[packet.QoS][]string{1: {"1 false", "2 false", "4 false"}, 2: {"1 false", "2 false", "3 true", "4 false"}} {
		x := newScarred(t, qos, 2, func(_ *Engine, s store.Session) {
			buf := make([]store.Delivery, 1)
			for id := range uint16(4) {
				next(s, buf, 0)
				do(t, func(w store.Completer) (bool, error) { return s.RecordPublish(buf[0].LSN, id+1, w, 0), nil })
			}
		})
		x.start()
		var got []string
		for _, o := range x.out {
			got = append(got, fmt.Sprint(o.ID, o.PubrecSeen))
		}
		if !slices.Equal(got, want) || x.unreadable != 1 {
			t.Errorf("QoS %d: in flight %q, want %q; %d unreadable", qos, got, want, x.unreadable)
		}
		if n := take(x.session(), scarredMessages); n != scarredMessages-4 {
			t.Errorf("QoS %d: %d more messages", qos, n)
		}
	}
}
