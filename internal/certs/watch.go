package certs

import (
	"context"
	"io/fs"
	"os"
	"time"

	"github.com/myelin-mqtt/myelin/internal/clock"
)

const (
	settleTime    = time.Second // changed files are read when they have not changed again for this time
	checkInterval = time.Hour   // time between two checks if the files are not watched
)

// fileStates is the state of files. Links are followed, so a directory that is replaced through a link counts as
// changed.
type fileStates map[string]fs.FileInfo // nil: not accessible

func (m fileStates) look(file string) {
	fi, err := os.Stat(file)
	if err != nil {
		fi = nil
	}
	m[file] = fi
}

// reread returns the current state of the same files.
func (m fileStates) reread() fileStates {
	now := make(fileStates, len(m))
	for file := range m {
		now.look(file)
	}
	return now
}

func (m fileStates) same(o fileStates) bool {
	for file, a := range m {
		b := o[file]
		if (a == nil) != (b == nil) {
			return false
		}
		if a != nil && (!os.SameFile(a, b) || a.Size() != b.Size() || !a.ModTime().Equal(b.ModTime())) {
			return false
		}
	}
	return true
}

// Watch follows the files until ctx is done. It reloads the set when they have changed and are no longer being
// written. After an error it tries again at each check. It also renews the keys for session tickets, and removes
// expired OCSP responses.
func (s *Set) Watch(ctx context.Context) {
	for wait := s.pause(); clock.Sleep(ctx, wait) == nil; {
		wait = s.look()
	}
}

// pause returns the time until the next check.
func (s *Set) pause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interval()
}

func (s *Set) interval() time.Duration {
	if s.o.Interval <= 0 {
		return checkInterval
	}
	return min(s.o.Interval, checkInterval)
}

// look does what is due, and returns when to call it again.
func (s *Set) look() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, p := time.Now(), s.now.Load()
	turn := now.Sub(p.keyCreated) >= keyLife
	if turn {
		s.rotateKeys(now)
	}
	if turn || !s.due.IsZero() && now.After(s.due) {
		s.warn(p) // once a day, and for new warnings
	}
	if s.o.Interval > 0 {
		if seen := s.seen.reread(); !seen.same(s.seen) {
			s.seen, s.changed = seen, true
			return min(settleTime, s.interval())
		}
	}
	if s.changed || s.faulty.Load() && s.o.Interval > 0 || !p.until.IsZero() && now.After(p.until) {
		_ = s.reload(s.changed) // it logs errors itself
	}
	return s.interval()
}
