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
	// markPeriod is how often the mark becomes a new file, which is synced. Other writes have no sync.
	markPeriod = 2 * time.Second
)

// mark says what a node had on its disk a moment ago. A log that was cut short looks like any other, but is shorter
// than its mark. A mark that a power cut has left behind only says less.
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

// seal returns a struct as JSON whose first field is a checksum of the others.
func seal(v any) ([]byte, error) {
	content, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return append(fmt.Appendf(nil, sealFormat, crc32.ChecksumIEEE(content[1:])), content[1:]...), nil
}

// unseal is the reverse of seal. Older releases write no checksum.
func unseal(content []byte, v any) error {
	var sum uint32
	if _, err := fmt.Fscanf(bytes.NewReader(content), sealFormat, &sum); err == nil {
		if _, rest, _ := bytes.Cut(content, []byte(",")); crc32.ChecksumIEEE(bytes.TrimSpace(rest)) != sum {
			return errChecksum
		}
	}
	return json.Unmarshal(content, v)
}

// readMark returns an empty mark if the directory has none. copied reports that it was written to another file.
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
}

// keepMark writes the mark after each new view, apart from watch, which must not wait for the disk.
func (m *Mesh) keepMark(from mark) {
	w := marker{mark: from, dir: m.options.Dir}
	leftovers, _ := filepath.Glob(filepath.Join(w.dir, "."+markFile+".*")) // of a crash
	for _, name := range leftovers {
		_ = os.Remove(name)
	}
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.observed:
		}
		if err := w.update(m.view.Load(), time.Now()); err != nil {
			m.fail(fmt.Errorf("note how far the log has got: %w", err))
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

// encode fills whole sectors, so that the file rarely changes its size.
func (w *marker) encode() ([]byte, error) {
	content, err := seal(w.mark)
	return append(content, bytes.Repeat([]byte(" "), sector-len(content)%sector)...), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
