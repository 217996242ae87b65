package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/packet"
)

// sourceFlags are the flags for the source of payloads.
type sourceFlags struct {
	text   string
	file   string
	lines  bool
	stdin  bool
	null   bool
	repeat int
	delay  time.Duration
}

func (s *sourceFlags) register(c *cobra.Command) {
	g := NewGroup(c, "Message")
	g.Text(&s.text, "message", "m", "the `payload`")
	g.File(&s.file, "file", "f", "send the contents of this `file` as the payload")
	g.Toggle(&s.lines, "stdin-line", "l", "send each line of standard input as a message")
	g.Toggle(&s.stdin, "stdin-file", "s", "send all of standard input as one message")
	g.Toggle(&s.null, "null-message", "n", "send an empty payload; with -r this deletes the retained message")
	s.repeat = 1
	Number(g, &s.repeat, 1, math.MaxInt32, "repeat", "", "number of times to send the message")
	g.Seconds(&s.delay, "repeat-delay", "", "delay between repeats")
	g.Exclude("message", "file", "stdin-line", "stdin-file", "null-message")
	g.Exclude("repeat", "stdin-line")
}

func (s *sourceFlags) check(f *clientFlags) error {
	readsStdin := s.lines || s.stdin
	hasPayload := f.has("message") || s.file != "" || readsStdin || s.null
	if !hasPayload {
		return misuse("use -m TEXT, -f FILE, -l (lines of standard input), -s (all of it) or -n (empty)", "no message to publish")
	}
	if s.delay > 0 && s.repeat == 1 && !s.lines {
		return misuse("add --repeat, or -l", "--repeat-delay: there is nothing to repeat")
	}
	return nil
}

// open returns a function that reads the next payload, and returns io.EOF after the last one.
func (s *sourceFlags) open(ctx context.Context, stdin io.Reader) (next func() ([]byte, error), err error) {
	payload := []byte(s.text)
	switch {
	case s.lines:
		return lineReader(stdin), nil
	case s.stdin:
		payload, err = background.Await(ctx, func() ([]byte, error) { return readAll(stdin, packet.MaxRemaining) })
		if err != nil {
			return nil, fmt.Errorf("read standard input: %w", err)
		}
	case s.file != "":
		payload, err = background.Await(ctx, func() ([]byte, error) { return ReadLimited(s.file, packet.MaxRemaining) })
		if err != nil {
			return nil, err
		}
	case s.null:
		payload = nil
	}
	n := 0
	return func() ([]byte, error) {
		if n == s.repeat {
			return nil, io.EOF
		}
		n++
		return payload, nil
	}, nil
}

// lineReader reads lines without their line breaks. The last line need not have one.
func lineReader(r io.Reader) func() ([]byte, error) {
	next := readable.Lines(r, readable.MaxLine)
	return func() ([]byte, error) {
		line, err := next()
		switch {
		case errors.Is(err, readable.TooLarge(readable.MaxLine)):
			return nil, withCode(exitLimit, fmt.Errorf("a line of standard input is longer than %d bytes", readable.MaxLine),
				"no MQTT message can be that large")
		case err != nil && !errors.Is(err, io.EOF):
			return nil, fmt.Errorf("read standard input: %w", err)
		}
		return line, err
	}
}

// payload holds either the next payload to publish, or the error from reading it.
type payload struct {
	bytes []byte
	err   error
}

// start launches a goroutine that reads payloads by calling next, and sends them on the returned channel at intervals
// of s.delay. The goroutine reads one payload ahead, and closes the channel after the last payload.
//
// The stop function ends the goroutine. However, a goroutine that is blocked reading standard input may remain until
// the program exits.
func (s *sourceFlags) start(next func() ([]byte, error)) (_ <-chan payload, stop func()) {
	out := make(chan payload)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer close(out)
		var p payload
		for delay := time.Duration(0); p.err == nil; delay = s.delay {
			p.bytes, p.err = next()
			if errors.Is(p.err, io.EOF) || (p.err == nil && pause(ctx, delay) != nil) {
				return
			}
			select {
			case out <- p:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out, stop
}
