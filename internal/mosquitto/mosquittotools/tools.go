// Package mosquittotools runs the program as mosquitto_pub, mosquitto_sub, mosquitto_rr or mosquitto_passwd, for
// scripts that call them. It has their options and defaults, their output on standard output, and their exit codes.
//
// Start reading at Run. arguments.go reads the command line and the file of options, connect.go makes the connection
// and gives its failures their exit codes, and each tool has its own file.
package mosquittotools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/term"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// Process contains the arguments, environment and streams of the program.
type Process struct {
	Args           []string // without the program's name
	Env            []string // NAME=value
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Version        string // of Myelin
}

// Name returns the name of the Mosquitto tool that the program was invoked as, or "" if the path does not name such a
// tool.
func Name(program string) string {
	name := strings.TrimSuffix(filepath.Base(program), ".exe")
	switch name {
	case "mosquitto_pub", "mosquitto_sub", "mosquitto_rr", "mosquitto_passwd":
		return name
	}
	return ""
}

// Run runs the tool with this name until it is done or ctx ends, prints errors, and returns the exit code.
func Run(ctx context.Context, name string, p Process) int {
	if name == "mosquitto_passwd" {
		return passwd(ctx, p)
	}
	s, err := readSettings(name, p)
	t := &tool{settings: s, stdin: p.Stdin, out: &output{to: p.Stdout}, err: &output{to: p.Stderr}}
	if f, ok := p.Stdout.(*os.File); ok {
		t.terminal = term.IsTerminal(int(f.Fd()))
	}
	if err == nil {
		t.warnOfIgnored()
		err = map[string]func(context.Context) error{
			"mosquitto_pub": t.publish,
			"mosquitto_sub": t.subscribe,
			"mosquitto_rr":  t.request,
		}[name](ctx)
	}
	return t.report(err, p)
}

// tool holds the state of one run of mosquitto_pub, mosquitto_sub or mosquitto_rr.
type tool struct {
	*settings
	stdin io.Reader
	out   *output
	err   *output
	c     *client.Client // set by connect
	// terminal is true if out is a terminal. Only then are control characters in messages escaped.
	terminal bool
	sent     int            // messages
	rows     map[string]int // of the topics on the screen, for --watch
}

// output is a stream to which several goroutines write.
type output struct {
	mu sync.Mutex
	to io.Writer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.to.Write(b)
}

// Exit codes. If the server refuses the connection, the exit code is the MQTT reason code instead.
const (
	exitFailure     = 1
	exitProtocol    = 2
	exitLost        = 7
	exitTLS         = 8
	exitTimeout     = 27
	exitInterrupted = 130
)

// failure is an error with its exit code. It is not printed with --quiet.
type failure struct {
	text string
	code int
}

func (f *failure) Error() string { return f.text }

func failuref(code int, format string, args ...any) error {
	return &failure{text: fmt.Sprintf(format, args...), code: code}
}

// misuse is an error in the command line or the file of options. It is printed even with --quiet.
type misuse struct{ text string }

func (m *misuse) Error() string { return m.text }

func misusef(format string, args ...any) error {
	return &misuse{fmt.Sprintf(format, args...)}
}

// errHelp and errVersion are returned for --help and --version.
var (
	errHelp    = errors.New("help")
	errVersion = errors.New("version")
)

// report prints an error and returns its exit code.
func (t *tool) report(err error, p Process) int {
	var wrong *misuse
	var failed *failure
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errHelp):
		if err != errHelp { //nolint:errorlint // a wrapped one contains an error to print
			fmt.Fprintf(p.Stderr, "Error: %v\n", err)
		}
		t.printHelp(p.Stdout)
	case errors.Is(err, errVersion):
		fmt.Fprintf(p.Stdout, "%s of myelin version %s\n", t.name, p.Version)
	case errors.As(err, &wrong):
		fmt.Fprintf(p.Stderr, "Error: %s\n\nUse '%s --help' to see usage.\n", wrong.text, t.name)
	case errors.As(err, &failed):
		t.complain("%s", failed.text)
		return failed.code
	default:
		t.complain("Error: %v", err)
	}
	return exitFailure
}

// complain prints an error to standard error, unless --quiet is set.
func (t *tool) complain(format string, args ...any) {
	if !t.quiet {
		fmt.Fprintf(phrase.Escaping(t.err), format+"\n", args...)
	}
}
