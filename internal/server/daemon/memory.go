package daemon

import (
	"cmp"
	"io/fs"
	"math"
	"runtime/debug"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// limitMemory sets the memory limit of the garbage collector to limits.memory, or to nine tenths of what the control
// group allows. The broker uses the same limit. GOMEMLIMIT overrides both.
func limitMemory(c config.Config, env []string, root fs.FS) (undo func()) {
	most := c.Broker.MaxMemory
	if most == 0 {
		allowed, _ := budget.OfGroup(root) // warnOfUnknownMemory reports the error
		most = allowed / 10 * 9
	}
	if most == 0 || config.Getenv(env)("GOMEMLIMIT") != "" {
		return func() {}
	}
	old := debug.SetMemoryLimit(most)
	return func() { debug.SetMemoryLimit(old) }
}

// retainLimits returns the limits for retained messages. If no memory limit is set, their defaults are derived from the
// machine's memory. This is not done in a cluster, because all nodes must use the same limits.
func retainLimits(c config.Config, root fs.FS) broker.RetainOptions {
	r := c.Broker.Retain
	limited := c.Broker.MaxMemory != 0 || budget.OfProgram() != math.MaxInt64
	memory, _ := budget.OfMachine(root) // warnOfUnknownMemory reports the error
	room := memory.ForRetained()
	if limited || room == 0 || c.Node != "" {
		return r
	}
	r.MaxBytes = cmp.Or(r.MaxBytes, room)
	r.MaxMessages = cmp.Or(r.MaxMessages, budget.RetainedMessages(max(room, r.MaxBytes)))
	return r
}
