package monitor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// serverURL is a URL that is logged without user name, password and query.
type serverURL string

func (u serverURL) String() string {
	scheme := ""
	rest := string(u)
	if before, after, ok := strings.Cut(rest, "://"); ok {
		scheme = before + "://"
		rest = after
	}
	at := strings.LastIndexByte(rest, '@')
	query := strings.IndexByte(rest, '?')
	switch {
	case query < 0:
		rest = rest[at+1:]
	case at < query:
		rest = rest[at+1 : query]
	default: // either the password has a question mark, or the query an at sign
		rest = "..."
	}
	return scheme + rest
}

type testIn struct {
	Target   serverURL       `json:"target" use:"argreq" doc:"Server URL, such as mqtts://broker.example. mqtt://, ws:// and wss:// are also supported."`
	Kind     string          `json:"kind" def:"roundtrip" enum:"roundtrip,connect,publish,qos,retained,session,shared,will" doc:"What to test."`
	Username string          `json:"username" doc:"User name."`
	Password api.SecretParam `json:"password" doc:"Password."`
	Topic    string          `json:"topic" doc:"Topic to publish and subscribe to. Empty: a topic unique to this test."`
	Insecure bool            `json:"insecure" doc:"Accept any certificate."`
}

// running is the class of a test that is in progress.
const running = "running"

func (a *API) testAddress(ctx context.Context, _ *api.Server, in *testIn) (RunInfo, error) {
	if err := a.mayTest(); err != nil {
		return RunInfo{}, err
	}
	address := monitor.Address{Target: string(in.Target), Kind: in.Kind, Username: in.Username, Topic: in.Topic, Insecure: in.Insecure}
	if in.Password != "" {
		address.Password = []byte(in.Password)
	}
	if m, err := a.monitoring(); err == nil {
		address.Location = m.Monitor.Location()
	}
	address.Progress = new(probe.Progress)
	stop := api.ShowProgress(ctx, func() any {
		r, begun := address.Progress.Result()
		if !begun {
			return nil
		}
		return describeRun(&r, running, r.Phase.String())
	})
	r, err := address.Test(ctx)
	stop()
	if wrong, ok := errors.AsType[*monitor.AddressError](err); ok {
		return RunInfo{}, api.BadRequest(wrong.What, wrong.Hint)
	}
	return infoOf(&r), err
}

// Tests of addresses are limited, so that they cannot be used to scan a network.
const (
	maxTests = 10
	testTime = 20 * time.Second
)

// mayTest counts a test, or returns a Problem if there were too many.
func (a *API) mayTest() error {
	if wait := a.tests.take(time.Now()); wait > 0 {
		return api.Problem{
			Status: http.StatusTooManyRequests, Detail: fmt.Sprintf("%d tests have already run in the last %v", maxTests, testTime),
			Hint: fmt.Sprintf("try again in %.0f s", math.Ceil(wait.Seconds())),
		}
	}
	return nil
}

// testLimit is a rate limiter that allows maxTests tests per testTime. The zero value is ready to use.
type testLimit struct {
	mu     sync.Mutex
	starts [maxTests]time.Time // ring of the latest start times
	next   int                 // index of the oldest start
}

// take returns 0 if a test may start now, or how long to wait.
func (p *testLimit) take(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if wait := p.starts[p.next].Add(testTime).Sub(now); wait > 0 {
		return wait
	}
	p.starts[p.next] = now
	p.next = (p.next + 1) % maxTests
	return 0
}
