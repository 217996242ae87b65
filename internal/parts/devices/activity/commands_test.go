package activity

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// command is a tracked message for a test. A zero fate waits.
type command struct {
	after time.Duration // noon
	topic string
	fates map[string]outcome.Fate
}

func ledgerOf(commands ...command) *outcome.Ledger {
	l := outcome.New(outcome.Options{IsRecipient: func(string) bool { return true }, Volatile: true})
	for i, c := range commands {
		at := noon.Add(c.after)
		id := outcome.NewID(at, uint64(i))
		l.Begin(outcome.Head{ID: id, Topic: c.topic, Published: at.UnixMilli()}, false)
		for client, fate := range c.fates {
			l.Add(id, client, outcome.Copy{})
			if fate != (outcome.Fate{}) {
				l.SettleDirect(id, client, fate)
			}
		}
	}
	l.Close(noon.UnixMilli())
	l.Confirm()
	return l
}

func isNobody(string) bool { return false }

func TestTrackedCommandsPageByPage(t *testing.T) {
	type fates = map[string]outcome.Fate
	l := ledgerOf(
		command{0, "a/1", fates{"a": outcome.Answer(packet.NotAuthorized), "b": outcome.Answer(0)}},
		command{0, "a/2", fates{"a": outcome.Drop(event.DropExpired, true)}},
		command{1, "a/3", nil},
		command{2, "b/4", nil},
		command{3, "b/5", fates{"b": {}}},
	)
	a := map[string]bool{"a": true}
	for name, x := range map[string]struct {
		of   Commands
		want string
	}{
		"a client": {
			Commands{Clients: a, Filters: []string{"a/#"}},
			"a/3 unmatched; a/2 dropped: expired, but it may have arrived; a/1 rejected: Not authorized (0x87)",
		},
		"a group": {
			Commands{Clients: map[string]bool{"a": true, "b": true, "c": true}},
			"b/5 waiting; a/2 dropped: expired, but it may have arrived; a/1 1 acknowledged, 1 rejected",
		},
		"behind a gateway": {Commands{Gateway: map[string]bool{"b": true}, Filters: []string{"a/1"}}, "a/1 acknowledged by b"},
	} {
		x.of.Ledger = l
		x.of.IsOwn = isNobody
		var got []string
		for page := (api.Page[DeviceEvent]{}); len(got) == 0 || page.Next != ""; {
			from, _ := api.ParseCursor[Cursor](page.Next)
			recorded, others, err := x.of.Add(t.Context(), nil, nil, Wanted{From: from, N: 2})
			if err != nil || len(others) == 0 {
				t.Fatalf("%s: after %q, got no command and the error %v", name, got, err)
			}
			page = Merge(recorded, others, from, 1)
			got = append(got, page.Items[0].Topic+" "+page.Items[0].outcomeInWords())
		}
		if strings.Join(got, "; ") != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}

func TestPayloadsOfOneMillisecond(t *testing.T) {
	for name, x := range map[string]struct {
		apart    time.Duration
		recorded []string // the newest first
		want     string
	}{
		"in order":          {time.Microsecond, []string{"off", "on"}, "[waiting] off, [dropped: withdrawn] on"},
		"one is missing":    {time.Microsecond, []string{"on"}, "[waiting] (payload unknown), [dropped: withdrawn] (payload unknown)"},
		"order is in doubt": {0, []string{"off", "on"}, "[waiting] (payload unknown), [dropped: withdrawn] (payload unknown)"},
	} {
		c := Commands{Clients: map[string]bool{"a": true}, IsOwn: isNobody, Ledger: ledgerOf(
			command{0, "t", map[string]outcome.Fate{"a": outcome.Drop(event.DropWithdrawn, false)}},
			command{x.apart, "t", map[string]outcome.Fate{"a": {}}},
		)}
		var records []DeviceEvent
		for _, payload := range x.recorded {
			records = append(records, c.event(&recorder.Record{Message: packet.Message{Topic: "t", Payload: []byte(payload)}}))
		}
		var got []string
		for _, s := range c.shares(noon, outcome.NewID(noon.Add(time.Hour), 0), 2) {
			e := c.join(&s, records)
			e.setOutcome(&s)
			got = append(got, e.InWords().(DeviceEvent).Text)
		}
		if strings.Join(got, ", ") != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}
