package daemon

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// TestStopIsBounded checks that the program ends soon after the grace time, and logs the service that hangs.
func TestStopIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s := &stopping{}
		hang := make(chan struct{})
		s.log.Store(slog.New(slog.NewTextHandler(&log, nil)))
		ctx, cancel := context.WithCancel(t.Context())
		cfg := config.Default()
		cfg.Broker.ShutdownGrace = 2 * time.Second
		time.AfterFunc(time.Minute, cancel)
		start := time.Now()
		err := s.within(ctx, cfg, func() error {
			defer s.part("the monitor", func() { <-hang })()
			<-ctx.Done()
			return nil
		})
		if took := time.Since(start) - time.Minute; took != 2*time.Second+stopTime {
			t.Errorf("stopped after %v", took)
		}
		if !errors.Is(err, ErrUnfinished) || !strings.Contains(log.String(), `waited_for="the monitor"`) {
			t.Errorf("%v: %s", err, &log)
		}
		close(hang)
	})
}
