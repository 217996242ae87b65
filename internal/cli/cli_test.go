package cli

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/test/need"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestReport(t *testing.T) {
	f := func(err error, code int, want string) {
		t.Helper()
		var b bytes.Buffer
		if got := report(&b, nil, err); got != code || b.String() != want {
			t.Errorf("%v: exit code %d, %q; want %d, %q", err, got, b.String(), code, want)
		}
	}
	f(nil, 0, "")
	f(errors.New("no"), 1, "myelin: error: no\n")
	f(Usage("what", "try"), 2, "myelin: error: what\nmyelin: hint: try\n")
	f(fmt.Errorf("outside: %w", Usage("what", "")), 2, "myelin: error: outside: what\n")
	f(fault.Faults{{Where: "a:1", What: "x", Hint: "h"}, {Where: "b", What: "y"}}, 1,
		"myelin: error: a:1: x\nmyelin: hint: h\nmyelin: error: b: y\n")
}

func TestListenHints(t *testing.T) {
	for err, want := range map[error]string{
		syscall.EADDRINUSE:      "another program",
		syscall.EACCES:          "1024",
		syscall.EADDRNOTAVAIL:   "no such address",
		syscall.ENOENT:          "directory",
		&net.DNSError{Err: "x"}: "check the host name",
		errors.New("other"):     "",
	} {
		var b bytes.Buffer
		code := report(&b, nil, daemon.ListenHint(fmt.Errorf("listen on tcp://x:1: %w", err), "--listen"))
		_, hint, _ := strings.Cut(b.String(), "hint: ")
		if code != 1 || (want == "") != (hint == "") || !strings.Contains(hint, want) {
			t.Errorf("%v: exit code %d, %s", err, code, b.String())
		}
	}
}

// TestColour: only terminals get colours.
func TestColour(t *testing.T) {
	var b bytes.Buffer
	report(&b, nil, errors.New("x"))
	if strings.Contains(b.String(), "\x1b") {
		t.Errorf("got %q, want no escape sequence", b.String())
	}
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		need.Lack(t, "no terminal: ", err)
	}
	defer tty.Close()
	for env, want := range map[string]bool{"": true, "NO_COLOR=": true, "NO_COLOR=1": false, "NO_COLOR=0": false, "TERM=dumb": false} {
		if got := colour(tty, []string{env}); got != want {
			t.Errorf("colour with %q = %t, want %t", env, got, want)
		}
	}
}
