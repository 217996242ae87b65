package daemon

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// logReader calls before at each write, which can delay or fail it.
type logReader struct {
	strings.Builder
	before func() error
}

func (r *logReader) Write(b []byte) (int, error) {
	if err := r.before(); err != nil {
		return 0, err
	}
	return r.Builder.Write(b)
}

// TestLogReaderStalls checks that a stalled reader delays the program once, and that each line is written or counted.
func TestLogReaderStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 10_000
		resume := make(chan struct{})
		r := &logReader{before: func() error { <-resume; return nil }}
		log := NewLog(r, "json", slog.LevelDebug)
		start := time.Now()
		for range n {
			log.Debug("line")
		}
		log.Close()
		if took := time.Since(start); took != logPatience+logFlush {
			t.Errorf("waited for %v, want %v", took, logPatience+logFlush)
		}
		close(resume)
		synctest.Wait()
		kept := strings.Count(r.String(), `"msg":"line"`)
		lost := int(log.queue.lost.Load())
		if lost == 0 || kept+lost != n || !strings.Contains(r.String(), fmt.Sprintf(`"lines":%d}`, lost)) {
			t.Errorf("%d lines written and %d lost, want %d together and a line that says so", kept, lost, n)
		}
	})
}

// TestLogReaderIsSlow checks that a reader which is just fast enough to be waited for does not set the program's pace.
func TestLogReaderIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := NewLog(&logReader{before: func() error { <-time.After(logPatience / 2); return nil }}, "text", slog.LevelDebug)
		start := time.Now()
		for range 100 {
			log.Debug("line")
		}
		if took := time.Since(start); took > 2*logPatience {
			t.Errorf("waited for %v, want at most %v", took, 2*logPatience)
		}
		<-time.After(time.Minute)
	})
}

// TestLogFails checks that lines are written at once, and that those lost to an error are reported once afterwards.
func TestLogFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var err error = syscall.ENOSPC
		r := &logReader{before: func() error { return err }}
		log := NewLog(r, "text", slog.LevelInfo)
		defer log.Close()
		log.Info("one")
		log.Info("two")
		err = nil
		log.Info("three")
		log.Info("four")
		if got := r.String(); strings.Count(got, "\n") != 3 || !strings.Contains(got, " lines=2\n") {
			t.Errorf("got %q, want two lines and the count of the two others", got)
		}
	})
}
