package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// The size limit deletes the oldest files, so everything that it has deleted early is one gap at the start of the
// history. Each node has its own limit and must not copy those messages again, so this gap is kept in a file of the
// folder, apart from the ledger and the account.

const deletedName = "deleted.json"

// deleted is the gap that the size limit has caused. It is zero if there is none, or if its end has expired.
type deleted struct {
	Gap
	End uint64 `json:"end,omitempty"` // the number of the last message in Count
}

// has reports whether the messages of f have been counted. After a crash, the folder or the ledger may still have f.
func (d *deleted) has(f *file) bool { return f.end <= d.End && f.from.UnixMilli() <= d.To }

// include extends the gap to a period.
func (d *deleted) include(from, to int64) {
	if d.Reason == "" {
		d.Gap = Gap{From: from, To: to, Reason: SizeLimit}
	}
	d.From = min(d.From, from)
	d.To = max(d.To, to)
}

// sizeGaps returns the gap that the size limit has caused, if there is one.
func (s *Store) sizeGaps() []Gap {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deleted.Reason == "" {
		return nil
	}
	return []Gap{s.deleted.Gap}
}

// noteDeleted adds files to the gap, before they are deleted. The caller holds changing.
func (s *Store) noteDeleted(files []file) {
	d := s.deleted
	now := time.Now().UnixMilli()
	var v *view
	for i := range files {
		f := &files[i]
		if d.has(f) {
			continue
		}
		count := f.count
		if count == 0 && !f.missing {
			if v == nil {
				v = newView(s, nil, nil)
			}
			count, _ = v.countAll(f) // open has logged the error, and the count is then a lower bound
		}
		d.include(min(f.from.UnixMilli(), now), min(f.lastMillis(), now)) // a clock may have been wrong
		d.Count += count
		d.AtLeast = d.AtLeast || count == 0
		d.End = f.end
	}
	s.setDeleted(d)
}

// settleDeleted adjusts the gap after a copy from another node. Messages before floor were not copied, so what this
// history lacked before that time remains missing. lacked lists its other gaps. If the limit has risen, the copy has
// brought deleted messages back, and refilled is their period. The caller holds changing.
func (s *Store) settleDeleted(lacked []Gap, offer Answer, floor int64) (refilled []Gap) {
	d := s.deleted
	copied := max(floor, offer.Begin) // from this time on
	for _, g := range offer.Gaps {
		copied = max(copied, g.To+1)
	}
	if d.Reason != "" && copied < d.To-clockSlack {
		refilled = []Gap{{From: copied, To: d.To}}
		d = deleted{}
		if s.deleted.From < copied {
			d.include(s.deleted.From, copied-1)
			d.AtLeast = true
		}
	}
	s.mu.Lock()
	expiry := s.expiry.UnixMilli()
	isNew := s.copies.account.Since != 0
	s.mu.Unlock()
	var remaining []Gap
	if isNew {
		remaining = append(remaining, offer.Gaps...)
		remaining = append(remaining, Gap{From: offer.Begin, To: floor - 1})
	}
	for _, g := range lacked {
		remaining = append(remaining, Gap{From: g.From, To: min(g.To, floor-1)})
	}
	for _, g := range remaining {
		if g.From <= g.To && g.To > expiry+clockSlack {
			d.include(g.From, g.To)
			d.AtLeast = true
		}
	}
	s.setDeleted(d)
	return refilled
}

// setDeleted replaces the gap and saves it. If the disk is too full for that, the next call tries again. The caller
// holds changing.
func (s *Store) setDeleted(d deleted) {
	s.mu.Lock()
	if d.To < s.expiry.UnixMilli() {
		d = deleted{}
	}
	s.deleted = d
	s.mu.Unlock()
	if d == s.savedDeleted {
		return
	}
	text, _ := json.Marshal(d) // it has only numbers and texts
	if err := atomicfile.Write(filepath.Join(s.o.Dir, deletedName), text); err != nil {
		s.o.Logger.Warn("the history cannot save the gap of its size limit; it tries again", "err", err)
		return
	}
	s.savedDeleted = d
}

// loadDeleted reads the gap. The caller holds changing.
func (s *Store) loadDeleted() error {
	var d deleted
	path := filepath.Join(s.o.Dir, deletedName)
	atomicfile.RemoveLeftovers(path)
	text, err := readable.File(path, readable.MaxList)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("read the history: %w", err)
	case json.Unmarshal(text, &d) != nil:
		s.o.Logger.Error("a file of the history is damaged; answers may not show all gaps", "file", path)
		return nil
	}
	s.savedDeleted = d
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleted = d
	return nil
}
