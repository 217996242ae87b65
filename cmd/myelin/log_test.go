//go:build unix

package main

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestLogReaderEnds checks that a log without a reader does not kill the broker: it stops in order, and logs that.
func TestLogReaderEnds(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "myelin",
		"serve", "--listen", "tcp://127.0.0.1:0", "--http-listen", "off", "--data", t.TempDir())
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "url=tcp://") {
			break
		}
	}
	_ = log.Close()
	_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports if it has ended before
	if err := cmd.Wait(); err != nil {
		t.Errorf("got %v, want exit code 0", err)
	}
}
