package cli

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestInspectPipe: packets are printed while another program still writes the capture.
func TestInspectPipe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.pcapng")
	var out bytes.Buffer
	if code := Run(t.Context(), Process{
		Args: []string{"inspect", "--hex", "c000 d000", "--write", file}, Stdout: &out, Stderr: &out,
	}); code != 0 {
		t.Fatalf("exit code %d: %s", code, out.String())
	}
	written, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	in, capture := io.Pipe()
	lines, printed := io.Pipe()
	done := make(chan int, 1)
	go func() {
		done <- Run(context.Background(), Process{Args: []string{"inspect"}, Stdin: in, Stdout: printed, Stderr: io.Discard})
		_ = printed.Close()
	}()
	if _, err := capture.Write(written); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(lines)
	for _, want := range []string{"CONNECT", "CONNACK", "PINGREQ", "PINGRESP"} {
		if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, want) {
			t.Errorf("%q, %v, want %s", line, err, want)
		}
	}
	_ = capture.Close()
	_, _ = io.Copy(io.Discard, r)
	if code := <-done; code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// TestInspectFullDisk checks that the command fails if the end of the file of --write cannot be written.
func TestInspectFullDisk(t *testing.T) {
	if !exists("/dev/full") {
		t.Skip("no /dev/full")
	}
	code, _, stderr := ran(t.Context(), nil, "inspect", "--hex", "c000", "--write", "/dev/full")
	if code != exitFailure || strings.Count(stderr, "no space left") != 1 {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
