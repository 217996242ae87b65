package replicated

import (
	"fmt"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The ledger of a single broker is imported in two steps. The waiting rows come before the sessions, and are held open,
// so they outlast an import that is interrupted and repeated. The closed rows come after the sessions, because some are
// still to be published, and their subscribers must exist by then.

// importedRowBytes limits the outcome.RowCost of the rows in one record.
const importedRowBytes = 128 << 10

// holdRows imports the waiting rows, and returns their keys.
func (x *importer) holdRows() (held map[outcome.Key]bool, err error) {
	if x.from.Ledger().Usage().Messages == 0 {
		return nil, nil
	}
	if err := x.e.requireFormat(x.ctx, format15); err != nil {
		return nil, fmt.Errorf("it has tracked messages: %w", err)
	}
	if err := x.from.SyncLedger(x.ctx); err != nil {
		return nil, err
	}
	for e := range x.from.Ledger().Export {
		e.Rows = slices.DeleteFunc(e.Rows, func(r outcome.Row) bool { return !r.Waits() })
		for _, r := range e.Rows {
			put(&held, outcome.Key{ID: e.ID, Client: r.Client}, true)
		}
		if len(e.Rows) > 0 {
			x.addEntry(e)
		}
	}
	x.add(record{kind: kindRelayed}, true) // changes nothing, but waits for all earlier records
	return held, x.err
}

// completeLedger imports the closed rows, and ends the hold on the others. skipped has the clients whose sessions were
// left out.
func (x *importer) completeLedger(held map[outcome.Key]bool, skipped []string) {
	if x.err == nil {
		x.err = x.from.SyncLedger(x.ctx)
	}
	skipped = slices.Sorted(slices.Values(skipped))
	for e := range x.from.Ledger().Export {
		rows := e.Rows
		e.Rows = slices.DeleteFunc(slices.Clone(rows), func(r outcome.Row) bool { return held[outcome.Key{ID: e.ID, Client: r.Client}] })
		x.addEntry(e)
		for _, r := range rows {
			end := record{kind: kindEndImport, row: &outcome.Key{ID: e.ID, Client: r.Client}}
			_, isSkipped := slices.BinarySearch(skipped, r.Client)
			switch {
			case !held[*end.row]:
				continue
			case r.Fate.State == outcome.Dropped && r.Fate.Reason == outcome.Reason(event.DropExpired): // found while reading the queue
				end.fate = r.Fate
			case isSkipped:
				end.fate = outcome.Drop(outcome.Unknown, true)
			}
			x.bytes += int(outcome.RowCost(r.Client))
			x.add(end, false)
		}
	}
}

// addEntry writes a tracked message with its rows, in one or more records.
func (x *importer) addEntry(e outcome.Entry) {
	for rest, more := e.Rows, true; more; more = len(rest) > 0 {
		n := 0
		size := int64(0)
		for ; n < len(rest) && size < importedRowBytes; n++ {
			size += outcome.RowCost(rest[n].Client)
		}
		part := e
		part.Rows = rest[:n]
		rest = rest[n:]
		x.bytes += int(size + outcome.Cost(&e.Head, 0, 0))
		x.add(record{kind: kindImportOutcomes, entry: &part}, false)
	}
}

// importOutcomes applies a record of kindImportOutcomes or kindEndImport.
func (st *state) importOutcomes(r *record) {
	if r.kind == kindEndImport {
		st.work += rowWork
		st.ledger.EndImport(*r.row, r.fate)
		return
	}
	st.work += rowWork * (1 + len(r.entry.Rows))
	st.ledger.Import(r.entry)
	st.effects.outcomes = true
}

// rejoinRow gives an imported message back to the row that waits for it.
func (st *state) rejoinRow(s *session, m *message) {
	if st.isTracked(m) {
		st.work += rowWork
		st.ledger.Rejoin(st.tracked[m.serial], s.clientID, s.copyOf(m))
	}
}

func (c *codec) ledgerEntry(e *outcome.Entry) {
	if !c.reading {
		c.bytes(e.Append(nil))
		return
	}
	var err error
	if *e, err = outcome.ParseEntry(c.bytes(nil)); err != nil {
		c.fail(store.ErrDamaged)
	}
}
