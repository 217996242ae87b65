package cli

import (
	"errors"
	"fmt"
	"os"
	"runtime/pprof"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// profiled calls run. If MYELIN_CPUPROFILE is set, it writes a CPU profile of the call to that file.
func profiled(env []string, run func() error) (err error) {
	name := config.Getenv(env)("MYELIN_CPUPROFILE")
	if name == "" {
		return run()
	}
	f, err := os.Create(name)
	if err != nil {
		return withHint(fmt.Errorf("create CPU profile: %w", err), "MYELIN_CPUPROFILE specifies the file")
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return errors.Join(fmt.Errorf("start CPU profile: %w", err), f.Close())
	}
	defer func() {
		pprof.StopCPUProfile()
		if e := f.Close(); e != nil {
			err = errors.Join(err, fmt.Errorf("write CPU profile: %w", e))
		}
	}()
	return run()
}
