package client

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// rewriteFrom is the size below which a log is never rewritten.
	rewriteFrom = 1 << 20
	// rewriteGroup is the approximate size of groups in a rewritten log.
	rewriteGroup = 64 << 10
)

// makeRoom rewrites the log if more than half of it is obsolete.
func (f *File) makeRoom() error {
	if f.size <= rewriteFrom || f.size <= 2*f.state.live() || f.size < f.rewriteAfter {
		return nil
	}
	err := f.rewrite()
	var damage *FileDamageError
	if err == nil || f.log == nil || errors.As(err, &damage) {
		return err
	}
	f.rewriteAfter = f.size + f.size/2 // retry later: the disk may have more space then
	return nil
}

// rewrite writes the current state to a new log, which then replaces the old one. After an error the old log
// remains usable unless f.log is nil.
func (f *File) rewrite() error {
	n := newLog{old: window{f: f.log}, sync: f.sync}
	if err := n.write(f.folder, &f.state); err != nil {
		_ = f.folder.remove(newLogName)
		return f.withFileName(err)
	}
	if f.log != nil {
		// Windows cannot replace an open file.
		_ = f.log.Close()
		f.log = nil
	}
	if err := f.folder.rename(newLogName, logName); err != nil {
		return err
	}
	if f.sync {
		if err := f.folder.sync(); err != nil {
			return err
		}
	}
	log, err := f.folder.open(logName, false)
	if err != nil {
		return err
	}
	f.log = log
	f.key = n.key
	f.size = n.off
	f.state.out = n.out
	f.rewriteAfter = 0
	f.clean = false
	return nil
}

// newLog writes a new log.
type newLog struct {
	old  window
	file logFile
	sync bool
	key  logKey
	b    []byte // the group being encoded
	off  int64  // position of b in the file
	out  []entry
}

// write writes and closes the new log.
func (n *newLog) write(in folder, x *index) (err error) {
	if n.file, err = in.open(newLogName, true); err != nil {
		return err
	}
	if err = n.writeState(x); err == nil && n.sync {
		if err = n.file.Sync(); err != nil {
			err = fmt.Errorf("sync new session: %w", err)
		}
	}
	return errors.Join(err, n.file.Close())
}

func (n *newLog) writeState(x *index) error {
	var random [8]byte
	rand.Read(random[:]) //nolint:errcheck // it does not fail
	n.key = logKey{mark: binary.LittleEndian.Uint32(random[:]), seed: binary.LittleEndian.Uint32(random[4:])}
	if err := n.put(n.key.appendHeader(nil)); err != nil {
		return err
	}
	n.b = make([]byte, groupHeader, rewriteGroup)
	if x.client != "" {
		n.add(&Record{Kind: RecordSession, ClientID: x.client})
	}
	n.add(&Record{Kind: recordNext, Seq: x.next})
	for _, id := range x.in {
		n.add(&Record{Kind: RecordReceived, ID: id})
	}
	n.out = make([]entry, 0, len(x.out))
	for _, e := range x.out {
		if err := n.message(e); err != nil {
			return err
		}
		if len(n.b) >= rewriteGroup {
			if err := n.group(); err != nil {
				return err
			}
		}
	}
	return n.group()
}

func (n *newLog) add(r *Record) { n.b = appendRecord(n.b, r) }

// message adds the records of a message to the current group, and notes the new position of its packet.
func (n *newLog) message(e entry) error {
	p, err := e.packet(&n.old)
	if err != nil {
		return err
	}
	n.add(&Record{Kind: RecordMessage, Seq: e.seq, At: e.at, Packet: p})
	e.off = n.off + int64(len(n.b)-len(p))
	n.out = append(n.out, e)
	if e.id != 0 {
		n.add(&Record{Kind: RecordSent, Seq: e.seq, ID: e.id})
	}
	if e.released {
		n.add(&Record{Kind: RecordReleased, Seq: e.seq})
	}
	return nil
}

// group writes the current group and starts the next.
func (n *newLog) group() error {
	if len(n.b) == groupHeader {
		return nil
	}
	n.key.seal(n.b, n.off)
	err := n.put(n.b)
	n.b = n.b[:groupHeader]
	if cap(n.b) > keepBuffer {
		n.b = make([]byte, groupHeader, rewriteGroup)
	}
	return err
}

func (n *newLog) put(b []byte) error {
	if _, err := n.file.WriteAt(b, n.off); err != nil {
		return fmt.Errorf("write new session: %w", err)
	}
	n.off += int64(len(b))
	return nil
}
