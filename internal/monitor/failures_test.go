package monitor

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestALastingFailureIsLoggedOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		m := &Monitor{log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 61 {
			m.logFailure("append to", errors.New("no space left on device"))
			time.Sleep(time.Minute)
		}
		m.logFailure("sweep", errors.New("no space left on device"))
		if got := log.String(); strings.Count(got, "\n") != 3 || !strings.Contains(got, "left_out=59") {
			t.Errorf("got %s, want two lines for one step and one for the other", got)
		}
	})
}
