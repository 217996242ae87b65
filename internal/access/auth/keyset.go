package auth

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/poster"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

// keySet is a JWK set that is fetched from a URL.
type keySet struct {
	url   string
	every time.Duration
	log   *slog.Logger
	web   *httpRequests

	now atomic.Pointer[[]tokenKey]

	mu       sync.Mutex
	tried    clock.Mark // time of the last attempt; zero: never
	fetching bool
	failures int
	err      error // of the last attempt
	waiting  []func(error)
}

// Limits for fetching keys.
const (
	fetchTime    = 10 * time.Second
	fetchBytes   = 1 << 20
	fetchGap     = 10 * time.Second // least time between two attempts
	fetchSoon    = time.Second      // the same while there are no keys at all
	fetchWaiting = 1024
)

func newKeySet(url string, every time.Duration, w *httpRequests, log *slog.Logger) *keySet {
	s := &keySet{url: url, every: every, log: log, web: w}
	s.now.Store(new([]tokenKey))
	return s
}

func (s *keySet) keys() []tokenKey { return *s.now.Load() }

// refreshIfDue fetches the keys if it is time to do so. After a failure it tries again soon.
func (s *keySet) refreshIfDue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := s.every
	switch {
	case len(s.keys()) == 0: // for example, when the broker and the key server start together
		wait = min(wait, s.minInterval())
	case s.failures > 0:
		wait = min(wait, retry.Pause(fetchGap, 32*fetchGap, s.failures-1))
	}
	if s.tried.Since() >= wait {
		s.begin()
	}
}

// minInterval returns the least time between two attempts. The caller holds mu.
func (s *keySet) minInterval() time.Duration {
	if len(s.keys()) > 0 {
		return fetchGap
	}
	return retry.Pause(fetchSoon, fetchGap, s.failures-1)
}

func (s *keySet) refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begin()
}

// await fetches the keys, unless they were fetched recently, and passes the outcome to the callback. Because any client
// can send a token with an unknown key, there is at most one fetch per minInterval.
func (s *keySet) await(kid string, then func(error)) {
	s.mu.Lock()
	if !s.fetching && s.tried.Since() >= s.minInterval() {
		s.log.Info("token signed with an unknown key, fetching the keys again", "kid", clip(kid), "url", s.url)
		s.begin()
	}
	if s.fetching && len(s.waiting) < fetchWaiting {
		s.waiting = append(s.waiting, then)
		s.mu.Unlock()
		return
	}
	err := s.err
	if s.fetching {
		err = errors.New("too many clients are waiting for the keys")
	}
	s.mu.Unlock()
	then(err)
}

// begin starts to fetch the keys. The caller holds mu.
func (s *keySet) begin() {
	if s.fetching {
		return
	}
	s.tried = clock.NewMark()
	s.fetching = s.web.run(func() {
		keys, err := s.fetch()
		if err == nil {
			level := slog.LevelInfo
			if sameKeys(*s.now.Swap(&keys), keys) { // a client with a wrong token can cause this every few seconds
				level = slog.LevelDebug
			}
			s.log.Log(context.Background(), level, "token keys fetched", "url", s.url, "keys", len(keys))
		} else {
			what := "token keys not fetched, keeping the previous ones"
			if len(s.keys()) == 0 {
				what = "token keys not fetched: tokens are refused until they are"
			}
			s.log.Error(what, "url", s.url, "err", err)
		}
		s.mu.Lock()
		waiting := s.waiting
		s.waiting = nil
		s.fetching = false
		s.err = err
		s.failures++
		if err == nil {
			s.failures = 0
		}
		s.mu.Unlock()
		for _, then := range waiting {
			then(err)
		}
	})
}

// sameKeys reports whether two sets have the same key identifiers.
func sameKeys(a, b []tokenKey) bool {
	return slices.EqualFunc(a, b, func(x, y tokenKey) bool { return x.id == y.id })
}

func (s *keySet) fetch() ([]tokenKey, error) {
	text, err := s.web.do(poster.Request{Method: http.MethodGet, URL: s.url, MaxAnswer: fetchBytes}, fetchTime)
	if err != nil {
		return nil, err
	}
	keys, err := parseJWKs(text, false, s.log.With("url", s.url))
	for i := range keys {
		keys[i].fetched = true
	}
	return keys, err
}
