package auth

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/poster"
)

// endpoint sends requests to one URL of a service: a limited number at a time, in the order that places sets.
type endpoint struct {
	url     string
	name    string        // for messages: without the credentials and the query of the URL
	timeout time.Duration // for the wait, and again for the request
	web     *httpRequests
	log     *slog.Logger
	places  places
	isAway  func(error) bool // whether an error counts for the breaker
	breaker breaker

	// isForLogins means that the clients wait for a CONNACK, and give up after a while.
	isForLogins bool
}

const maxDecision = 256 << 10 // bytes

var (
	errBusy     = errors.New("too many clients are waiting for the service")
	errStopping = errors.New("the broker is stopping")
)

func (auth *Authenticator) newEndpoint(to string, o ServiceOptions, isAway func(error) bool) *endpoint {
	e := &endpoint{
		url: to, name: "the service", timeout: o.Timeout, web: auth.web, log: auth.log,
		places: places{free: o.Requests}, isAway: isAway,
	}
	if u, err := url.Parse(to); err == nil {
		shown := u.Scheme + "://" + u.Host + u.EscapedPath()
		e.name += " at " + shown
		e.log = e.log.With("url", shown)
	}
	return e
}

// post sends a request in the background, and calls done once with the result of httpRequests.do. An urgent request
// does not wait for the breaker.
func (e *endpoint) post(header map[string]string, body []byte, isUrgent bool, done func(text []byte, err error)) {
	if !e.web.run(func() { done(e.send(header, body, isUrgent)) }) {
		done(nil, errStopping)
	}
}

func (e *endpoint) send(header map[string]string, body []byte, isUrgent bool) ([]byte, error) {
	waiting, cancel := context.WithTimeout(e.web.ctx, e.timeout)
	defer cancel()
	hasPlace := e.places.acquire(waiting)
	if !hasPlace {
		err := e.whyNotSent()
		if e.isForLogins && errors.Is(err, errBusy) {
			e.places.preferNewest()
		}
		return nil, err
	}
	defer e.places.release()
	if !isUrgent {
		hasTurn := e.breaker.awaitTurn(waiting)
		if !hasTurn {
			return nil, e.whyNotSent()
		}
	}
	r := poster.Request{URL: e.url, ContentType: "application/json", Header: header, Body: body, MaxAnswer: maxDecision}
	text, err := e.web.do(r, e.timeout)
	if e.web.ctx.Err() != nil {
		return nil, errStopping
	}
	e.breaker.record(e.isAway(err), err, e.log)
	return text, err
}

// whyNotSent returns the error for a request that has waited in vain.
func (e *endpoint) whyNotSent() error {
	if e.web.ctx.Err() != nil {
		return errStopping
	}
	return cmp.Or(e.breaker.whyPaused(), errBusy)
}

// isDown reports whether an error means that the service answers no client. One client can cause the other errors, so
// they must not pause the logins of all clients. That includes 429, with which services answer wrong passwords.
func isDown(err error) bool {
	if status, ok := errors.AsType[statusError](err); ok {
		return status.code >= http.StatusBadGateway && status.code <= http.StatusGatewayTimeout
	}
	return err != nil && !errors.Is(err, poster.ErrTooLong)
}

// isOutage reports whether an error means that the service is away for questions about topics.
func isOutage(err error) bool {
	status, _ := errors.AsType[statusError](err)
	return isDown(err) || status.code == http.StatusTooManyRequests
}

// classifyFailure returns the kind of a failed question about a topic, or 0 if no last answer may replace it.
func classifyFailure(err error) acl.Failure {
	status, _ := errors.AsType[statusError](err)
	switch {
	case isOutage(err):
		return acl.ServiceDown
	case status.code >= http.StatusInternalServerError:
		return acl.ServiceError
	}
	return 0
}
