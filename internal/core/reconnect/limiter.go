// Package reconnect finds clients that connect again and again. Limiter says how long such a client has to wait, and
// Takeovers finds two devices with one client identifier.
package reconnect

import (
	"net/netip"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/quota"
)

// Limiter tracks recent connections to find clients that reconnect constantly. It distinguishes users with the same
// client identifier, so that one user cannot slow down another.
type Limiter struct {
	mu          sync.Mutex
	histories   map[Client]*history
	nextCleanup int // number of histories at which old ones are removed
}

// Client identifies a client by its client identifier and a numeric tag for its user name.
type Client struct {
	ID   string
	User uint32
}

// history counts the recent connections of a client.
type history struct {
	all        quota.Bucket // every connection
	disruptive quota.Bucket // connections that disturbed other clients
	lastAddr   netip.Addr   // of the last connection
	loggedAt   int64        // when the log last had a line about the client
}

// A client is logged when it gets more than logAhead ahead of a rate of one connection per second.
//
// Only disruptive connections are throttled. A connection is disruptive if it replaces another connection, or arrives
// while other clients wait. After the allowed burst, each disruptive connection waits for throttleDelay. Parallel
// connections could evade the delay, so after twice that burst they are refused. Refusals do not count, so the client
// still gets in once per second. A script that connects for each message is never slowed down.
const (
	logAhead      = 15 * time.Second
	throttleDelay = time.Second
	maxHistories  = 1 << 16
	logAgainAfter = int64(10 * time.Minute)
)

// TooOften is returned by Count when the client must be refused.
const TooOften = -1

// Count records a connection. burst is how many disruptive connections are allowed without a delay.
//
// It returns the address of the client's previous connection, whether the client should be logged, and how long the new
// connection has to wait. If wait is TooOften, the connection must be refused.
func (l *Limiter) Count(who Client, from netip.Addr, now int64, burst int, disruptive bool) (
	before netip.Addr, log bool, wait time.Duration) {
	rate := quota.Per(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.historyOf(who, now)
	if x == nil {
		return before, false, 0
	}
	limit := time.Duration(burst) * time.Second
	if burst > 0 && disruptive && x.disruptive.Debt(rate, now) > 2*limit {
		return x.lastAddr, false, TooOften
	}
	ahead := x.all.Charge(rate, 1, now)
	before = x.lastAddr
	x.lastAddr = from
	log = ahead > logAhead && (x.loggedAt == 0 || now-x.loggedAt > logAgainAfter)
	if log {
		x.loggedAt = now
	}
	if disruptive {
		debt := x.disruptive.Charge(rate, 1, now)
		if burst > 0 && debt > limit {
			wait = throttleDelay
		}
	}
	return before, log, wait
}

// historyOf returns a client's history, and creates it if necessary. It returns nil if there are too many. The caller
// holds mu.
func (l *Limiter) historyOf(who Client, now int64) *history {
	if x := l.histories[who]; x != nil {
		return x
	}
	if len(l.histories) >= l.nextCleanup {
		for other, x := range l.histories {
			if x.all.Debt(quota.Per(1), now+int64(time.Second)) == 0 {
				delete(l.histories, other)
			}
		}
		l.nextCleanup = min(2*len(l.histories)+64, maxHistories)
	}
	if len(l.histories) >= maxHistories {
		return nil
	}
	if l.histories == nil {
		l.histories = map[Client]*history{}
	}
	x := &history{}
	l.histories[who] = x
	return x
}
