package activity

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// The ledger knows what became of a tracked command, but has no payload. The history has payloads, but no IDs. Both
// have the topic, the sender and the millisecond of a message, so those join them.

// Commands finds the commands that were sent to one device.
type Commands struct {
	History *recorder.Store // nil if there is none
	Ledger  *outcome.Ledger // nil if it is unavailable

	Clients map[string]bool // the client IDs of the device
	Gateway map[string]bool // those of its gateway, if that receives the commands for it
	Filters []string        // the topic filters on which the device takes commands

	IsTracked func(topic string) bool    // a tracked message is a command, even after the ledger has forgotten it
	IsOwn     func(clientID string) bool // reports whether a sender is part of Myelin
}

// stamp is what the ledger and the history both know of a message.
type stamp struct {
	topic, sender string
	millis        int64
}

func stampOfRecord(m *recorder.Record) stamp { return stamp{m.Topic, m.Client, m.Millis} }
func stampOfShare(s *outcome.Share) stamp    { return stamp{s.Topic, s.Sender, s.Published} }

// Wanted selects the newest N events of a period that follow a cursor.
type Wanted struct {
	Period recorder.Period
	From   Cursor
	N      int
}

// readLimit is how long Add reads the history.
const readLimit = 2 * time.Second

// Add adds the commands to the two lists that Merge takes. With an error, it still adds those that it has found.
func (c *Commands) Add(ctx context.Context, recorded, others []DeviceEvent, w Wanted) (_, _ []DeviceEvent, _ error) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	tracked, payloadErr := c.tracked(ctx, w)
	// Nothing that is older than a full list can be on the page.
	if len(tracked) == w.N {
		w.Period.From = tracked[w.N-1].At
	}
	if len(recorded) == w.N {
		w.Period.After = recorded[w.N-1].number
	}
	untracked, err := c.untracked(ctx, w.Period, w.N)
	recorded = append(recorded, untracked...)
	slices.SortFunc(recorded, func(a, b DeviceEvent) int { return cmp.Compare(b.number, a.number) })
	return recorded[:min(w.N, len(recorded))], append(others, tracked...), cmp.Or(payloadErr, err)
}

// tracked returns the wanted commands from the ledger. If the history fails, some lack their payloads.
func (c *Commands) tracked(ctx context.Context, w Wanted) ([]DeviceEvent, error) {
	before := w.From.Tracked
	if before == (outcome.ID{}) {
		before = outcome.NewID(cmp.Or(w.Period.To, time.Unix(0, math.MaxInt64)), math.MaxUint64)
	}
	shares := c.shares(w.Period.From, before, w.N)
	records, err := c.recordsOf(ctx, shares)
	events := make([]DeviceEvent, len(shares))
	for i := range shares {
		s := &shares[i]
		events[i] = c.join(s, records[stampOfShare(s)])
		events[i].setOutcome(s)
	}
	return events, err
}

// untracked returns the newest n commands of the period that only the history knows. It recognizes them by their
// topics.
func (c *Commands) untracked(ctx context.Context, period recorder.Period, n int) (events []DeviceEvent, _ error) {
	if c.History == nil || len(c.Filters) == 0 {
		return nil, nil
	}
	isToDevice := func(name string) bool { return (reading.IsCommand(name) || c.IsTracked(name)) && c.matches(name) }
	err := c.History.ReadBack(ctx, period, &recorder.Senders{Match: isToDevice}, func(m *recorder.Record) bool {
		if !c.Clients[m.Client] && len(c.idsOf(stampOfRecord(m))) == 0 {
			events = append(events, c.event(m))
		}
		return len(events) < n
	})
	return events, err
}

func (c *Commands) matches(name string) bool {
	return slices.ContainsFunc(c.Filters, func(f string) bool { return topic.Match(f, name) })
}

// shares returns up to n tracked commands, the newest first.
func (c *Commands) shares(from time.Time, before outcome.ID, n int) (all []outcome.Share) {
	if c.Ledger == nil {
		return nil
	}
	recipients := c.Clients
	if c.Gateway != nil {
		recipients = c.Gateway
	}
	for s := range c.Ledger.Shares(recipients, from, before) {
		hadNoRecipient := s.Only != nil && s.Only.Client == ""
		mayBeForOthers := hadNoRecipient || c.Gateway != nil
		if c.Clients[s.Sender] || (mayBeForOthers && !c.matches(s.Topic)) {
			continue
		}
		all = append(all, s)
		if len(all) == n {
			break
		}
	}
	return all
}

// idsOf returns the IDs of the tracked commands with a stamp, the newest first.
func (c *Commands) idsOf(at stamp) (ids []outcome.ID) {
	for _, s := range c.shares(time.UnixMilli(at.millis), outcome.NewID(time.UnixMilli(at.millis+1), 0), math.MaxInt) {
		if stampOfShare(&s) == at {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// recordsOf returns the messages of the history that have the stamps of the shares, the newest first.
func (c *Commands) recordsOf(ctx context.Context, shares []outcome.Share) (map[stamp][]DeviceEvent, error) {
	if c.History == nil || len(shares) == 0 {
		return nil, nil
	}
	records := map[stamp][]DeviceEvent{}
	topics := map[string]bool{}
	for i := range shares {
		records[stampOfShare(&shares[i])] = nil
		topics[shares[i].Topic] = true
	}
	period := recorder.Period{From: time.UnixMilli(shares[len(shares)-1].Published), To: time.UnixMilli(shares[0].Published)}
	err := c.History.ReadBack(ctx, period, &recorder.Senders{Topics: topics}, func(m *recorder.Record) bool {
		if found, isWanted := records[stampOfRecord(m)]; isWanted {
			records[stampOfRecord(m)] = append(found, c.event(m))
		}
		return true
	})
	return records, err
}

// join returns which of the records with its stamp is the message of s. Messages of one millisecond are told apart by
// their order. If that is in doubt, the event has no payload, which is better than a wrong one.
func (c *Commands) join(s *outcome.Share, records []DeviceEvent) DeviceEvent {
	ids := c.idsOf(stampOfShare(s))
	i := slices.Index(ids, s.ID)
	isSimultaneous := func(id outcome.ID) bool { return id != s.ID && id.Time().Equal(s.ID.Time()) }
	if i >= 0 && len(ids) == len(records) && !slices.ContainsFunc(ids, isSimultaneous) {
		return records[i]
	}
	e := c.event(&recorder.Record{Message: packet.Message{Topic: s.Topic, Retain: s.Retain}, Client: s.Sender})
	e.Payload = nil
	e.NoPayload = true
	return e
}

// event returns the event for a command whose outcome is unknown.
func (c *Commands) event(m *recorder.Record) DeviceEvent {
	e := Message(m.Time(), m.Client, &m.Message)
	e.Kind = "command"
	e.State = "unknown"
	e.Own = c.IsOwn(m.Client)
	e.number = m.Number
	if m.Client != "" {
		e.Text = "from " + api.Shorten(m.Client) + ": " + e.Text
	}
	return e
}
