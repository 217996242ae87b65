package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/jq"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
)

// watcher implements `sub --watch`. It redraws a table of topics in place on a terminal, and appends each new table on
// other outputs.
type watcher struct {
	out io.Writer
	// size returns the size of the terminal before each drawing, because it may change; nil without a terminal.
	size     func() (width, height int)
	interval time.Duration
	topics   int // maximum number in the table
	view     watch.View
	show     show.Printer // only decodes payloads
	filter   *jq.Filter   // selects what to show of a message; nil: its payload
	sel      selection
	limit    int // how many messages to receive; 0: no limit
	warn     func(format string, args ...any)
	ack      func(*client.Received)

	table *watch.Table
	count int
}

// run draws until the limit is reached, ctx or the client ends, or the reader of the output is gone.
func (w *watcher) run(ctx context.Context, in intake, ended <-chan struct{}) error {
	w.table = watch.New(w.topics, time.Now())
	if w.size != nil {
		if _, err := io.WriteString(w.out, watch.Enter); err != nil {
			return err
		}
	}
	err := w.loop(ctx, in, ended)
	if w.size != nil {
		w.view.Width, _ = w.size()
		if _, leaveErr := io.WriteString(w.out, watch.Leave); err == nil {
			err = leaveErr
		}
	}
	if errors.Is(err, errPipe) {
		return err
	}
	w.size = nil // the complete last table stays in the scrollback
	return cmp.Or(w.draw(), err)
}

func (w *watcher) loop(ctx context.Context, in intake, ended <-chan struct{}) error {
	tick := time.NewTicker(w.interval)
	defer tick.Stop()
	if w.size != nil {
		if err := w.draw(); err != nil {
			return err
		}
	}
	for {
		select {
		case m := <-in:
			w.take(ctx, m)
			if w.limit > 0 && w.count >= w.limit {
				return nil
			}
		case <-tick.C:
			if err := w.draw(); err != nil {
				return err
			}
		case <-ended:
			for len(in) > 0 { // they arrived before the end
				w.take(ctx, <-in)
			}
			return errEnded
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (w *watcher) take(ctx context.Context, m *client.Received) {
	defer w.ack(m)
	value := w.show.Decoded(m).Payload
	if !w.sel.wants(m) {
		return
	}
	if w.filter != nil {
		var results [][]byte
		err := w.filter.Run(ctx, show.Value(m), func(b []byte) error {
			results = append(results, bytes.Clone(b))
			return nil
		})
		if err != nil && w.size == nil { // a warning would damage the table
			w.warn("%s: %v", show.Clean(m.Topic), err)
		}
		if len(results) == 0 {
			return
		}
		value = bytes.Join(results, []byte(" "))
	}
	w.table.Add(m.Topic, value, m.At)
	w.count++
}

func (w *watcher) draw() error {
	v := w.view
	if w.size != nil {
		v.Width, v.Height = w.size()
		// Some terminals wrap after a character in the last column.
		v.Width = max(v.Width-1, 1)
		_, err := w.out.Write(watch.AppendFrame(nil, w.table.Lines(time.Now(), v)))
		return err
	}
	v.Bold = false
	now := time.Now()
	text := strings.Join(w.table.Lines(now, v), "\n") + "\n"
	if v.Width == 0 { // without a terminal there is no last column to avoid
		text = now.Format(time.RFC3339) + " " + text + "\n"
	}
	_, err := io.WriteString(w.out, text)
	return err
}
