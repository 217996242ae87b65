package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/uplink"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// clientCommands returns the commands that are MQTT clients. They share the connection flags (clientflags.go), the
// defaults from the environment and the configuration file (clientsource.go), and the exit codes (exit.go).
func clientCommands(p Process) []*cobra.Command {
	ofParts := slices.DeleteFunc(partCommands(p), func(c *cobra.Command) bool { return !isClient(c) })
	return append([]*cobra.Command{pubCommand(p), subCommand(p), rrCommand(p), benchCommand(p), serverCheckCommand(p)}, ofParts...)
}

// Tester holds the state of a client command that tests a single server, such as check or probe. The server may be
// given as an argument instead of with --url.
type Tester struct {
	// URLs come from the arguments, or else from --url. The command may change them before it calls Options.
	URLs   []string
	Out    io.Writer
	Colour bool // Out is a terminal that takes colours
	flags  *clientFlags
}

// NewTester sets up c as a client command that tests a single server. It adds the connection flags, and arranges for
// run to be called once all flags have their values.
func NewTester(c *cobra.Command, p part.Program, run func(context.Context, Tester) error) {
	newClient(c, Process{Args: p.Args, Env: p.Env, Stderr: p.Stderr, Parts: p.Parts}, func(ctx context.Context, f *clientFlags) error {
		return run(ctx, f.tester())
	})
}

func (f *clientFlags) tester() Tester {
	t := Tester{URLs: f.urls, Out: f.out, Colour: colour(f.out.to, f.process.Env), flags: f}
	if len(f.args) > 0 { // it takes precedence over the environment and the file
		t.URLs = f.args
	}
	return t
}

// Options returns the client options for connecting to the server. If several servers are given, it fails with "one
// server can be VERB at a time". The parameter verb fills that gap, for example with "checked".
func (t Tester) Options(verb string) (client.Options, error) {
	t.flags.urls = t.URLs
	o, err := t.flags.options()
	if o.Auth != nil {
		t.flags.warn("this command does not support --scram and logs in without a password")
	}
	if name := t.flags.urlTopic(); name != "" {
		t.flags.warn("the topic %q in the URL has no effect on this command", name)
	}
	if err == nil && len(o.Servers) != 1 {
		err = misuse(oneServer(t.flags.command), "only one server can be %s at a time, got %d", verb, len(o.Servers))
	}
	return o, err
}

// newClient sets up c as an MQTT client command. It adds the connection flags, and arranges for run to be called once
// all flags have their values. Add the command's own flags first, so that they come first in its help.
func newClient(c *cobra.Command, p Process, run func(ctx context.Context, f *clientFlags) error) *clientFlags {
	f := &clientFlags{process: p, command: c, start: time.Now()}
	f.register(c)
	if c.Args == nil {
		c.Args = NoArgs
	}
	c.SetUsageFunc(clientUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := f.complete(); err != nil {
			return err
		}
		warnOfSecrets(p)
		// A write to a closed pipe then returns an error, as to any other file, and the connection can be closed
		// properly.
		pipe := make(chan os.Signal, 1)
		signal.Notify(pipe, syscall.SIGPIPE)
		defer signal.Stop(pipe)
		f.args = args
		f.out = &output{to: c.OutOrStdout()}
		f.messages = &output{to: c.ErrOrStderr()}
		if f.quietly {
			f.messages.to = io.Discard
		}
		err := failed(run(c.Context(), f))
		if h, ok := errors.AsType[*hinted](err); ok && f.quietly && h.code != exitUsage {
			return fmt.Errorf("%w: %w", errSilent, err)
		}
		return err
	}
	return f
}

// complete validates the command line, and fills in unset flags from the environment and the configuration file. For a
// subcommand of `myelin ctl` it only validates, because those defaults are meant for a different server.
func (f *clientFlags) complete() error {
	if f.ctl != nil {
		return checkCommandLine(f.command)
	}
	return fill(f.command, f.process)
}

// output is a writer that is safe for concurrent use. Write fails with errPipe if the reader has closed the pipe.
type output struct {
	mu sync.Mutex
	to io.Writer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, err := o.to.Write(b)
	if err != nil {
		err = fmt.Errorf("write to standard output: %w", ClosedPipe(err))
	}
	return n, err
}

// connect creates a client with the options o and connects it. The caller closes the client with f.disconnect.
func (f *clientFlags) connect(ctx context.Context, o client.Options) (*client.Client, error) {
	if f.quietly {
		o.Log = slog.New(slog.DiscardHandler)
	}
	c, err := client.New(o)
	if err != nil {
		return nil, misuse(fmt.Sprintf("`%s --help` lists the flags", f.command.CommandPath()), "%v", err)
	}
	if err := c.Connect(ctx); err != nil {
		_ = c.Close()
		return nil, f.whyNotConnected(err)
	}
	session, _ := c.Session()
	f.warnOfVersion(session.Version)
	if f.device != nil {
		if err := f.device.Follow(ctx, c); err != nil {
			f.warn("new keys will not arrive: %v", err)
		}
	}
	return c, nil
}

// withConnectHint adds a hint to a connection error if the likely cause is that the peer does not speak MQTT.
func withConnectHint(err error) error {
	code, _ := classify(err)
	var hint string
	switch code {
	case exitTimeout:
		hint = "check that an MQTT server is listening there, or raise --connect-timeout"
	case exitLost, exitProtocol:
		hint = "check that an MQTT server is listening there without TLS; -d shows each connection step"
	default:
		return err
	}
	return withCode(code, err, cmp.Or(dial.Hint(err), hint))
}

// disconnect ends the connection with a DISCONNECT, and waits for the server for a limited time.
func (f *clientFlags) disconnect(c *client.Client) error {
	ctx, cancel := hidden.Get(c).WithTimeout(context.Background(), f.direct.ConnectTimeout)
	defer cancel()
	err := errors.Join(c.Flush(ctx), c.DisconnectWith(ctx, &f.bye))
	_ = c.Close()
	return err
}

// leave ends the connection with a DISCONNECT, without waiting for acknowledgements.
func (f *clientFlags) leave(c *client.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.DisconnectWith(ctx, &f.bye)
}

// whyClosed returns the reason why a client has ended.
func whyClosed(c *client.Client) error { return cmp.Or(c.Err(), client.ErrClosed) }

// waitLimit returns the limit of -W, which an upload of c extends. Only the default allows for the buffer of a proxy,
// because scripts rely on the time that they give.
func (f *clientFlags) waitLimit(c *client.Client, wait time.Duration) uplink.Limit {
	return uplink.Limit{Line: hidden.Get(c), Timeout: wait, Strict: f.has("wait")}
}

// afterUpload applies a limit to ctx, unless its timeout is 0.
func afterUpload(ctx context.Context, limit uplink.Limit) (context.Context, context.CancelFunc) {
	if limit.Timeout == 0 {
		return ctx, func() {}
	}
	return limit.Apply(ctx)
}

// within applies the time limit of the -W flag to ctx. When the duration wait has passed, the returned context is
// cancelled with the cause errTimeUp. A duration of 0 means no limit.
func within(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	if wait == 0 {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, wait, errTimeUp)
}

// warn prints a warning on standard error, except with --quiet.
func (f *clientFlags) warn(format string, args ...any) {
	fmt.Fprintf(phrase.Escaping(f.messages), "myelin: warning: "+format+"\n", args...)
}

// isClient reports whether newClient made the command.
func isClient(c *cobra.Command) bool { return c.Flags().Lookup("keepalive") != nil }
