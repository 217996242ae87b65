package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// clientCommands returns the commands that are MQTT clients. They share the flags for the connection (clientflags.go),
// the environment and the file that set flags (clientsource.go), and the exit codes (exit.go).
func clientCommands(p Process) []*cobra.Command {
	return []*cobra.Command{pubCommand(p), subCommand(p), rrCommand(p), benchCommand(p), serverCheckCommand(p), probeCommand(p)}
}

// newClient adds to a command what all clients share: the connection flags, and a run function that is called when
// every flag has its value. The command adds its own flags before, so that its help begins with them.
func newClient(c *cobra.Command, p Process, run func(ctx context.Context, f *clientFlags) error) *clientFlags {
	f := &clientFlags{process: p, command: c, start: time.Now()}
	f.register(c)
	if c.Args == nil {
		c.Args = noArgs
	}
	c.SetUsageFunc(clientUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := fill(c, p); err != nil {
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
		var h *hinted
		if f.quietly && errors.As(err, &h) && h.code != exitUsage {
			return fmt.Errorf("%w: %w", errSilent, err)
		}
		return err
	}
	return f
}

// output is a stream that goroutines share. Its error is errPipe if the reader is gone.
type output struct {
	mu sync.Mutex
	to io.Writer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, err := o.to.Write(b)
	if err != nil {
		err = fmt.Errorf("write to standard output: %w", closedPipe(err))
	}
	return n, err
}

// connect creates a client with the options of f.options, which the command may have changed, and connects it. Close it
// with f.disconnect.
func (f *clientFlags) connect(ctx context.Context, o client.Options) (*client.Client, error) {
	c, err := client.New(o)
	if err != nil {
		return nil, misuse(fmt.Sprintf("`%s --help` lists the flags", f.command.CommandPath()), "%v", err)
	}
	if err := c.Connect(ctx); err != nil {
		_ = c.Close()
		return nil, unconnected(err)
	}
	if f.device != nil {
		if err := f.device.Follow(ctx, c); err != nil {
			f.warn("new keys will not arrive: %v", err)
		}
	}
	return c, nil
}

// unconnected adds a hint to a connection error if something accepted the connection and does not speak MQTT.
func unconnected(err error) error {
	code, _ := classify(err)
	var hint string
	switch code {
	case exitTimeout:
		hint = "does an MQTT server listen there? --connect-timeout allows more time"
	case exitLost, exitProtocol:
		hint = "does an MQTT server listen there, without TLS? -d shows how far it gets"
	default:
		return err
	}
	return withCode(code, err, cmp.Or(client.Hint(err), hint))
}

// disconnect ends the connection with a DISCONNECT, and waits for the server for a limited time.
func (f *clientFlags) disconnect(c *client.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), f.direct.ConnectTimeout)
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

// within returns a context that ends with errTimeUp after the time of -W, in which 0 means no limit.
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
