package disk

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// A dump has the ledger before the queues. A restore holds the waiting rows open, and queueing their messages gives
// them their copies again; see outcome.Ledger.Import.

// TrackedLine is a tracked message in a dump. Its OutcomeLines follow it.
type TrackedLine struct {
	Type        string         `json:"type"` // "tracked"
	ID          outcome.ID     `json:"id"`
	Topic       string         `json:"topic"`
	Received    time.Time      `json:"received"`
	Sender      string         `json:"sender,omitempty"`
	Correlation []byte         `json:"correlation_base64,omitempty"`
	PacketID    uint16         `json:"packet_id,omitempty"`
	Retain      bool           `json:"retain,omitempty"`
	Pruned      outcome.Counts `json:"pruned,omitzero"`      // the outcomes that are only counted
	LastPruned  time.Time      `json:"last_pruned,omitzero"` // the time of the latest of them
}

// OutcomeLine says what has become of a tracked message for one recipient.
type OutcomeLine struct {
	Type      string        `json:"type"` // "outcome"
	ID        outcome.ID    `json:"id"`
	ClientID  string        `json:"client_id,omitempty"`
	State     string        `json:"state"`
	Time      time.Time     `json:"time,omitzero"`
	Code      packet.Reason `json:"code,omitempty"`
	Reason    string        `json:"reason,omitempty"`
	Uncertain bool          `json:"uncertain,omitempty"`
	Retained  bool          `json:"retained,omitempty"`
	CopySent  bool          `json:"copy_sent,omitempty"` // it waits, but another copy was sent with QoS 0
	Published bool          `json:"published,omitempty"` // on $outcomes/
}

// LedgerDumper converts the records of an outcome.Ledger to lines. It keeps one message in memory at a time.
type LedgerDumper struct {
	Yield func(line any) error

	id      outcome.ID
	message *outcome.Ledger // has the records of id so far
}

// Add takes the next record. It returns an error of Yield, or outcome.ErrDamaged.
func (d *LedgerDumper) Add(key, val []byte) error {
	if d.message == nil || !bytes.HasPrefix(key, d.id[:]) {
		if err := d.Flush(); err != nil {
			return err
		}
		copy(d.id[:], key)
		d.message = outcome.New(outcome.Options{Volatile: true})
	}
	return d.message.Load(key, val)
}

// Flush yields the lines of the last message.
func (d *LedgerDumper) Flush() error {
	message := d.message
	d.message = nil
	if message == nil {
		return nil
	}
	for e := range message.Export {
		err := d.Yield(&TrackedLine{
			Type: "tracked", ID: e.ID, Topic: e.Topic, Received: timeOf(e.Published), Sender: e.Sender, Correlation: e.Correlation,
			PacketID: e.PacketID, Retain: e.Retain, Pruned: e.Pruned, LastPruned: timeOf(e.LastPruned),
		})
		for i := 0; i < len(e.Rows) && err == nil; i++ {
			err = d.Yield(newOutcomeLine(e.ID, e.Rows[i]))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ledger yields the tracked messages and their outcomes.
func (d *dumper) ledger() error {
	lines := LedgerDumper{Yield: d.emit}
	if err := d.all(ledgerPrefix, func(key, val []byte) error { return lines.Add(key[1:], val) }); err != nil {
		return err
	}
	return lines.Flush()
}

func newOutcomeLine(id outcome.ID, r outcome.Row) *OutcomeLine {
	f := r.Fate
	l := &OutcomeLine{
		Type: "outcome", ID: id, ClientID: r.Client, State: f.State.String(), Time: timeOf(r.Closed), Code: f.Code,
		Uncertain: f.Uncertain, Retained: f.Retained, Published: r.Published,
	}
	if r.Waits() {
		l.State = outcome.Waiting.String()
		l.CopySent = f.State == outcome.Sent
	}
	if f.State == outcome.Dropped {
		l.Reason = f.Reason.String()
	}
	return l
}

// timeOf converts Unix milliseconds to a time, and millisOf converts back. Both keep zero.
func timeOf(millis int64) time.Time {
	if millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

func millisOf(t time.Time) int64 { return max(0, t.UnixMilli()) }

func (l *TrackedLine) entry() (*outcome.Entry, error) {
	if l.ID == (outcome.ID{}) {
		return nil, errors.New("a tracked message needs an id")
	}
	if err := topic.CheckName(l.Topic); err != nil {
		return nil, fmt.Errorf("topic: %w", err)
	}
	if len(outcome.Prefix)+len(l.Topic) > math.MaxUint16 {
		return nil, errors.New("the topic is too long to be tracked")
	}
	p := l.Pruned
	for _, n := range []int{p.Acknowledged, p.Rejected, p.Sent, p.Dropped, p.Unmatched} {
		if n < 0 || n > math.MaxInt32 || p.Waiting != 0 {
			return nil, errors.New("a count in pruned is out of range")
		}
	}
	head := outcome.Head{
		ID: l.ID, Topic: l.Topic, Published: millisOf(l.Received), Sender: l.Sender, Correlation: l.Correlation,
		PacketID: l.PacketID, Retain: l.Retain,
	}
	return &outcome.Entry{Head: head, Pruned: p, LastPruned: millisOf(l.LastPruned)}, nil
}

func (l *OutcomeLine) row() (r outcome.Row, err error) {
	state, known := outcome.ParseState(l.State)
	if !known {
		return r, fmt.Errorf("state %q is not known: a newer version of myelin may know it", l.State)
	}
	r = outcome.Row{Client: l.ClientID, Closed: millisOf(l.Time), Published: l.Published}
	r.Fate = outcome.Fate{State: state, Code: l.Code, Uncertain: l.Uncertain, Retained: l.Retained}
	switch {
	case r.Waits() != (state == outcome.Waiting):
		return r, errors.New("an outcome needs either the state waiting, or another state and a time")
	case r.Waits() && l.CopySent:
		r.Fate = outcome.Fate{State: outcome.Sent}
	case state == outcome.Dropped:
		if r.Fate.Reason, known = outcome.ParseReason(l.Reason); !known {
			return r, fmt.Errorf("reason %q is not known: a newer version of myelin may know it", l.Reason)
		}
	}
	return r, nil
}

// restoredLedger is the state of a restore that concerns tracked messages.
type restoredLedger struct {
	entry   *outcome.Entry  // it collects the lines of one message, and is not in the engine yet
	clients map[string]bool // of entry
	held    []outcome.Key   // the waiting rows
}

func (r *restorer) tracked(l *TrackedLine) (err error) {
	if err := r.storeTracked(); err != nil {
		return err
	}
	switch {
	case r.n.Queued > 0:
		return errors.New("a tracked message comes after queued ones: the lines are not in their order")
	case r.e.ledger.Knows(l.ID):
		return fmt.Errorf("tracked message %s is in the dump twice", l.ID)
	}
	r.ledger.entry, err = l.entry()
	r.ledger.clients = map[string]bool{}
	r.n.Tracked++
	return err
}

func (r *restorer) outcome(l *OutcomeLine) error {
	g := &r.ledger
	row, err := l.row()
	switch {
	case err != nil:
		return err
	case g.entry == nil || g.entry.ID != l.ID:
		return fmt.Errorf("the outcome does not follow the line of tracked message %s: the lines are not in their order", l.ID)
	case g.clients[l.ClientID]:
		return fmt.Errorf("tracked message %s has an outcome for client %q already", l.ID, l.ClientID)
	}
	g.clients[l.ClientID] = true
	g.entry.Rows = append(g.entry.Rows, row)
	if row.Waits() {
		g.held = append(g.held, outcome.Key{ID: l.ID, Client: l.ClientID})
	}
	return nil
}

// storeTracked adds the collected message to the ledger.
func (r *restorer) storeTracked() error {
	entry := r.ledger.entry
	if entry == nil {
		return nil
	}
	r.ledger.entry = nil
	return r.e.changeLedger(func() { r.e.ledger.Import(entry) })
}

// endLedger closes the waiting rows whose messages were not in the dump. Close commits the change.
func (r *restorer) endLedger() error {
	if err := r.storeTracked(); err != nil || len(r.ledger.held) == 0 {
		return err
	}
	return r.e.changeLedger(func() {
		for _, k := range r.ledger.held {
			r.e.ledger.EndImport(k, unknownFate())
		}
	})
}
