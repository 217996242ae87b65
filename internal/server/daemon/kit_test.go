package daemon

import (
	"context"
	"io"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// run runs a daemon as `myelin serve` with these flags does.
func run(ctx context.Context, log io.Writer, env []string, args ...string) error {
	file, flags := "", []config.Flag{}
	for i := 0; i < len(args); i += 2 {
		if name := strings.TrimPrefix(args[i], "--"); name == "config" {
			file = args[i+1]
		} else {
			flags = append(flags, config.Flag{Name: name, Value: args[i+1]})
		}
	}
	load := func() (config.Config, error) {
		c, faults := config.Load(file, env, flags)
		if len(faults) > 0 {
			return c, faults
		}
		return c, nil
	}
	signals := HangUps()
	c, err := load()
	if err != nil {
		return err
	}
	return Serve(ctx, Process{Env: env, Stderr: log, Signals: signals, Version: "test"}, c, load)
}
