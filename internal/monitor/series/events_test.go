package series

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"pgregory.net/rapid"

	"github.com/myelin-mqtt/myelin/test/need"
)

// pages returns all events of a query, which it reads page by page.
func pages(t testing.TB, s *Store, q EventQuery) (all []Event) {
	t.Helper()
	for {
		page, next, err := s.Events(q)
		must(t, err)
		all = append(all, page...)
		if next == "" {
			return all
		}
		if len(page) != q.Limit {
			t.Fatalf("a page of %d that is not the last has %d events", q.Limit, len(page))
		}
		q.Cursor = next
	}
}

// TestEvents compares the recorded events, written or not, with a list across restarts.
func TestEvents(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		o := Options{Dir: t.TempDir()}
		s := open(t, o)
		var all []Event
		for i := range rapid.IntRange(0, 40).Draw(r, "events") {
			e := Event{
				Time: day.Add(time.Duration(rapid.IntRange(0, 9).Draw(r, "second")) * time.Second),
				Kind: ProbeEvent, State: ProbeOK, Probe: fmt.Sprint("p", i%3), Text: fmt.Sprint(i),
			}
			s.Note(e)
			all = append(all, e)
			switch rapid.IntRange(0, 9).Draw(r, "then") {
			case 0:
				must(t, s.Close())
				s = open(t, o)
			case 1, 2:
				must(t, s.WriteEvents())
			}
		}
		q := EventQuery{Limit: rapid.IntRange(1, 50).Draw(r, "limit"), OldestFirst: rapid.Bool().Draw(r, "oldest first")}
		want := slices.Clone(all)
		if rapid.Bool().Draw(r, "some") {
			q.From, q.To = day.Add(3*time.Second), day.Add(6*time.Second)
			q.Match = func(e *Event) bool { return e.Probe == "p1" }
			want = slices.DeleteFunc(want, func(e Event) bool { return e.Time.Before(q.From) || !e.Time.Before(q.To) || e.Probe != "p1" })
		}
		slices.SortStableFunc(want, func(a, b Event) int { return a.Time.Compare(b.Time) })
		if !q.OldestFirst {
			slices.Reverse(want)
		}
		if got := pages(t, s, q); len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			r.Fatalf("got  %v\nwant %v", got, want)
		}
	})
}

func TestEventsEnd(t *testing.T) {
	need.Long(t)
	s := open(t, Options{Failed: 24 * time.Hour})
	for i := range 72 {
		s.Note(Event{Time: day.Add(time.Duration(i) * time.Hour), Kind: ProbeEvent, Text: "x"})
	}
	must(t, s.WriteEvents())
	must(t, s.Sweep(day.Add(72*time.Hour)))
	if all := pages(t, s, EventQuery{Limit: 100, OldestFirst: true}); len(all) != 24 || !all[0].Time.Equal(day.Add(48*time.Hour)) {
		t.Errorf("%d events are left, the first of %v", len(all), all[0].Time)
	}
	for range maxNoted + 5 {
		s.Note(Event{Time: day.Add(73 * time.Hour), Text: strings.Repeat("ü", maxText)})
	}
	must(t, s.WriteEvents())
	all := pages(t, s, EventQuery{Limit: 1000, From: day.Add(73 * time.Hour)})
	if len(all) != maxNoted || len(all[0].Text) != maxText+3 {
		t.Errorf("%d of too many events are kept, with texts of %d bytes", len(all), len(all[0].Text))
	}
	// Simulate more events than the database may hold.
	before := len(pages(t, s, EventQuery{Limit: 1000}))
	must(t, s.db.Update(func(tx *bbolt.Tx) error { return setNumber(tx, metaEvents, maxEvents) }))
	s.Note(Event{Time: day.Add(74 * time.Hour), Text: "new"})
	must(t, s.WriteEvents())
	if all := pages(t, s, EventQuery{Limit: 1000}); len(all) != before || all[0].Text != "new" {
		t.Errorf("%d events are left, the last one is %+v, want %d", len(all), all[0], before)
	}
	for _, cursor := range []string{"x", "0011", "{}"} {
		if _, _, err := s.Events(EventQuery{Limit: 1, Cursor: cursor}); !errors.Is(err, ErrCursor) {
			t.Errorf("cursor %q: %v", cursor, err)
		}
	}
}

func TestExportEvents(t *testing.T) {
	s := open(t, Options{})
	want := Event{
		Time: day, Kind: AlertEvent, State: "firing", Probe: "=1+1", Location: "-attic", Alert: "@down",
		Severity: "critical", Notifiers: []string{"+ops", "night"}, Who: "=bea", Text: "=HYPERLINK(\"x\")\n2 < 3",
	}
	s.Note(want)
	for i := range 2500 {
		s.Note(Event{Time: day.Add(time.Duration(i+1) * time.Second), Kind: ProbeEvent, State: ProbeOK, Text: "it works"})
	}
	var b strings.Builder
	must(t, s.ExportEvents(t.Context(), &b, EventQuery{}, false))
	table, err := csv.NewReader(strings.NewReader(b.String())).ReadAll()
	must(t, err)
	if got := strings.Join(table[1], "|"); len(table) != 2502 ||
		got != "2026-12-17T00:00:00Z|alert|firing|'=1+1|'-attic|'@down|critical|'+ops, night|'=bea|'=HYPERLINK(\"x\")\n2 < 3" {
		t.Errorf("%d lines, the second is %s", len(table), got)
	}
	b.Reset()
	must(t, s.ExportEvents(t.Context(), &b, EventQuery{To: day.Add(time.Second)}, true))
	var got Event
	if err := json.Unmarshal([]byte(b.String()), &got); err != nil || !reflect.DeepEqual(got, want) ||
		strings.Count(b.String(), "\n") != 1 {
		t.Errorf("%s %v", &b, err)
	}
}
