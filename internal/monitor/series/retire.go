package series

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"
)

// Retire frees the name of a removed probe for a new one. Its results, statistics and events are kept under the name
// "NAME (before TIME)".
func (s *Store) Retire(probe string, now time.Time) error {
	if len(s.Of(probe)) == 0 {
		return nil
	}
	if err := errors.Join(s.WriteEvents(), s.Checkpoint()); err != nil { // the write-ahead log has the old name
		return err
	}
	s.folding.Lock()
	defer s.folding.Unlock()
	s.noting.Lock()
	defer s.noting.Unlock()
	name := s.retiredName(probe, now)
	renamed := map[uint32]Series{}
	for i, x := range s.Series() {
		if x.Probe == probe {
			renamed[uint32(i+1)] = Series{name, x.Location}
		}
	}
	err := s.db.Update(func(tx *bbolt.Tx) error {
		if err := renameSeries(tx, renamed); err != nil {
			return err
		}
		return renameEvents(tx, probe, name)
	})
	if err != nil {
		return fmt.Errorf("rename the history of %s: %w", probe, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = slices.Clone(s.names) // queries in progress share the list
	for id, x := range renamed {
		delete(s.ids, s.names[id])
		s.ids[x] = id
		s.names[id] = x
	}
	return nil
}

// retiredName returns a name that no series has.
func (s *Store) retiredName(probe string, now time.Time) string {
	for ; ; now = now.Add(time.Second) {
		name := probe + " (before " + now.UTC().Format(time.RFC3339) + ")"
		if len(s.Of(name)) == 0 {
			return name
		}
	}
}

func renameSeries(tx *bbolt.Tx, renamed map[uint32]Series) error {
	b := tx.Bucket(bucketSeries)
	for id, x := range renamed {
		key := binary.BigEndian.AppendUint32(nil, id)
		if b.Get(key) == nil { // the next checkpoint writes it
			continue
		}
		if err := b.Put(key, appendText(appendText(nil, x.Probe), x.Location)); err != nil {
			return err
		}
	}
	return nil
}

func renameEvents(tx *bbolt.Tx, from, to string) error {
	field := func(name string) []byte {
		quoted, _ := json.Marshal(name) // a string always encodes
		return append([]byte(`"probe":`), quoted...)
	}
	before := field(from)
	after := field(to)
	b := tx.Bucket(bucketEvents)
	changed := map[string][]byte{}
	c := b.Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		if bytes.Contains(v, before) { // within a text, the quotes would be escaped
			changed[string(k)] = bytes.Replace(v, before, after, 1)
		}
	}
	for k, v := range changed {
		if err := b.Put([]byte(k), v); err != nil {
			return err
		}
	}
	return setNumber(tx, metaEvents, number(tx, metaEvents)+uint32(len(changed)*(len(after)-len(before))))
}
