package broker

import (
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

var (
	errFailed   = errors.New("the store has failed, and no message that has to be stored is acknowledged until a restart")
	errStarting = errors.New("the listeners are not open yet")
	errDraining = errors.New("the broker is shutting down")

	errRedirecting = errors.New("clients are sent to another server")
)

// Healthy returns an error if the broker needs a restart.
func (b *Broker) Healthy() error {
	if b.isClosed() {
		return nil
	}
	switch s := b.store.Stats(); {
	case s.State != store.Failed:
		return nil
	case s.Err != nil:
		return fmt.Errorf("%w: %w", errFailed, s.Err)
	}
	return errFailed
}

// Ready returns an error if the broker is not currently accepting new clients.
func (b *Broker) Ready() error {
	switch {
	case b.isClosed():
		return errDraining
	case !b.running.Load():
		return errStarting
	case b.redirection.Load() != nil:
		return errRedirecting
	}
	if err := b.shape.available(); err != nil {
		return err
	}
	if err := b.Healthy(); err != nil {
		return err
	}
	if b.load.Level() >= Busy {
		return errors.New("new clients are refused: " + b.load.Reason())
	}
	if err := b.full(); err != nil {
		return fmt.Errorf("new clients are refused: %w", err)
	}
	return nil
}
