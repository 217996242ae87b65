package mesh

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
)

const (
	markFile = "mark.json"
	// markPeriod is how often the mark file is replaced and synced. Writes in between overwrite it without a sync.
	markPeriod = 2 * time.Second
)

// mark is a recent record of how long a node's Raft logs are. It is used to detect lost data: a truncated log looks
// valid by itself, but is shorter than the mark says. After a power failure the mark may be out of date. That is
// harmless, because a log may be longer than its mark.
type mark struct {
	File   string              `json:"file"` // see fileBirth; a copy of the directory has another one
	LogID  string              `json:"log_id"`
	Groups map[string]progress `json:"groups"`
	Seen   map[string]uint64   `json:"seen"` // see beat.Seen
}

// progress is how far a node has got in a Raft group.
type progress struct {
	Term      uint64 `json:"term"`
	End       logEnd `json:"end"`
	Committed uint64 `json:"committed"`       // no leader replaces the entries up to this one
	Whole     bool   `json:"whole,omitempty"` // it has applied its snapshot
}

// logEnd is the last entry of a Raft log.
type logEnd struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// compare orders logs as an election does.
func (e logEnd) compare(other logEnd) int {
	return cmp.Or(cmp.Compare(e.Term, other.Term), cmp.Compare(e.Index, other.Index))
}

func progressOf(g server.RaftzGroup) progress {
	return progress{
		Term: g.Term, End: logEnd{g.PTerm, g.PIndex}, Committed: min(g.Committed, g.PIndex),
		Whole: g.Applied > 0 && g.Applied+1 >= g.WAL.FirstSeq && !g.CatchingUp && !g.Paused,
	}
}

const sealFormat = `{"sum":"%08x",`

// seal encodes a struct as a JSON object whose first field is a checksum of the rest.
func seal(v any) ([]byte, error) {
	content, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(fmt.Appendf(nil, sealFormat, crc32.ChecksumIEEE(content[1:])), content[1:]...), nil
}

// unseal verifies the checksum in content and decodes the JSON into v. It accepts content without a checksum, as older
// releases write it.
func unseal(content []byte, v any) error {
	var sum uint32
	if _, err := fmt.Fscanf(bytes.NewReader(content), sealFormat, &sum); err == nil {
		if _, rest, _ := bytes.Cut(content, []byte(",")); crc32.ChecksumIEEE(bytes.TrimSpace(rest)) != sum {
			return errChecksum
		}
	}
	return json.Unmarshal(content, v)
}

// readMark reads the mark in dir, or returns an empty mark if there is none. The result copied is true if the mark file
// is not the original that the node wrote, but a copy.
func readMark(dir string) (k mark, copied bool, err error) {
	path := filepath.Join(dir, markFile)
	content, err := readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return k, false, nil
	} else if err != nil {
		return k, false, err
	}
	if err := unseal(content, &k); err != nil {
		return mark{}, false, &fileError{path: path, err: err}
	}
	return k, k.File != fileBirth(path), nil
}

// marker writes the mark of a node.
type marker struct {
	mark
	dir     string
	written []byte
	created time.Time
	folders folderSyncer
}

func newMarker(dir string, from mark) *marker {
	return &marker{mark: from, dir: dir, folders: folderSyncer{dir: dir, syncDir: atomicfile.SyncDir}}
}

// keepMark writes the mark after each new view. It runs in its own goroutine, so that watch does not wait for these
// writes.
func (m *Mesh) keepMark(from mark) {
	w := newMarker(m.options.Dir, from)
	atomicfile.RemoveLeftovers(filepath.Join(w.dir, markFile))
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.observed:
		}
		if err := w.update(m.view.Load(), time.Now()); err != nil {
			m.fail(fmt.Errorf("record the log position: %w", err))
		}
	}
}

func (w *marker) update(v *view, now time.Time) error {
	groups := maps.Clone(v.groups)
	for name, p := range w.Groups {
		if _, runs := groups[name]; !runs && exists(groupDir(w.dir, name)) { // it has yet to start, or has stopped
			groups[name] = p
		}
	}
	w.LogID = cmp.Or(v.own.LogID, w.LogID)
	w.Groups = groups
	w.Seen = v.own.Seen
	content, err := w.encode()
	if err != nil || bytes.Equal(content, w.written) {
		return err
	}
	if err := w.folders.syncChanged(); err != nil { // the mark must not count entries that a power cut can remove
		return err
	}
	path := filepath.Join(w.dir, markFile)
	if len(content) != len(w.written) || now.Sub(w.created) >= markPeriod || !exists(path) {
		w.created = now
		return atomicfile.Replace(path, func(f *os.File) error {
			w.File = fileBirth(f.Name())
			return w.writeTo(f)
		})
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(w.writeTo(f), f.Close())
}

func (w *marker) writeTo(f *os.File) (err error) {
	if w.written, err = w.encode(); err == nil {
		_, err = f.Write(w.written)
	}
	return err
}

// encode returns the content of the mark file, padded to whole sectors so that its size rarely changes.
func (w *marker) encode() ([]byte, error) {
	content, err := seal(w.mark)
	return append(content, bytes.Repeat([]byte(" "), sector-len(content)%sector)...), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
