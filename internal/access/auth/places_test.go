package auth

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// openSlow returns an Authenticator whose service needs a second for each answer, and so decides 32 logins a second.
func openSlow(t *testing.T) (g *Authenticator, requests *atomic.Int32) {
	requests = new(atomic.Int32)
	g, _ = openWith(t, ServiceOptions{}, func(*http.Request) (int, string) {
		requests.Add(1)
		time.Sleep(time.Second)
		return 200, `{"allow": true}`
	})
	return g, requests
}

// arrive starts n logins at the given interval. It returns how many were accepted within patience.
func arrive(g *Authenticator, n int, interval, patience time.Duration) int {
	var accepted atomic.Int32
	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			began := time.Now()
			if login(g, "ada", "p") == packet.Success && time.Since(began) <= patience {
				accepted.Add(1)
			}
		})
		time.Sleep(interval)
	}
	wg.Wait()
	return int(accepted.Load())
}

func TestOverloadedServiceWorksForClientsThatStillWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, requests := openSlow(t)
		connected := arrive(g, 6000, 10*time.Millisecond, 3*time.Second)
		const capacity = 60 * 32
		if sent := int(requests.Load()); connected < capacity*9/10 || connected < sent*9/10 {
			t.Errorf("got %d clients for %d requests, want 90%% of the requests and of %d", connected, sent, capacity)
		}
	})
}

// TestLoginsKeepTheirOrderAfterAnOverload sends slightly more logins than the service decides, but too few to make one
// wait for the whole timeout. The oldest would be refused if newer ones still overtook them.
func TestLoginsKeepTheirOrderAfterAnOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := openSlow(t)
		arrive(g, 1000, 10*time.Millisecond, time.Minute)
		if got := arrive(g, 700, time.Second/35, time.Minute); got != 700 {
			t.Errorf("got %d accepted logins, want 700", got)
		}
		if got := storm(g, 32); got[packet.Success] != 32 {
			t.Errorf("got %v, want 32 successes", got)
		}
	})
}

func TestOverloadIsNoFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := openSlow(t)
		g.slow = newRefusalDelay(time.Second, time.Minute)
		if got := storm(g, 1000); got[packet.ServerBusy] < 800 || got[packet.Success]+got[packet.ServerBusy] != 1000 {
			t.Errorf("got %v, want server busy for at least 800 logins, and success for the others", got)
		}
		if addrs, users := len(g.slow.addrs.byName), len(g.slow.users.byName); addrs+users > 0 {
			t.Errorf("got failed attempts of %d addresses and %d users, want none", addrs, users)
		}
	})
}
