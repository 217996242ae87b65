package auth

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Connections that use their last answers send no request, and would never learn that the service is back. So the
// broker sends one of their questions each second. They take turns, because a service may limit or fail only some
// users.

var errAway = errors.New("it is away")

// standing says how the service has treated the questions of one connection.
type standing struct {
	failures atomic.Uint32
	isServed atomic.Bool // the service has answered a retry, and has failed no question since
}

func (s *standing) fail() {
	s.failures.Add(1)
	s.isServed.Store(false)
}

type topicRequest struct {
	client *emqxClient
	body   []byte
}

// retries holds the question for the next retry.
type retries struct {
	mu   sync.Mutex
	next topicRequest // zero unless a goroutine retries
}

// isAwayFor reports whether a connection may use its last answers without asking.
func (s *service) isAwayFor(x *emqxClient) bool {
	lasted, isAway := s.topics.breaker.outage()
	return isAway && lasted < acl.MaxOutage && !x.standing.isServed.Load()
}

// retryLater offers a question for the next retry. The connection with the fewest failures gets the turn.
func (s *service) retryLater(request topicRequest) {
	r := &s.retries
	r.mu.Lock()
	defer r.mu.Unlock()
	rival := r.next.client
	if rival == nil {
		s.auth.web.run(s.retry)
	}
	if rival == nil || rival.standing.isServed.Load() || request.client.standing.failures.Load() <= rival.standing.failures.Load() {
		r.next = request
	}
}

// retry sends a question each second, until the service answers or a reload replaces it.
func (s *service) retry() {
	for range clock.Ticks(s.auth.web.ctx.Done(), breakerPause) {
		request := s.nextRetry()
		if request.client == nil {
			return
		}
		if _, err := s.topics.send(*s.header.Load(), request.body); isOutage(err) {
			request.client.standing.fail()
		} else {
			request.client.standing.isServed.Store(true)
		}
	}
}

// nextRetry returns the question to send now, or zero if the retries end.
func (s *service) nextRetry() topicRequest {
	r := &s.retries
	r.mu.Lock()
	defer r.mu.Unlock()
	_, isAway := s.topics.breaker.outage()
	if !isAway || s.auth.now.Load().topicService() != s {
		r.next = topicRequest{}
	}
	return r.next
}
