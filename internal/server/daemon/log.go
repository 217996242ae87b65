package daemon

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/loglimit"
)

const (
	maxLogQueue = 256 << 10              // bytes that wait for a reader of the log; further lines are lost
	logPatience = 250 * time.Millisecond // the longest wait for a line to be written
	logShare    = 20                     // in the long run, such waits take at most 1/logShare of the time
	logFlush    = time.Second            // the longest wait for the last lines
)

// Log is the log of a service. If the reader of the log is slow, stalls or exits, lines are dropped instead of blocking
// the service.
type Log struct {
	*slog.Logger
	queue *logQueue
}

// NewLog returns a Log that writes to w. Call Close at the end of the program.
func NewLog(w io.Writer, format string, level slog.Leveler) *Log {
	q := &logQueue{to: w, notice: newHandler(w, format, level)}
	return &Log{NewLogger(q, format, level), q}
}

// Close flushes the log, waiting at most logFlush. If the reader has stalled, a goroutine stays blocked in a write
// until the process ends.
func (l *Log) Close() {
	loglimit.Close(l.Logger)
	l.queue.mu.Lock()
	written := l.queue.written
	l.queue.mu.Unlock()
	if written != nil {
		awaitLog(written, logFlush)
	}
}

// logQueue passes log lines to a writer that may block or fail. Only the method drain uses that writer. At most one
// call of drain runs at a time, and the field written is non-nil exactly while it runs. mu guards the fields declared
// after it, and is never held during a write.
type logQueue struct {
	to       io.Writer
	notice   slog.Handler  // writes directly to the writer
	lost     atomic.Uint64 // lines since the start
	reported uint64        // lost lines that the log has mentioned; used by drain only

	mu      sync.Mutex
	lines   [][]byte
	size    int           // bytes in lines, plus the bytes that drain is writing
	written chan struct{} // closed when drain ends; nil: it does not run
	paid    time.Time     // when the waits so far will have taken 1/logShare of the time
}

// Write queues one log line. It normally waits until the line is written, so that no line is lost in a crash. It does
// not wait if the reader of the log has fallen behind.
func (q *logQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	behind := q.written != nil
	if behind && q.size+len(line) > maxLogQueue {
		q.lost.Add(1)
		return len(line), nil
	}
	q.lines = append(q.lines, bytes.Clone(line))
	q.size += len(line)
	if behind {
		return len(line), nil
	}
	written := make(chan struct{})
	start := time.Now()
	q.written = written
	go q.drain()
	debt := max(q.paid.Sub(start), 0)
	q.mu.Unlock()
	awaitLog(written, logPatience-debt/logShare)
	q.mu.Lock()
	q.paid = start.Add(debt + logShare*time.Since(start))
	return len(line), nil
}

// drain writes until no line is left.
func (q *logQueue) drain() {
	for taken := 0; ; {
		q.mu.Lock()
		lines := q.lines
		q.lines = nil
		q.size -= taken
		taken = 0
		if len(lines) == 0 {
			close(q.written)
			q.written = nil
			q.mu.Unlock()
			return
		}
		q.mu.Unlock()
		var err error
		for _, line := range lines {
			taken += len(line)
			if _, err = q.to.Write(line); err != nil {
				q.lost.Add(1)
			}
		}
		if err == nil {
			q.report()
		}
	}
}

// report logs how many lines were lost since it last did so.
func (q *logQueue) report() {
	n := q.lost.Load() - q.reported
	if n == 0 {
		return
	}
	r := slog.NewRecord(time.Now(), slog.LevelError, "log lines lost: they could not be written in time, or at all", 0)
	r.Add("lines", n)
	if q.notice.Handle(context.Background(), r) == nil {
		q.reported += n
	}
}

func awaitLog(written <-chan struct{}, most time.Duration) {
	select {
	case <-written:
	case <-time.After(most):
	}
}
