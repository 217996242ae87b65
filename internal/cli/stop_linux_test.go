package cli

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestSignalWhileWaitingForNamedPipe checks the commands whose input is a file. No program writes to it.
func TestSignalWhileWaitingForNamedPipe(t *testing.T) {
	for _, line := range []string{
		"myelin inspect PIPE", "myelin pub -p 1 -t a -f PIPE", "myelin rr -p 1 -t a -f PIPE", "myelin store restore PIPE --data PIPE.data",
		"mosquitto_pub -p 1 -t a -f PIPE",
	} {
		pipe := filepath.Join(t.TempDir(), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "PIPE", pipe)
		}
		ctx, interrupt := context.WithCancel(t.Context())
		interrupt()
		release := time.AfterFunc(30*time.Second, func() { _ = os.WriteFile(pipe, nil, 0o600) })
		code := Run(ctx, Process{Parts: someParts(), Name: args[0], Args: args[1:], Stdout: io.Discard, Stderr: io.Discard})
		if !release.Stop() {
			t.Errorf("%s waits for the pipe after a signal", line)
		} else if code != exitInterrupted {
			t.Errorf("%s: exit code %d, want %d", line, code, exitInterrupted)
		}
	}
}
