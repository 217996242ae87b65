package disk

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestLedgerOutlastsPowerFailures cuts the power amid acknowledgements, full queues, expiry, withdrawals and the end of
// sessions. Rows and queues must agree, and an outcome that was shown must stay.
func TestLedgerOutlastsPowerFailures(t *testing.T) {
	for seed := range uint64(max(3, need.Sample(40))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := &ledgerWorld{t: t, r: rand.New(rand.NewPCG(seed, 139)), fs: vfs.NewCrashableMem(), owed: map[outcome.Key][]string{}}
			w.start()
			defer func() { shut(w.e) }()
			for round := 0; round < 8 && !t.Failed(); round++ {
				for range w.r.IntN(60) {
					w.step()
				}
				w.crash()
			}
			for _, id := range ledgerClients {
				for w.answer(id) {
				}
			}
			if all := w.compare(); slices.ContainsFunc(all, func(o outcome.Outcome) bool { return o.State == "waiting" }) {
				t.Errorf("the queues are empty, but rows wait: %v", all)
			}
		})
	}
}

var ledgerClients = []string{"a", "b", "c"}

// ledgerWorld performs random operations on tracked messages. It waits only for the commits of messages and claims.
type ledgerWorld struct {
	t        *testing.T
	r        *rand.Rand
	fs       *vfs.MemFS
	e        *Engine
	sessions map[string]store.Session
	made     int
	owed     map[outcome.Key][]string // the states and reasons that each row may have
}

func (w *ledgerWorld) start() {
	var err error
	w.e, err = Open(Options{Dir: "data", FS: w.fs, CacheBytes: 2000, Limits: session.Limits{Messages: 6}, Now: func() uint32 { return 0 }})
	if err != nil {
		w.t.Fatal(err)
	}
	w.sessions = map[string]store.Session{}
	for _, id := range ledgerClients {
		w.sessions[id] = claim(w.t, w.e, durableClaim(id)).s
	}
}

func (w *ledgerWorld) step() {
	id := ledgerClients[w.r.IntN(len(ledgerClients))]
	switch n := w.r.IntN(20); {
	case n < 8:
		w.publish()
	case n < 16:
		w.answer(id)
	case n < 17:
		message := commandID(w.made - w.r.IntN(3))
		w.allow("dropped withdrawn", func(k outcome.Key) bool { return k.ID == message })
		if _, err := w.e.WithdrawTracked(w.t.Context(), []outcome.ID{message}, false); err != nil {
			w.t.Fatal(err)
		}
	case n < 18:
		w.allow("dropped session ended", func(k outcome.Key) bool { return k.Client == id })
		w.sessions[id].End(nil, 0)
		w.sessions[id] = claim(w.t, w.e, durableClaim(id)).s
	default:
		keys, _ := w.e.ledger.Unpublished()
		w.e.MarkPublished(w.t.Context(), keys)
	}
}

func (w *ledgerWorld) allow(fate string, applies func(outcome.Key) bool) {
	for k := range w.owed {
		if applies(k) {
			w.owed[k] = append(w.owed[k], fate)
		}
	}
}

func (w *ledgerWorld) publish() {
	w.made++
	expires := w.r.IntN(5) == 0
	m, err := packet.NewPublish(&packet.Message{Topic: "t", QoS: 1, Expiry: 1, HasExpiry: expires}, 1000)
	if err != nil {
		w.t.Fatal(err)
	}
	var to []store.Target
	for _, id := range ledgerClients[w.r.IntN(len(ledgerClients)):] {
		for range 1 + w.r.IntN(5)/4 { // sometimes with overlapping subscriptions
			to = append(to, store.Target{To: w.sessions[id], QoS: 1})
		}
		fates := []string{"waiting ", "dropped queue full"}
		if expires {
			fates = append(fates, "dropped expired")
		}
		w.owed[outcome.Key{ID: commandID(w.made), Client: id}] = fates
	}
	w.owed[outcome.Key{ID: commandID(w.made), Client: "direct"}] = []string{"waiting ", "dropped broker failed"}
	sendCommand(w.t, w.e, w.made, m, to, "direct")
	if w.r.IntN(2) == 0 {
		w.allow("sent ", func(k outcome.Key) bool { return k == outcome.Key{ID: commandID(w.made), Client: "direct"} })
		w.e.SettleDirect(commandID(w.made), "direct", outcome.Fate{State: outcome.Sent})
	}
}

// answer acknowledges or rejects the next message of a client, and reports whether more are queued.
func (w *ledgerWorld) answer(id string) (more bool) {
	buf := make([]store.Delivery, 1)
	n, more := next(w.sessions[id], buf, 2000)
	for _, d := range buf[:n] {
		fate := outcome.Answer([]packet.Reason{packet.Success, packet.NotAuthorized}[w.r.IntN(2)])
		w.allow(fate.State.String()+" ", func(k outcome.Key) bool { return k == outcome.Key{ID: store.TrackedID(d.Msg), Client: id} })
		w.sessions[id].Settle(d.LSN, fate)
	}
	return more
}

func (w *ledgerWorld) crash() {
	shown := w.e.ledger.Query(outcome.Query{Limit: math.MaxInt16}).Items
	w.fs = w.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * w.r.IntN(2), RNG: rand.New(rand.NewPCG(w.r.Uint64(), 0))})
	shut(w.e)
	expectNoFaults(w.t, "data", w.fs)
	w.start()
	after := w.compare()
	for i, o := range shown {
		if o.State != "waiting" && !w.t.Failed() && !reflect.DeepEqual(o, after[i]) {
			w.t.Errorf("the outcome %+v has become %+v", o, after[i])
		}
	}
}

// compare checks that each recipient has one row, with a fate that has happened. It returns the rows.
func (w *ledgerWorld) compare() []outcome.Outcome {
	all := durableOutcomes(w.t, w.e)
	if len(all) != len(w.owed) {
		w.t.Errorf("%d rows, want %d", len(all), len(w.owed))
	}
	for _, o := range all {
		k := outcome.Key{Client: o.Client}
		if err := k.ID.UnmarshalText([]byte(o.ID)); err != nil || !slices.Contains(w.owed[k], o.State+" "+o.Reason) {
			w.t.Errorf("got %+v, want one of %q", o, w.owed[k])
		}
	}
	return all
}
