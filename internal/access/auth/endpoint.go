package auth

import (
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/poster"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

// endpoint sends requests to one URL of a service: a limited number at a time, in the order of their arrival.
type endpoint struct {
	url     string
	name    string        // for messages: without the credentials and the query of the URL
	timeout time.Duration // for the wait, and again for the request
	web     *httpRequests
	log     *slog.Logger
	places  chan struct{} // holds an element for each running request
	breaker breaker
}

const maxDecision = 256 << 10 // bytes

var (
	errBusy     = errors.New("too many clients are waiting for the service")
	errPaused   = errors.New("the service keeps failing, so requests are paused")
	errStopping = errors.New("the broker is stopping")
)

func (auth *Authenticator) newEndpoint(to string, o ServiceOptions) *endpoint {
	e := &endpoint{url: to, name: "the service", timeout: o.Timeout, web: auth.web, log: auth.log, places: make(chan struct{}, o.Requests)}
	if u, err := url.Parse(to); err == nil {
		shown := u.Scheme + "://" + u.Host + u.EscapedPath()
		e.name += " at " + shown
		e.log = e.log.With("url", shown)
	}
	return e
}

// post sends a request in the background, and calls done once with the result of httpRequests.do.
func (e *endpoint) post(header map[string]string, body []byte, done func(text []byte, err error)) {
	if !e.web.run(func() { done(e.send(header, body)) }) {
		done(nil, errStopping)
	}
}

func (e *endpoint) send(header map[string]string, body []byte) ([]byte, error) {
	select {
	case e.places <- struct{}{}:
		defer func() { <-e.places }()
	case <-time.After(e.timeout):
		return nil, errBusy
	}
	if !e.breaker.closed() {
		return nil, errPaused
	}
	r := poster.Request{URL: e.url, ContentType: "application/json", Header: header, Body: body, MaxAnswer: maxDecision}
	text, err := e.web.do(r, e.timeout)
	if e.web.ctx.Err() != nil {
		return nil, errStopping
	}
	e.breaker.record(!isOutage(err), e.log)
	return text, err
}

// isOutage reports whether an error means that the service is down. One client can cause the other errors, with a wrong
// password or an odd name, so they must not pause the requests of all clients.
func isOutage(err error) bool {
	if status, ok := errors.AsType[statusError](err); ok {
		return status.code >= http.StatusBadGateway && status.code <= http.StatusGatewayTimeout
	}
	return err != nil && !errors.Is(err, poster.ErrTooLong)
}

// breaker is a circuit breaker. After several consecutive failures it pauses requests, doubling the pause with each
// further failure. After a pause, a single request tests whether the service works again.
type breaker struct {
	mu     sync.Mutex
	failed int
	until  clock.Mark // no request before it
	trying bool       // the test request is running
}

const (
	breakerFailures = 5 // failures
	breakerPause    = time.Second
	maxBreakerPause = 30 * time.Second
)

// closed reports whether the circuit is closed, that is, whether a request may be sent.
func (f *breaker) closed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed < breakerFailures {
		return true
	}
	if f.trying || f.until.Since() < 0 {
		return false
	}
	f.trying = true
	return true
}

// record records the result of a request.
func (f *breaker) record(succeeded bool, log *slog.Logger) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trying = false
	if succeeded {
		if f.failed >= breakerFailures {
			log.Info("authentication service works again")
		}
		f.failed = 0
		return
	}
	if f.failed >= breakerFailures && f.until.Since() < 0 { // the request began before the pause
		return
	}
	f.failed++
	if f.failed >= breakerFailures {
		open := retry.Pause(breakerPause, maxBreakerPause, f.failed-breakerFailures)
		f.until = clock.NewMark().Add(open)
		log.Error("authentication service keeps failing, requests are paused", "for", open)
	}
}
