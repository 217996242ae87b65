// Command myelin is an MQTT broker. This package only lists the parts of the program, cancels a context when a signal
// arrives, and exits with the code that the command returns. Everything else is in package cli.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
	_ "time/tzdata" // for CRON_TZ in a container that has no files of time zones

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/parts/cluster"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/parts/diagnosis"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/parts/trends"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Set by the linker, see the Makefile.
var version, commit string

// features returns the parts of the program. They start in this order, and stop in reverse.
func features() []part.Part {
	return []part.Part{
		cluster.Part(),
		users.Part(),
		history.Part(),
		forwards.Part(),
		diagnosis.Part(),
		trends.Part(),
		monitor.Part(),
		devices.Part(),
	}
}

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
		Parts:  features(),
		Grace:  3 * time.Second,
	}))
}
