package disk

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/limitfs"
)

// home is an engine with a history, whose queue takes 2,000 bytes.
type home struct {
	*Engine
	fs      *limitfs.FS
	history store.Session
	lossMu  sync.Mutex
	lost    []string
}

func newHome(t *testing.T, limits session.Limits) *home {
	h := &home{fs: limitfs.New(vfs.NewMem(), 100<<20)}
	forwards := new(store.Forwards)
	forwards.Set(store.HistoryID, 2000)
	forwards.History.Store(true)
	h.Engine = openWithLimitedSpace(t, h.fs, Options{Forwards: forwards, Limits: limits, OnDrop: h.dropped})
	h.history = h.session(t, store.HistoryID)
	return h
}

func (h *home) session(t *testing.T, id string) store.Session {
	return claim(t, h.Engine, store.ClaimRequest{ClientID: id, Expiry: 100}).s
}

func (h *home) dropped(clientID string, _ *packet.Publish, why store.Reason) {
	h.lossMu.Lock()
	defer h.lossMu.Unlock()
	h.lost = append(h.lost, fmt.Sprint(clientID, " ", why))
}

// expectLosses checks that only the history has lost messages.
func (h *home) expectLosses(t *testing.T, n int, why store.Reason) {
	t.Helper()
	h.lossMu.Lock()
	defer h.lossMu.Unlock()
	if want := slices.Repeat([]string{fmt.Sprint(store.HistoryID, " ", why)}, n); !slices.Equal(h.lost, want) {
		t.Errorf("lost %q, want %q", h.lost, want)
	}
}

func TestANearlyFullDiskServesSubscribersThatKeepUp(t *testing.T) {
	h := newHome(t, session.Limits{})
	lamp := h.session(t, "lamp")
	button := h.session(t, "switch")
	h.fs.SetFree(1<<20 - 1)
	h.awaitState(t, store.Full)
	var want []string
	for i := range session.KeepsUpMessages {
		want = append(want, fmt.Sprint(i))
		m := message(t, "lamp/set", want[i], 2, true)
		to := []store.Target{{To: h.history, QoS: 1}, {To: lamp, QoS: 2}}
		if err := do(t, func(c store.Completer) (bool, error) {
			return h.Publish(m, to, store.Inbound{From: button, ID: uint16(i + 1)}, c, 0)
		}); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
	}
	bodies(lamp) // it does not acknowledge them
	if err := h.push(t, message(t, "lamp/set", "late", 1, false), h.history, lamp); err != store.ErrFull {
		t.Errorf("a subscriber that has stopped makes Publish return %v, want ErrFull", err)
	}
	h.expectLosses(t, len(want), store.DiskFull)
	shut(h.Engine)
	h.Engine = openWithLimitedSpace(t, h.fs, Options{})
	if got := bodies(h.session(t, "lamp")); !slices.Equal(got, want) {
		t.Errorf("after a restart the lamp gets %q, want %q", got, want)
	}
}

func TestTheHistoryDoesNotFillTheDisk(t *testing.T) {
	h := newHome(t, session.Limits{})
	away := h.session(t, "away")
	away.Detach(100, false, nil, 0)
	h.fs.SetFree(session.HistoryFloor(1<<20) - 1)
	h.space.update()
	if err := h.push(t, message(t, "t", "x", 1, false), h.history, away); err != nil {
		t.Error(err)
	}
	h.expectLosses(t, 1, store.DiskFull)
}

func TestTheHistoryHoldsUpNoMessageWhileACommitWaits(t *testing.T) {
	h := newHome(t, session.Limits{})
	h.space.log.Add(1) // as if the log waited for room
	defer h.space.log.Add(-1)
	h.mu.Lock()
	acknowledged := make(result, 1)
	h.put(message(t, "t", "x", 1, false), []store.Target{{To: h.history, QoS: 1}}, session.Offer{Size: 2}, false, acknowledged, 0)
	h.mu.Unlock()
	h.reportDelays()
	if err := <-acknowledged; err != nil {
		t.Error(err)
	}
}

func TestTheQueueOfTheHistoryCostsOthersNothing(t *testing.T) {
	for _, policy := range []session.Policy{session.DropOldest, session.DropNew, session.Refuse} {
		h := newHome(t, session.Limits{Policy: policy, TotalMessages: 5})
		away := h.session(t, "away")
		away.Detach(100, false, nil, 0)
		for i := range 5 { // the history has room for three
			if err := h.push(t, message(t, "t", strings.Repeat("x", 600), 1, false), h.history, away); err != nil {
				t.Fatalf("policy %d, message %d: %v", policy, i, err)
			}
		}
		h.expectLosses(t, 2, store.QueueFull)
		_ = h.push(t, message(t, "t", "x", 1, false), away) // this one is beyond the limit
		if kept, _ := h.history.Queued(); kept != 3 {
			t.Errorf("policy %d: the history has %d messages, want 3", policy, kept)
		}
	}
}

// TestTheHistoryKeepsExpiredMessages checks the messages that wait for the history again after a restart.
func TestTheHistoryKeepsExpiredMessages(t *testing.T) {
	h := newHome(t, session.Limits{})
	m, err := packet.NewPublish(&packet.Message{Topic: "t", Payload: []byte("on"), QoS: 1, Expiry: 1, HasExpiry: true}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := h.push(t, m, h.history, h.session(t, "lamp")); err != nil {
		t.Fatal(err)
	}
	shut(h.Engine)
	h.Engine = openWithLimitedSpace(t, h.fs, Options{Forwards: h.o.Forwards})
	h.DropExpired()
	if got := bodies(h.session(t, store.HistoryID)); !slices.Equal(got, []string{"on"}) {
		t.Errorf("the history gets %q, want the message", got)
	}
	if got := bodies(h.session(t, "lamp")); len(got) > 0 {
		t.Errorf("the lamp gets %q, want nothing", got)
	}
}
