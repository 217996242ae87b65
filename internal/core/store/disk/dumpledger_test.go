package disk

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

func commandID(number int) outcome.ID { return outcome.NewID(time.Unix(0, 0), uint64(number)) }

// sendCommand publishes a tracked message, and waits for its commit. direct has the clients that get it directly.
func sendCommand(t testing.TB, e *Engine, number int, m *packet.Publish, to []store.Target, direct ...string) {
	t.Helper()
	head := outcome.Head{
		ID: commandID(number), Topic: string(m.Topic()), Published: 1234, Sender: "app", Correlation: []byte{0xFF}, Retain: m.Retain(),
	}
	m = store.Stamp{Millis: head.Published, Publisher: head.Sender, ID: head.ID}.On(m)
	in := store.Inbound{Tracking: &store.Tracking{Head: head, MaxSize: math.MaxInt32, Direct: direct}}
	if err := do(t, func(c store.Completer) (bool, error) { return e.Publish(m, to, in, c, 0) }); err != nil {
		t.Fatal(err)
	}
}

// durableOutcomes waits for the commit of the ledger, and returns its rows.
func durableOutcomes(t testing.TB, e *Engine) []outcome.Outcome {
	t.Helper()
	if err := e.SyncLedger(context.Background()); err != nil {
		t.Fatal(err)
	}
	return e.ledger.Query(outcome.Query{Limit: 10_000}).Items
}

func expectCommands(t testing.TB, e *Engine, want string) {
	t.Helper()
	var all []string
	for _, o := range durableOutcomes(t, e) {
		line := strings.Join(strings.Fields(fmt.Sprint(o.Topic, " ", o.Client, " ", o.State, " ", o.Reason)), " ")
		if o.Uncertain {
			line += " uncertain"
		}
		all = append(all, line)
	}
	if got := strings.Join(all, ", "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// storeWithCommands returns a directory with pruned, published, unpublished and waiting rows.
func storeWithCommands(t *testing.T) (dir string) {
	dir = t.TempDir()
	e := open(t, Options{Dir: dir, MemTableBytes: smallLogs, Forwards: new(store.Forwards)}, storetest.Limits{})
	defer shut(e)
	e.o.Forwards.Set(store.LeafID, 1<<20)
	leaf := claim(t, e, store.ClaimRequest{ClientID: store.LeafID, Expiry: 100, Connection: store.ForwardConnection(1 << 20)}).s
	a := claim(t, e, durableClaim("a")).s
	b := claim(t, e, durableClaim("b")).s
	b.Detach(neverEnds, false, nil, 0)
	both := []store.Target{{To: a, QoS: 1}, {To: b, QoS: 1}}
	answer := func(code packet.Reason) {
		buf := make([]store.Delivery, 1)
		next(a, buf, 1000)
		a.Settle(buf[0].LSN, outcome.Answer(code))
		durableOutcomes(t, e)
	}
	markPublished := func() {
		keys, _ := e.ledger.Unpublished()
		e.MarkPublished(t.Context(), keys)
	}
	sendCommand(t, e, 1, message(t, "one", "x", 1, false), both)
	answer(packet.Success)
	markPublished()
	e.Prune(t.Context(), e.ledger.Garbage(math.MaxInt64, math.MaxInt64))
	sendCommand(t, e, 2, message(t, "two", "x", 1, true), append(both, store.Target{To: leaf, QoS: 1}))
	answer(packet.NotAuthorized)
	markPublished()
	sendCommand(t, e, 3, message(t, "three", "x", 1, false), nil)
	return dir
}

func TestRestoreKeepsOutcomes(t *testing.T) {
	want := dumped(t, storeWithCommands(t))
	dir, n := restore(t, bytes.NewReader(want))
	withoutPositions := strings.NewReplacer(`"position":1,`, "", `"position":2,`, "") // a restore pins them
	if got := withoutPositions.Replace(withoutIDs(dumped(t, dir))); got != withoutIDs(want) || n.Tracked != 3 {
		t.Errorf("%d tracked messages:\n%s\nwant 3:\n%s", n.Tracked, got, want)
	}
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	expectCommands(t, e, "three unmatched, two a rejected, two b waiting, one b waiting")
	if keys, _ := e.ledger.Unpublished(); !slices.Equal(keys, []outcome.Key{{ID: commandID(3)}}) {
		t.Errorf("%v are to be published, want only the third message", keys)
	}
	if p := e.ledger.Query(outcome.Query{}); p.Counts.Acknowledged != 1 || !p.Incomplete {
		t.Errorf("got %+v, want the count of the pruned row", p)
	}
	b := claim(t, e, durableClaim("b")).s
	buf := make([]store.Delivery, 1)
	next(b, buf, 1000)
	b.Ack(buf[0].LSN)
	claim(t, e, durableClaim("late")).s.QueueRetained("two", store.Target{QoS: 1})
	expectCommands(t, e, "three unmatched, two a rejected, two b waiting, two late waiting, one b acknowledged")
}

func TestRestoreKeepsTheOutcomesOfABridge(t *testing.T) {
	const id = store.ForwardPrefix + "north"
	dir := t.TempDir()
	o := Options{Dir: dir, MemTableBytes: smallLogs, Forwards: new(store.Forwards)}
	o.Forwards.Set(id, 1<<20)
	o.Forwards.SetBridge(id, true)
	e := open(t, o, storetest.Limits{})
	connection := store.ForwardConnection(1 << 20)
	connection.Address = store.BridgeAddress
	bridge := claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 100, Connection: connection}).s
	sendCommand(t, e, 1, message(t, "one", "x", 1, false), []store.Target{{To: bridge, QoS: 1}})
	shut(e)

	dir, _ = restore(t, bytes.NewReader(dumped(t, dir)))
	e = open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	expectCommands(t, e, "one $forward/north waiting")
}

func TestRestoreClosesRowsWithoutMessages(t *testing.T) {
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(string(dumped(t, storeWithCommands(t))))), func(line string) bool {
		return strings.HasPrefix(line, `{"type":"queued"`) && strings.Contains(line, `"topic":"one"`)
	})
	dir, _ := restore(t, strings.NewReader(strings.Join(lines, "")))
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	expectCommands(t, e, "three unmatched, two a rejected, two b waiting, one b dropped unknown uncertain")
}

func TestRestoreRefusesWrongOutcomes(t *testing.T) {
	const id = `"id":"00000000000000000000000000000001"`
	const head = `{"type":"tracked",` + id + `,"topic":"t","received":"2026-01-02T03:04:05Z"}` + "\n"
	row := func(fields string) string { return `{"type":"outcome",` + id + `,"client_id":"a",` + fields + "}\n" }
	waiting := row(`"state":"waiting"`)
	queued := `{"type":"queued","client_id":"a","delivery_qos":1,"topic":"t","qos":1}` + "\n"
	for _, x := range []struct{ text, want string }{
		{waiting, "line 1: the outcome does not follow"},
		{head + waiting + waiting, `has an outcome for client "a" already`},
		{head + waiting + head, "is in the dump twice"},
		{aSession + queued + head, "line 3: a tracked message comes after queued ones"},
		{head + row(`"state":"done"`), `state "done" is not known`},
		{head + row(`"state":"sent"`), "another state and a time"},
		{head + row(`"state":"dropped","time":"2026-01-02T03:04:05Z","reason":"rain"`), `reason "rain" is not known`},
		{strings.Replace(head, `"t"`, `"#"`, 1), "line 1: topic: "},
		{strings.Replace(head, `"t"`, `"t","pruned":{"sent":-1}`, 1), "out of range"},
		{strings.Replace(head, "0001", "1", 1), "32 hexadecimal digits"},
	} {
		_, err := Restore(t.Context(), filepath.Join(t.TempDir(), "new"), strings.NewReader(x.text))
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%q: %v, want %s", x.text, err, x.want)
		}
	}
}

func TestCheckComparesRowsWithQueues(t *testing.T) {
	whole := storeWithCommands(t)
	if sum := expectNoFaults(t, whole, nil); sum.Tracked != 3 || sum.Outcomes != 4 {
		t.Errorf("got %+v, want 3 tracked messages with 4 outcomes", sum)
	}
	id := commandID(2)
	rowOfB := slices.Concat([]byte{ledgerPrefix}, id[:], []byte("\x01b"))
	for want, damage := range map[string]func(db *pebble.DB) error{
		"but no outcome waits for it": func(db *pebble.DB) error { return db.Delete(rowOfB, nil) },
		outcome.ErrDamaged.Error():    func(db *pebble.DB) error { return db.Set(rowOfB, []byte{9}, nil) },
		"which is not in the queue":   func(db *pebble.DB) error { return db.DeleteRange([]byte("m"), []byte("n"), nil) },
	} {
		dir, _ := restore(t, bytes.NewReader(dumped(t, whole)))
		e := open(t, Options{Dir: dir, MemTableBytes: smallLogs}, storetest.Limits{})
		if err := damage(e.db); err != nil {
			t.Fatal(err)
		}
		shut(e)
		got := faults(t, dir)
		if !strings.Contains(got, want) || !strings.Contains(got, id.String()+` for client "b"`) {
			t.Errorf("got the faults %q, want %q for the row of b", got, want)
		}
		restore(t, bytes.NewReader(dumped(t, dir))) // it has no faults
	}
}
