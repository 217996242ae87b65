package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The logins file holds the signing key, followed by a record for each session that was logged out: its signature, and
// its expiry in Unix seconds. If users are stored, the first login copies these bytes to the catalog, which then takes
// precedence over the file.
const (
	keyBytes    = 32
	recordBytes = sha256.Size + 8
	maxLogins   = 64 << 20 // 1.6 million logouts within sessionTime; a larger file counts as damaged

	loginsKey = "page/logins"
	shareTime = 3 * time.Second // for which a login or a logout waits for the catalog
)

func newLoginKey() []byte {
	key := make([]byte, keyBytes)
	rand.Read(key) // it never fails
	return key
}

// load reads the file, unless the key is already known. If the file is missing or damaged, load generates a new key,
// which invalidates all sessions. The caller holds mu.
func (l *logins) load() error {
	if l.key != nil {
		return nil
	}
	if l.file != "" {
		atomicfile.RemoveLeftovers(l.file)
		b, err := readable.File(l.file, maxLogins)
		if err == nil && l.adopt(b) {
			return nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, readable.TooLarge(maxLogins)) {
			return fmt.Errorf("read the key that signs logins: %w", err)
		}
	}
	l.adopt(newLoginKey())
	if err := l.save(); err != nil && l.catalog == nil {
		l.key = nil
		return fmt.Errorf("write the key that signs logins: %w", err)
	}
	return nil
}

// adopt decodes a signing key and its logouts from b, and starts using them. It returns false if b is damaged. The
// caller holds mu.
func (l *logins) adopt(b []byte) bool {
	if len(b)%recordBytes != keyBytes {
		return false
	}
	if !bytes.Equal(l.key, b[:keyBytes]) {
		if l.key != nil { // another node has ended all logins
			l.codes = nil
		}
		l.key = slices.Clone(b[:keyBytes])
		l.ended = map[signature]time.Time{}
	}
	for r := range slices.Chunk(b[keyBytes:], recordBytes) {
		l.ended[signature(r)] = time.Unix(int64(binary.BigEndian.Uint64(r[sha256.Size:])), 0)
	}
	return true
}

// forgetExpired forgets the logouts of sessions that have expired. The caller holds mu.
func (l *logins) forgetExpired(now time.Time) {
	maps.DeleteFunc(l.ended, func(_ signature, expires time.Time) bool { return expires.Before(now) })
}

// format encodes the signing key and the logouts for storage. The caller holds mu.
func (l *logins) format() []byte {
	b := slices.Clone(l.key)
	for _, id := range slices.SortedFunc(maps.Keys(l.ended), func(x, y signature) int { return bytes.Compare(x[:], y[:]) }) {
		b = binary.BigEndian.AppendUint64(append(b, id[:]...), uint64(l.ended[id].Unix()))
	}
	return b
}

// save writes the file. The caller holds mu.
func (l *logins) save() error {
	if l.file == "" {
		return nil
	}
	return atomicfile.Write(l.file, l.format())
}

// follow keeps the signing key and the logouts in sync with the catalog c.
func (l *logins) follow(c store.Catalog) error {
	l.catalog = c
	return c.Follow(loginsKey, func(records []store.Record) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.adopt(records[len(records)-1].Value)
	})
}

// share publishes this node's signing key and logouts by merging them into the catalog. If newKey is not nil, share
// instead stores newKey as the signing key and discards the stored logouts. It works even if the disk is full.
func (l *logins) share(ctx context.Context, newKey []byte) error {
	if l.catalog == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shareTime) // a logout cancels its own request
	defer cancel()
	for {
		old, err := l.catalog.Get(loginsKey)
		if err != nil {
			return err
		}
		value := newKey
		l.mu.Lock()
		if value == nil {
			if l.key == nil || bytes.HasPrefix(old.Value, l.key) { // otherwise the follower has a later key, or gets this one
				l.adopt(old.Value)
			}
			err = l.load()
			if old.Version == 0 || bytes.HasPrefix(old.Value, l.key) {
				l.forgetExpired(time.Now())
				value = l.format()
			}
		}
		l.mu.Unlock()
		if err != nil || value == nil || bytes.Equal(value, old.Value) {
			return err
		}
		edit := store.Edit{Key: loginsKey, Value: value, Expect: old.Version}
		_, err = l.catalog.Change(ctx, store.Change{Revokes: true, Edits: []store.Edit{edit}})
		if !errors.Is(err, store.ErrStale) {
			return err
		}
	}
}
