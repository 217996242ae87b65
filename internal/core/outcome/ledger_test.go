package outcome

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// book is a ledger with the records that it has saved.
type book struct {
	*Ledger
	records  map[string]string
	retained ID
	now      int64
}

func newBook() *book {
	b := &book{records: map[string]string{}}
	b.Ledger = New(Options{
		IsRecipient: func(client string) bool { return client != "sink" },
		RetainedID:  func(string) ID { return b.retained },
	})
	return b
}

func idOf(n int) ID { return NewID(time.Unix(int64(n), 0), 7) }

func (b *book) begin(n int) ID {
	b.Begin(Head{ID: idOf(n), Topic: fmt.Sprint("cmd/", n%2), Retain: true}, false)
	return idOf(n)
}

// commit takes the steps that follow a series of changes.
func (b *book) commit() {
	b.now++
	b.Close(b.now)
	b.Save(func(key, value []byte) {
		if value == nil {
			delete(b.records, string(key))
		} else {
			b.records[string(key)] = string(value)
		}
	})
	b.Confirm()
}

// reopened returns a ledger that has loaded the saved records.
func (b *book) reopened() (*Ledger, error) {
	l := New(b.o)
	for _, key := range slices.Sorted(maps.Keys(b.records)) {
		if err := l.Load([]byte(key), []byte(b.records[key])); err != nil {
			return nil, fmt.Errorf("record %x: %w", key, err)
		}
	}
	l.Loaded()
	return l, nil
}

func (b *book) publishAll() {
	for keys, _ := b.Unpublished(); len(keys) > 0; keys, _ = b.Unpublished() {
		b.MarkPublished(keys)
	}
}

func (b *book) pruneAll(before, limit int64) {
	for g := b.Garbage(before, limit); !g.IsEmpty(); g = b.Garbage(before, limit) {
		b.Prune(g)
	}
}

func describe(l *Ledger) string {
	var lines []string
	for _, o := range l.Query(Query{Limit: 100}).Items {
		line := strings.TrimSpace(o.Client + " " + o.State + " " + o.Reason)
		if o.Uncertain || o.Retained {
			line += "?"
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, ", ")
}

var (
	acknowledged = Answer(packet.Success)
	sent         = Fate{State: Sent}
	expired      = Drop(event.DropExpired, false)
	overflowed   = Drop(event.DropQueueFull, true)
)

func TestTheFatesOfCopiesDecideARow(t *testing.T) {
	for _, c := range []struct {
		fates []Fate // of the first of two copies, and of the second
		want  string
	}{
		{nil, "a waiting"},
		{[]Fate{expired}, "a waiting"},
		{[]Fate{sent}, "a waiting"},
		{[]Fate{acknowledged}, "a acknowledged"},
		{[]Fate{Answer(packet.NotAuthorized), acknowledged}, "a rejected"},
		{[]Fate{expired, acknowledged}, "a acknowledged"},
		{[]Fate{sent, expired}, "a sent"},
		{[]Fate{expired, sent}, "a sent"},
		{[]Fate{overflowed, expired}, "a dropped expired?"},
	} {
		b := newBook()
		id := b.begin(1)
		b.Add(id, "a", Copy{1, 1})
		b.Add(id, "a", Copy{1, 2})
		for i, f := range c.fates {
			b.commit()
			b.Settle(Copy{1, uint64(i + 1)}, f)
		}
		b.commit()
		if got := describe(b.Ledger); got != c.want {
			t.Errorf("%v: got %q, want %q", c.fates, got, c.want)
		}
	}
}

func TestNothingIsShownBeforeItIsDurable(t *testing.T) {
	b := newBook()
	id := b.begin(1)
	b.Add(id, "a", Copy{1, 1})
	b.Close(1)
	later := b.begin(2) // it belongs to the next commit
	b.Add(later, "b", Copy{2, 2})
	if got := describe(b.Ledger); got != "" {
		t.Errorf("got %q before the commit, want nothing", got)
	}
	b.Confirm()
	b.Settle(Copy{1, 1}, acknowledged)
	if got := describe(b.Ledger); got != "a waiting" {
		t.Errorf("got %q after the first commit, want only the first message", got)
	}
	b.Close(2)
	if keys, _ := b.Unpublished(); len(keys) > 0 || describe(b.Ledger) != "a waiting" {
		t.Errorf("got %q and %v during the second commit, want no outcome", describe(b.Ledger), keys)
	}
	hasOutcomes := b.Confirm()
	if got := describe(b.Ledger); !hasOutcomes || got != "b waiting, a acknowledged" {
		t.Errorf("got %q and %v after the second commit, want an outcome to publish", got, hasOutcomes)
	}
}

func TestMessagesWithoutRecipients(t *testing.T) {
	b := newBook()
	b.Add(b.begin(1), "sink", Copy{1, 1})
	b.retained = b.begin(2)
	b.Begin(Head{ID: idOf(3)}, true)
	moved := b.begin(4)
	b.Add(moved, "a", Copy{2, 2})
	b.commit()
	b.Move(moved, Holder{"a", Copy{2, 2}}, Holder{"sink", Copy{1, 3}}, false)
	b.commit()
	if got, want := describe(b.Ledger), "unmatched, unmatched?, unmatched"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSentCopyThatMovesMakesDropUncertain(t *testing.T) {
	b := newBook()
	unsent := Drop(event.DropQueueFull, false)
	id := b.begin(1)
	b.Add(id, "a", Copy{1, 1})
	b.Miss(id, "a", unsent)
	b.Add(id, "b", Copy{2, 1})
	b.Add(id, "b", Copy{2, 2})
	b.commit()
	b.Move(id, Holder{"a", Copy{1, 1}}, Holder{"c", Copy{3, 1}}, true)
	b.Move(id, Holder{"b", Copy{2, 1}}, Holder{"c", Copy{3, 2}}, true)
	b.Settle(Copy{2, 2}, unsent)
	b.commit()
	if got, want := describe(b.Ledger), "a dropped queue full?, b dropped queue full?, c waiting"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRecoverClosesLostCopies(t *testing.T) {
	b := newBook()
	id := b.begin(1)
	b.Add(id, "direct", Copy{})
	b.Add(id, "missing", Copy{1, 1})
	b.Add(id, "queued", Copy{2, 1})
	b.Add(id, "queued", Copy{})
	b.commit()
	l, err := b.reopened()
	if err != nil {
		t.Fatal(err)
	}
	b.Ledger = l
	b.Recover(func(c Copy) bool { return c.Session == 2 })
	b.commit()
	if got, want := describe(l), "direct dropped broker failed?, missing dropped unknown?, queued waiting"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPruningKeepsTheCountsAndWhatWaits(t *testing.T) {
	b := newBook()
	id := b.begin(1)
	for i := range 100 {
		b.Miss(id, fmt.Sprint("pump-", i), expired)
	}
	b.Add(id, "slow", Copy{1, 1})
	b.commit()
	b.pruneAll(0, 0)
	if rows := b.Usage().Rows; rows != 101 {
		t.Fatalf("%d rows are left, want all, because none is published", rows)
	}
	b.publishAll()
	b.pruneAll(0, 0)
	want := Page{Messages: 1, Counts: Counts{Waiting: 1, Dropped: 100}, Incomplete: true}
	if got := b.Query(Query{}); !reflect.DeepEqual(got, want) || describe(b.Ledger) != "slow waiting" {
		t.Errorf("got %+v with %q, want %+v with the row that waits", got, describe(b.Ledger), want)
	}
	if b.Add(id, "pump-1", Copy{2, 2}) {
		t.Error("a client whose row is pruned gets a second one")
	}
	b.Settle(Copy{1, 1}, acknowledged)
	b.commit()
	b.publishAll()
	b.pruneAll(b.now+1, 1<<20)
	b.commit()
	if usage := b.Usage(); usage != (Usage{}) || len(b.records) > 0 {
		t.Errorf("got %+v and %d records, want nothing", usage, len(b.records))
	}
}

func TestPagesListEachRowOnce(t *testing.T) {
	b := newBook()
	var want []string
	for n := 2*messagesAtOnce + 5; n > 0; n-- {
		id := b.begin(n)
		recipients := 1
		if n%500 == 1 {
			recipients = 700
		}
		for i := range recipients {
			client := fmt.Sprintf("%03d", i*3%recipients)
			b.Miss(id, client, sent)
			b.Add(id, "waits-"+client, Copy{})
			if n%2 == 1 {
				want = append(want, fmt.Sprintf("%s %03d", id, i))
			}
		}
	}
	b.commit()
	var got []string
	q := Query{Selection: Selection{Filter: "+/1"}, States: []State{Sent}, Limit: 97}
	for more := true; more; more = q.After != (Key{}) {
		p := b.Query(q)
		if p.Counts != (Counts{Waiting: len(want), Sent: len(want)}) {
			t.Fatalf("got %+v, want %d in each of two states", p.Counts, len(want))
		}
		for _, o := range p.Items {
			got = append(got, o.ID+" "+o.Client)
		}
		q.After = p.Next
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages have %d rows, want these %d in order", len(got), len(want))
	}
	if got := b.Query(Query{Client: "699"}).Counts; got != (Counts{Sent: 5}) {
		t.Errorf("got %+v for one client, want 5 that were sent", got)
	}
}

// The numbers are stored, so new states and reasons have to be added at the end.
func TestStoredNumbers(t *testing.T) {
	var names []string
	for r := range Reason(19) {
		names = append(names, r.String())
	}
	const want = "queue full,slow consumer,expired,too large,denied,retained full,no member,session ended,refused,unreadable," +
		"slow subscriber,disk full,over quota,overload,hook,withdrawn,rejected,outcomes full,unsubscribed"
	if got := strings.Join(names, ","); got != want {
		t.Errorf("got the reasons %s, want %s", got, want)
	}
	f, err := ParseFate([]byte{4, 0, 0xFE, 1, 0})
	if err != nil || f != Drop(BrokerFailed, true) {
		t.Errorf("got %+v, %v, want an uncertain drop because the broker has failed", f, err)
	}
}

func TestTheJSONOfAnOutcome(t *testing.T) {
	h := Head{ID: idOf(1), Topic: "cmd/a", Published: 1000, Sender: "app", Correlation: []byte("job 7")}
	got, err := json.Marshal(h.outcome("pump", Answer(packet.NotAuthorized), 2500))
	const want = `{"id":"000000003b9aca000000000000000007","topic":"cmd/a","published":"1970-01-01T00:00:01Z","sender":"app",` +
		`"correlation":"job 7","client":"pump","time":"1970-01-01T00:00:02.5Z","state":"rejected","code":135}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

// Whatever happens, an outcome never changes, the counts and sizes agree with the rows, and the records hold it all.
func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := newBook()
		messages := 0
		position := uint64(0)
		final := map[Key]Outcome{}
		id := func(t *rapid.T) ID { return idOf(rapid.IntRange(1, messages+1).Draw(t, "message")) }
		client := rapid.SampledFrom([]string{"a", "b", "c", "sink"})
		fate := rapid.SampledFrom([]Fate{acknowledged, sent, expired, overflowed})
		oldCopy := func(t *rapid.T) Copy { return Copy{1, rapid.Uint64Range(0, position).Draw(t, "position")} }
		newCopy := func(t *rapid.T) Copy {
			if rapid.Bool().Draw(t, "direct") {
				return Copy{Session: 1}
			}
			position++
			return Copy{1, position}
		}
		t.Repeat(map[string]func(*rapid.T){
			"begin": func(*rapid.T) {
				messages++
				b.begin(messages)
			},
			"add":            func(t *rapid.T) { b.Add(id(t), client.Draw(t, "client"), newCopy(t)) },
			"miss":           func(t *rapid.T) { b.Miss(id(t), client.Draw(t, "client"), fate.Draw(t, "fate")) },
			"settle":         func(t *rapid.T) { b.Settle(oldCopy(t), fate.Draw(t, "fate")) },
			"settle direct":  func(t *rapid.T) { b.SettleDirect(id(t), client.Draw(t, "client"), fate.Draw(t, "fate")) },
			"settle session": func(t *rapid.T) { b.SettleSession(1, overflowed) },
			"release":        func(t *rapid.T) { b.Release(id(t), client.Draw(t, "client")) },
			"move": func(t *rapid.T) {
				open := b.OpenRows(id(t))
				if len(open) == 0 {
					return
				}
				r := open[0]
				if !b.Query(Query{Selection: Selection{ID: r.ID}}).Incomplete { // a pruned row can come back with a move
					b.Move(r.ID, Holder{r.Client, r.Copies[0]}, Holder{client.Draw(t, "client"), newCopy(t)}, false)
				}
			},
			"publish": func(*rapid.T) { b.publishAll() },
			"prune":   func(t *rapid.T) { b.pruneAll(b.now-3, rapid.Int64Range(0, 4000).Draw(t, "limit")) },
			"commit": func(t *rapid.T) {
				b.commit()
				checkLedger(t, b, final)
			},
		})
	})
}

func checkLedger(t *rapid.T, b *book, final map[Key]Outcome) {
	all := b.Query(Query{Limit: 1000})
	waiting := 0
	for _, o := range all.Items {
		var k Key
		k.Client = o.Client
		if err := k.ID.UnmarshalText([]byte(o.ID)); err != nil {
			t.Fatal(err)
		}
		if before, known := final[k]; known && !reflect.DeepEqual(o, before) {
			t.Fatalf("%+v has become %+v", before, o)
		}
		if o.State == "waiting" {
			waiting++
		} else {
			final[k] = o
		}
	}
	if waiting != all.Counts.Waiting {
		t.Fatalf("%d rows wait, and %d are counted", waiting, all.Counts.Waiting)
	}
	l, err := b.reopened()
	if err != nil {
		t.Fatal(err)
	}
	if loaded := l.Query(Query{Limit: 1000}); !reflect.DeepEqual(loaded, all) || l.Usage() != b.Usage() {
		t.Fatalf("loaded %+v and %+v, want %+v and %+v", loaded, l.Usage(), all, b.Usage())
	}
}

func FuzzLoad(f *testing.F) {
	b := newBook()
	b.Add(b.begin(1), "a", Copy{1, 1})
	b.commit()
	keys := slices.Sorted(maps.Keys(b.records))
	f.Add([]byte(b.records[keys[0]]), []byte(keys[1]), []byte(b.records[keys[1]]))
	f.Fuzz(func(t *testing.T, head, key, row []byte) {
		b := newBook()
		if b.Load([]byte(keys[0]), head) != nil || b.Load(key, row) != nil {
			return
		}
		b.Loaded()
		b.Recover(func(Copy) bool { return false })
		b.commit()
		for _, o := range b.Query(Query{Limit: 10}).Items {
			if o.State == "waiting" {
				t.Errorf("%+v waits without a copy", o)
			}
		}
	})
}
