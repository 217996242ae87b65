package mesh

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// trust says how far a node can rely on its files. vote.go has what follows from it.
type trust int

const (
	intact   trust = iota
	torn           // a Raft log ends in half an entry, which was most likely never confirmed
	doubtful       // the files are readable, but may be older than what the node has confirmed
	flawed         // the log is readable, but a file beside it looks wrong
	damaged
)

// finding is what a node learns from its files before JetStream starts. The zero value finds no fault.
type finding struct {
	trust trust
	why   error      // of the worst fault
	end   logEnd     // of the stream's Raft log
	cut   *fileError // where the stream stops being readable, if its Raft log has the rest
}

func (f *finding) add(t trust, why error) {
	if why != nil && t > f.trust {
		f.trust = t
		f.why = why
	}
}

func streamDir(dir string) string {
	return filepath.Join(dir, server.JetStreamStoreDir, logAccount, "streams", streamName)
}

func groupDir(dir, group string) string {
	return filepath.Join(dir, server.JetStreamStoreDir, systemAccount, "_js_", group)
}

// groupsIn returns the Raft groups that have a folder.
func groupsIn(dir string) (names []string) {
	folders, _ := os.ReadDir(groupDir(dir, "")) // the mark names those that are missing
	for _, folder := range folders {
		if folder.IsDir() {
			names = append(names, folder.Name())
		}
	}
	return names
}

// examine reads all files of JetStream, and compares them with the node's mark. It changes nothing. An error means
// that they cannot be read for another reason than damage.
func examine(dir string, k mark, known map[string]node) (f finding, err error) {
	groups := map[string]progress{}
	for _, group := range groupsIn(dir) {
		groups[group] = progress{}
	}
	maps.Copy(groups, k.Groups)
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		err := f.examineGroup(dir, group, groups[group], known)
		if store.IsObstacle(err) {
			return f, err
		}
		f.add(damaged, err)
	}
	return f, nil
}

// examineGroup returns the damage of a Raft group. It adds lesser faults to f.
func (f *finding) examineGroup(root, group string, had progress, known map[string]node) error {
	dir := groupDir(root, group)
	end, snapshot, err := readSnapshot(dir)
	if err != nil {
		return err
	}
	var truncated uint64
	last, err := eachRecord(dir, raftSubject, func(r record) error {
		switch {
		case r.deletes || r.sequence <= end.Index:
			return nil
		case r.sequence > end.Index+1:
			return fmt.Errorf("the entries %d to %d before it are missing", end.Index+1, r.sequence-1)
		}
		term, first := parseEntry(r.data)
		end = logEnd{term, r.sequence}
		truncated = max(truncated, first)
		return nil
	})
	short := cmp.Or(err, fmt.Errorf("%s: the log ends with entry %d, but it had %d", dir, end.Index, had.End.Index))
	switch {
	case end.Index < had.Committed:
		return short
	case last && errors.Is(err, errTorn):
		f.add(torn, err)
	case last && errors.Is(err, errChecksum):
		f.add(doubtful, err)
	case err != nil:
		return err
	}
	if end.compare(had.End) < 0 { // a leader may have just replaced entries that were not committed
		f.add(doubtful, short)
	}
	if had.End.Index > 0 { // until then, a crash may have kept NATS from writing these
		err := cmp.Or(checkVote(dir, had.Term), checkPeers(dir, known), checkDescription(dir))
		if store.IsObstacle(err) {
			return err
		}
		f.add(flawed, err)
	}
	if group == metaGroup {
		return nil
	}
	f.end = end
	return f.examineStream(streamDir(root), snapshot, truncated, had.Whole)
}

// examineStream checks that the stream has all that its Raft log has replaced by a snapshot, unless it was truncated.
// NATS does not sync the rest, but adds it again from that log. A stream that is not whole was still being copied.
func (f *finding) examineStream(dir string, snapshot []byte, truncated uint64, whole bool) error {
	var synced, have uint64
	if state, err := server.DecodeStreamState(snapshot); err == nil {
		synced = state.LastSeq
		truncated = max(truncated, state.FirstSeq)
	} else if snapshot != nil { // its checksum is right, but it does not tell which blocks to expect
		whole = false
	}
	_, err := eachRecord(dir, appendSubject, func(r record) error {
		if whole && !r.deletes && r.sequence > max(have+1, truncated) {
			return fmt.Errorf("the blocks %d to %d before it are missing", max(have+1, truncated), r.sequence-1)
		}
		have = max(have, r.sequence)
		return nil
	})
	var at *fileError
	switch {
	case store.IsObstacle(err), err != nil && !errors.As(err, &at):
		return err
	case have < synced && (whole || errors.Is(err, errChecksum)):
		return cmp.Or(err, fmt.Errorf("%s: it ends with block %d, but it had %d", dir, have, synced))
	}
	f.cut = at
	if !whole {
		return nil
	}
	return checkDescription(dir)
}

// trimStream lets NATS find the true end of the stream. With an index that is ahead of the blocks, it may skip the
// positions of those that a power cut has taken, and this node would give other positions to all later ones.
func trimStream(root string, cut *fileError) error {
	dir := streamDir(root)
	if err := os.Remove(filepath.Join(dir, "msgs", "index.db")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if cut == nil {
		return nil
	}
	numbers, err := blockNumbers(dir)
	if err != nil {
		return err
	}
	for _, number := range slices.Backward(numbers) {
		if blockPath(dir, number) == cut.path {
			break
		}
		if err := os.Remove(blockPath(dir, number)); err != nil {
			return err
		}
	}
	return os.Truncate(cut.path, int64(cut.offset))
}

// setAside moves the files of JetStream to a new folder in another one.
func setAside(dir, aside string) error {
	if isEmpty(dir) {
		return os.MkdirAll(aside, 0o700) // it also shows that the node is recovering
	}
	return atomicfile.MoveInto(aside, filepath.Join(dir, server.JetStreamStoreDir))
}
