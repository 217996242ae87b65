package daemon

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// ErrUnfinished means that a service was still running a few seconds after the shutdown grace period ended. The log
// names the service.
var ErrUnfinished = errors.New("not everything has ended in time")

// stopTime is the extra time after the grace time in which the remaining services must stop.
const stopTime = 3 * time.Second

// stopping limits how long the program takes to stop. Acknowledged data is already stored, so the program may exit
// while services still run.
type stopping struct {
	fail  context.CancelCauseFunc // stops the program with an error
	log   atomic.Pointer[slog.Logger]
	grace atomic.Int64 // nanoseconds
	step  atomic.Pointer[string]
}

// within calls run and returns its error. Once ctx ends, run has the shutdown grace period plus stopTime to finish. If
// run takes longer, within returns ErrUnfinished, and the caller must end the process.
func (s *stopping) within(ctx context.Context, cfg config.Config, run func() error) error {
	s.grace.Store(int64(cfg.Broker.ShutdownGrace))
	done := make(chan error, 1)
	go func() { done <- run() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	late := time.NewTimer(time.Duration(s.grace.Load()) + stopTime)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
	}
	s.logUnfinished()
	return ErrUnfinished
}

// logUnfinished logs which service has not stopped.
func (s *stopping) logUnfinished() {
	log := s.log.Load()
	step := s.step.Load()
	if log == nil {
		return
	}
	waits := "the clients and the store"
	if step != nil {
		waits = *step
	}
	log.Error("stopped before everything had ended; what was acknowledged is stored", "waited_for", waits)
}

// part wraps stop, so that logUnfinished can name the service that hangs.
func (s *stopping) part(name string, stop func()) func() {
	return func() {
		s.step.Store(&name)
		stop()
	}
}
