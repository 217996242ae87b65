package serve

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// process describes a daemon. GOGC keeps it from tuning the garbage collector, which all daemons of the tests share.
func process(log io.Writer, env []string, signals <-chan os.Signal) daemon.Process {
	return daemon.Process{Parts: parts.All(), Env: append([]string{"GOGC=400"}, env...), Stderr: log, Signals: signals, Version: "test"}
}

// run runs a daemon as `myelin serve` with these flags does.
func run(ctx context.Context, log io.Writer, env []string, args ...string) error {
	return runAs(ctx, process(log, env, nil), args...)
}

func runAs(ctx context.Context, p daemon.Process, args ...string) error {
	file := ""
	flags := []config.Flag{}
	for i := 0; i < len(args); i += 2 {
		if name := strings.TrimPrefix(args[i], "--"); name == "config" {
			file = args[i+1]
		} else {
			flags = append(flags, config.Flag{Name: name, Value: args[i+1]})
		}
	}
	load := func() (config.Config, error) {
		c, faults := loadConfig(file, p.Env, flags)
		if len(faults) > 0 {
			return c, faults
		}
		return c, nil
	}
	c, err := load()
	if err != nil {
		return err
	}
	return daemon.Serve(ctx, p, c, load)
}

// loadConfig loads the settings. A CONNECT gets more time than by default, because a busy machine is slow to check a
// password.
func loadConfig(file string, env []string, flags []config.Flag) (config.Config, config.Faults) {
	c, faults := config.Load(file, env, flags, part.Settings(parts.All())...)
	c.Broker.ConnectTimeout = 2 * wait.Patience
	return c, faults
}

var operations = sync.OnceValue(parts.Operations)

// operation returns the operation of the API with this name.
func operation(name string) api.Operation {
	o, _ := api.Find(operations(), name)
	return o
}

// dialPatiently connects a client, and gives a busy machine time for the CONNACK.
func dialPatiently(ctx context.Context, url string, o client.Options) (*client.Client, error) {
	o.ConnectTimeout = cmp.Or(o.ConnectTimeout, 2*wait.Patience)
	return client.Dial(ctx, url, o)
}
