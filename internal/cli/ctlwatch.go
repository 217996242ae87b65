package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
)

// answerWatcher implements --watch for ctl commands. It polls the broker, and redraws the answer in place on a
// terminal. On other outputs it appends each answer.
type answerWatcher struct {
	out   io.Writer
	size  func() (width, height int) // returns the terminal's size; nil if out is not a terminal
	every time.Duration
	ask   func(ctx context.Context, out io.Writer) error
}

// run refreshes the output until ctx is cancelled or the output is closed. Cancellation is not an error. If the first
// request fails, run returns the error; if the broker becomes unreachable later, run keeps polling.
func (r *answerWatcher) run(ctx context.Context) error {
	last, err := r.draw(ctx, nil)
	if err != nil {
		return err
	}
	if r.size != nil {
		if _, err := io.WriteString(r.out, watch.Enter); err != nil {
			return ClosedPipe(err)
		}
		defer func() { // the complete last answer stays in the scrollback
			fmt.Fprintf(r.out, "%s%s\n", watch.Leave, strings.Join(last, "\n"))
		}()
	}
	tick := time.NewTicker(r.every)
	defer tick.Stop()
	for {
		if err := r.put(last); err != nil {
			return ClosedPipe(err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if last, err = r.draw(ctx, last); err != nil {
			return err
		}
	}
}

// draw queries the broker and returns the lines to display, starting with a header that shows the time. The parameter
// last holds the lines from the previous call. If the broker is unreachable, draw returns these lines again, with the
// error in the header.
func (r *answerWatcher) draw(ctx context.Context, last []string) ([]string, error) {
	var b bytes.Buffer
	head := time.Now().Format(time.TimeOnly) + "  every " + r.every.String()
	err := r.ask(ctx, &b)
	var refused api.Problem
	switch {
	case err == nil:
		return append([]string{head}, strings.Split(strings.TrimRight(b.String(), "\n"), "\n")...), nil
	case last == nil || errors.As(err, &refused):
		return last, err
	case ctx.Err() != nil: // the end interrupted the request
		return last, nil
	}
	return append([]string{head + "  " + show.Clean(err.Error())}, last[1:]...), nil
}

func (r *answerWatcher) put(lines []string) error {
	if r.size == nil {
		_, err := io.WriteString(r.out, strings.Join(lines, "\n")+"\n\n")
		return err
	}
	width, height := r.size()
	if hidden := len(lines) - height; hidden > 0 && height > 1 {
		lines = append(lines[:height-1:height-1], fmt.Sprintf("and %d more lines", hidden+1))
	}
	cut := make([]string, len(lines))
	for i, s := range lines { // some terminals wrap after a character in the last column
		cut[i] = s
		if show.Width(s) >= width {
			cut[i] = show.Fit(s, max(width-1, 1), false)
		}
	}
	_, err := r.out.Write(watch.AppendFrame(nil, cut))
	return err
}

// screenOf returns a function for the size of the terminal, or nil if out is not a terminal.
func screenOf(out io.Writer, env []string) func() (width, height int) {
	file, ok := out.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) || config.Getenv(env)("TERM") == "dumb" {
		return nil
	}
	return func() (int, int) {
		width, height, err := term.GetSize(int(file.Fd()))
		if err != nil || width <= 0 || height <= 0 {
			return 80, 24
		}
		return width, height
	}
}
