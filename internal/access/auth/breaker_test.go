package auth

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Otherwise the retries for one limited client could take every turn from the requests of other clients.
func TestPausedRequestsPassInTheOrderOfTheirArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b breaker
		for range breakerFailures {
			b.record(true, errBusy, slog.New(slog.DiscardHandler))
		}
		began := time.Now()
		var requests sync.WaitGroup
		for place := 1; place <= 10; place++ {
			requests.Go(func() {
				b.awaitTurn(t.Context())
				want := time.Duration(place) * breakerPause
				if waited := time.Since(began); waited != want {
					t.Errorf("request %d has waited %v, want %v", place, waited, want)
				}
			})
			synctest.Wait()
		}
		requests.Wait()
	})
}
