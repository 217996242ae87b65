package daemon

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestTheProgramExitsAfterAFailureOfTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("input/output error")
		failsAt := time.Now().Add(time.Hour + time.Second)
		healthy := func() error {
			if time.Now().Before(failsAt) {
				return nil
			}
			return broken
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		var got error
		exitOnFailure(ctx, slog.New(slog.DiscardHandler), healthy, func(err error) { got = err })
		if after := time.Since(failsAt); !errors.Is(got, broken) || after < 20*time.Second || after > 30*time.Second {
			t.Errorf("got %v after %v, want the error of the store after 20 to 30 s", got, after)
		}
	})
}
