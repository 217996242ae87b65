// Command myelin is an MQTT broker. It turns signals into the end of a context and the command line's result into an
// exit code; everything else is in package cli.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
	_ "time/tzdata" // for CRON_TZ in a container that has no files of time zones

	"github.com/myelin-mqtt/myelin/internal/cli"
)

// Set by the linker, see the Makefile.
var version, commit string

func main() {
	args := cli.Arguments(os.Args) // immediately, because other users can see the arguments
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks the program to end, and a later one kills it. The default handlers return only after a
	// moment, because supervisors signal both a process and its group, so the first signal can arrive twice.
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Second/4, stop) })
	os.Exit(cli.Run(ctx, cli.Process{
		Name:   args[0],
		Args:   args[1:],
		Env:    os.Environ(),
		Stdin:  os.Stdin,
		Stdout: os.Stdout,
		Stderr: os.Stderr,
		Build:  cli.Build{Version: version, Commit: commit},
		Grace:  3 * time.Second,
	}))
}
