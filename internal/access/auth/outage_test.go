package auth

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// outage is a service whose answers a test sets, with one connected client.
type outage struct {
	*Authenticator
	t                *testing.T
	client           *broker.Client
	rules            *acl.Authorizer
	status, requests atomic.Int32 // the status 504 takes two seconds, and 200 denies
}

func withOutage(t *testing.T, cache time.Duration, test func(*testing.T, *outage)) {
	synctest.Test(t, func(t *testing.T) {
		x := &outage{t: t, rules: acl.NewAuthorizer(nil)}
		x.status.Store(204)
		o := emqxOptions()
		o.Cache = cache
		x.Authenticator, _ = openWith(t, o, func(r *http.Request) (int, string) {
			x.requests.Add(1)
			if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "limited") {
				return 429, ""
			}
			status := int(x.status.Load())
			if status == 504 {
				time.Sleep(2 * time.Second)
			}
			if status == 200 {
				return status, `{"result": "deny"}`
			}
			return status, ""
		})
		x.client = admit(t, x.Authenticator, "ada")
		test(t, x)
	})
}

func (x *outage) expect(topic string, want broker.Decision) {
	x.t.Helper()
	if got := access(x.rules, broker.AccessRequest{Client: x.client, Topic: topic}); got != want {
		x.t.Fatalf("%s with status %d: got decision %d, want %d", topic, x.status.Load(), got, want)
	}
}

func TestLastAnswersOutlastAnHourOfOutage(t *testing.T) {
	for _, status := range []int32{429, 502, 503, 504} {
		withOutage(t, time.Minute, func(t *testing.T, x *outage) {
			x.expect("often", broker.Allow)
			x.expect("rare", broker.Allow)
			time.Sleep(5 * time.Hour)
			x.status.Store(status)
			x.expect("often", broker.Allow)
			x.expect("new", broker.Unavailable)
			began := time.Now()
			for time.Since(began) < 59*time.Minute {
				time.Sleep(10 * time.Second)
				x.expect("often", broker.Allow)
			}
			if n := x.requests.Load(); n < 55 || n > 65 {
				t.Errorf("got %d requests in an hour, want one a minute", n)
			}
			time.Sleep(time.Minute)
			x.expect("often", broker.Unavailable)
			x.expect("rare", broker.Unavailable)
		})
	}
}

func TestTheServiceDecidesAgainSoonAfterItsReturn(t *testing.T) {
	withOutage(t, time.Minute, func(t *testing.T, x *outage) {
		x.status.Store(403)
		x.expect("a", broker.Deny)
		x.status.Store(502)
		for range 100 {
			time.Sleep(time.Second)
			x.expect("a", broker.Deny)
			storm(x.Authenticator, 3)
		}
		x.status.Store(204)
		deadline := time.Now().Add(2 * time.Second)
		admit(t, x.Authenticator, "bob")
		if late := time.Since(deadline); late > 0 {
			t.Errorf("the first login is %v late", late)
		}
		time.Sleep(time.Minute)
		x.expect("a", broker.Allow)
	})
}

func TestWithoutACacheNoAnswerOutlastsAnOutage(t *testing.T) {
	withOutage(t, 0, func(_ *testing.T, x *outage) {
		x.expect("a", broker.Allow)
		x.status.Store(502)
		x.expect("a", broker.Unavailable)
	})
}

func TestAWrongSecretIsNotRemembered(t *testing.T) {
	withOutage(t, time.Minute, func(_ *testing.T, x *outage) {
		x.expect("old", broker.Allow)
		time.Sleep(time.Minute)
		x.status.Store(401)
		x.expect("new", broker.Deny)
		x.expect("old", broker.Unavailable)
		x.status.Store(204)
		x.expect("new", broker.Allow)
	})
}

func TestAFullCacheStillHelps(t *testing.T) {
	withOutage(t, time.Minute, func(t *testing.T, x *outage) {
		for i := range 3000 {
			time.Sleep(time.Millisecond)
			x.expect(fmt.Sprint(i%300), broker.Allow)
		}
		if n := x.requests.Load(); n < 600 || n > 1800 {
			t.Errorf("%d requests for ten rounds of 300 topics, want 600 to 1800", n)
		}
	})
}

func TestALimitForOneClientProlongsNoOtherRights(t *testing.T) {
	withOutage(t, time.Minute, func(t *testing.T, x *outage) {
		chatty := admit(t, x.Authenticator, "bob")
		x.expect("door", broker.Allow)
		x.status.Store(200)
		time.Sleep(time.Minute)
		for range breakerFailures {
			access(x.rules, broker.AccessRequest{Client: chatty, Topic: "limited"})
		}
		began := time.Now()
		x.expect("door", broker.Deny)
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the question has waited %v for the breaker, want no wait", waited)
		}
	})
}

func TestLastAnswersOutlastFiveMinutesOfServerErrors(t *testing.T) {
	withOutage(t, time.Minute, func(_ *testing.T, x *outage) {
		x.expect("old", broker.Allow)
		time.Sleep(time.Hour)
		x.expect("a", broker.Allow)
		x.status.Store(500)
		for range 5 {
			time.Sleep(time.Minute)
			x.expect("a", broker.Allow)
		}
		x.expect("old", broker.Unavailable)
		time.Sleep(time.Minute)
		x.expect("a", broker.Unavailable)
	})
}

func TestAServerErrorProlongsOnlyItsOwnQuestion(t *testing.T) {
	withOutage(t, time.Minute, func(_ *testing.T, x *outage) {
		x.expect("state", broker.Allow)
		x.expect("door", broker.Allow)
		time.Sleep(time.Minute)
		x.status.Store(500)
		x.expect("state", broker.Allow)
		x.status.Store(200)
		x.expect("door", broker.Deny)
	})
}

func TestAStrayFailureRestoresNoOtherRights(t *testing.T) {
	for _, status := range []int32{429, 502, 503, 504} {
		withOutage(t, time.Minute, func(_ *testing.T, x *outage) {
			x.expect("state", broker.Allow)
			x.expect("door", broker.Allow)
			time.Sleep(2 * time.Minute)
			x.status.Store(status)
			x.expect("state", broker.Allow)
			x.status.Store(200)
			time.Sleep(time.Second)
			x.expect("door", broker.Deny)
		})
	}
}

func TestTwoFailuresCoverAllTopicsOfAGateway(t *testing.T) {
	withOutage(t, time.Minute, func(t *testing.T, x *outage) {
		for _, status := range []int32{204, 504} {
			time.Sleep(time.Minute)
			x.status.Store(status)
			x.requests.Store(0)
			for i := range 100 {
				x.expect(fmt.Sprint(i), broker.Allow)
			}
		}
		if n := x.requests.Load(); n != 2 {
			t.Errorf("got %d requests to the hung service, want 2", n)
		}
	})
}

func TestExpiredAnswersMakeRoomFirst(t *testing.T) {
	withOutage(t, time.Minute, func(_ *testing.T, x *outage) {
		for i := range 300 {
			x.expect(fmt.Sprint("once/", i), broker.Allow)
		}
		for _, status := range []int32{204, 502} {
			time.Sleep(time.Hour)
			x.status.Store(status)
			for i := range 200 {
				x.expect(fmt.Sprint(i), broker.Allow)
			}
		}
	})
}
