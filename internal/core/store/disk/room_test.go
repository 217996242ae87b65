package disk

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestRemoveFromTheMiddle lets messages expire and move between two queues, among deliveries. After a crash each queue
// must have exactly the rest, with their groups.
func TestRemoveFromTheMiddle(t *testing.T) {
	type queued struct {
		body            string
		group, deadline uint32
	}
	for seed := range uint64(25) {
		var now atomic.Uint32
		r := rand.New(rand.NewPCG(seed, 0))
		fs := vfs.NewCrashableMem()
		e := open(t, Options{Dir: "data", FS: fs, Now: now.Load, SegmentMessages: 8}, storetest.Limits{})
		var sessions [2]store.Session
		var waiting, unacked [2][]queued
		for i := range sessions {
			sessions[i] = claim(t, e, store.ClaimRequest{ClientID: fmt.Sprint(i), Expiry: 100}).s
		}
		for step := range 120 {
			i := r.IntN(2)
			group := uint32(r.IntN(3))
			switch r.IntN(10) {
			case 0:
				now.Add(1)
				e.DropExpired()
				for i := range waiting {
					waiting[i] = slices.DeleteFunc(waiting[i], func(x queued) bool { return x.deadline != 0 && x.deadline <= now.Load() })
				}
			case 1:
				some, _ := sessions[i].SharedDeliveries(func(g uint32) bool { return g == group }, 0)
				var moves []store.Move
				for _, d := range some {
					to := store.Target{To: sessions[1-i], QoS: 1, Flags: d.Flags, Group: d.Group}
					moves = append(moves, store.Move{Delivery: d, To: to})
				}
				e.HandOn(sessions[i], moves)
				waiting[i] = slices.DeleteFunc(waiting[i], func(x queued) bool {
					if group != 0 && x.group == group {
						waiting[1-i] = append(waiting[1-i], x)
					}
					return group != 0 && x.group == group
				})
			case 2, 3:
				var d [1]store.Delivery
				if n, _ := next(sessions[i], d[:], now.Load()); n == 1 && r.IntN(4) > 0 {
					sessions[i].Ack(d[0].LSN)
				} else if n == 1 {
					unacked[i] = append(unacked[i], waiting[i][0])
				}
				waiting[i] = waiting[i][min(1, len(waiting[i])):]
			default:
				x := queued{body: fmt.Sprint(step), group: group}
				m := packet.Message{Topic: "t", QoS: 1, Payload: fmt.Append(nil, step)}
				m.Expiry, m.HasExpiry = uint32(1+r.IntN(4)), r.IntN(2) == 0
				if m.HasExpiry {
					x.deadline = now.Load() + m.Expiry + 1
				}
				p, _ := packet.NewPublish(&m, now.Load())
				to := store.Target{To: sessions[i], QoS: 1, Group: group, Flags: uint8(min(group, 1)) * store.Shared}
				must(t, func(c store.Completer) (bool, error) { return e.Publish(p, []store.Target{to}, store.Inbound{}, c, 0) })
				waiting[i] = append(waiting[i], x)
			}
		}
		claim(t, e, store.ClaimRequest{ClientID: "commit", Expiry: 1})
		recovered := after(t, fs)
		for i := range sessions {
			var got, want []string
			for _, x := range slices.Concat(unacked[i], waiting[i]) {
				want = append(want, fmt.Sprint(x.body, " of ", x.group))
			}
			for buf, left := make([]store.Delivery, 16), true; left; {
				var n int
				n, left = next(recovered[fmt.Sprint(i)].Session, buf, 0)
				for _, d := range buf[:n] {
					got = append(got, fmt.Sprint(string(d.Msg.Payload()), " of ", d.Group))
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, session %d:\n got %q\nwant %q", seed, i, got, want)
			}
		}
		shut(e)
	}
}
