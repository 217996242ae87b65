package cli

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// silentInput is an input that has nothing to read. It interrupts the command that waits for it.
type silentInput struct {
	interrupt func()
	end       <-chan struct{}
}

func (s silentInput) Read([]byte) (int, error) {
	s.interrupt()
	<-s.end
	return 0, io.EOF
}

func TestSignalWhileWaitingForInput(t *testing.T) {
	dir := t.TempDir()
	for _, line := range []string{
		"myelin inspect", "myelin pub -p 1 -t a -s", "myelin rr -p 1 -t a -s", "myelin passwd FILE anna", "myelin passwd FILE --batch",
		"myelin store restore - --data FILE.data", "mosquitto_pub -p 1 -t a -s", "mosquitto_passwd -c FILE anna",
	} {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "FILE", filepath.Join(dir, "file"))
		}
		ctx, interrupt := context.WithCancel(t.Context())
		var errs strings.Builder
		in := silentInput{interrupt, t.Context().Done()}
		if code := Run(ctx, Process{
			Parts: someParts(), Name: args[0], Args: args[1:], Stdin: in, Stdout: io.Discard, Stderr: &errs,
		}); code != exitInterrupted {
			t.Errorf("%s: exit code %d, want %d: %s", line, code, exitInterrupted, &errs)
		}
	}
}

func TestBlockedCommandIsAbandoned(t *testing.T) {
	for needs, want := range map[time.Duration]int{0: exitInterrupted, time.Hour: exitOK} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			ended := make(chan struct{})
			code := stoppable(ctx, time.Second, func(ctx context.Context) int {
				defer close(ended)
				if needs > 0 {
					NeedsToStop(ctx, needs)
				}
				interrupt()
				<-time.After(time.Minute)
				return exitOK
			})
			<-ended
			if code != want {
				t.Errorf("a command that needs %v: exit code %d, want %d", needs, code, want)
			}
		})
	}
}
