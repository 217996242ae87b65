package transport

import (
	"sync"
	"time"
)

// This file decides how long a TLS handshake may take while the server is overloaded. A microcontroller that needs
// seconds for its answer looks exactly like a connection that has stalled, so the limits follow what recent clients
// did.

// sampleEvery says how many handshakes there are for each one that gets the whole connect timeout in any case. Without
// those, a short grace period would hide the slow devices that need a longer one.
const sampleEvery = 32

// floodStalls is the number of stalled samples that make a flood. Each successful sample cancels one, so that a fleet
// with a few dead devices is no flood.
const floodStalls = 3

// handshakeLimits derives time limits from the outcomes of recent handshakes. It is safe for concurrent use.
type handshakeLimits struct {
	timeout time.Duration // the connect timeout

	mu         sync.Mutex
	started    int
	answerTime time.Duration // the average time that successful clients needed after the server's first answer
	grace      time.Duration // see gracePeriod
	stalls     int           // recent samples that stalled, less those that succeeded since; at most twice floodStalls
}

func newHandshakeLimits(connectTimeout time.Duration) *handshakeLimits {
	return &handshakeLimits{timeout: connectTimeout, grace: connectTimeout / 2}
}

// gracePeriod returns how long a client may take to answer while other handshakes need its place. It approaches
// twice the time that slow devices need, or a fifth of the connect timeout if most slow handshakes never finish.
func (m *handshakeLimits) gracePeriod() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.flooded() {
		return m.shortestGrace()
	}
	return m.grace
}

// tooLate reports whether a client that has waited this long for the server would probably give up before it could
// finish. It assumes that clients wait as long as the connect timeout. For fast clients it is never too late.
func (m *handshakeLimits) tooLate(waited time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clientsAreFast() {
		return false
	}
	needed := m.answerTime + m.answerTime/5
	return waited > max(m.timeout-needed, m.timeout/2)
}

// tooLateInFlood reports whether most handshakes stall, and a client has waited longer than their grace period.
func (m *handshakeLimits) tooLateInFlood(waited time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.flooded() && waited > m.shortestGrace()
}

// start counts a handshake, and reports whether it is a sample, to which the grace period does not apply.
func (m *handshakeLimits) start() (isSample bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = (m.started + 1) % sampleEvery
	return m.started == 0
}

// succeeded records a handshake whose client needed the given time after the server's first answer.
func (m *handshakeLimits) succeeded(took time.Duration, isSample bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isSample {
		m.stalls = max(m.stalls-1, 0)
	}
	m.answerTime += (took - m.answerTime) / 16
	if wanted := 2 * took; wanted > m.shortestGrace() {
		m.moveGrace(wanted)
	}
}

// stalled records a handshake that has failed after the grace period. If the server has closed it early, its client
// may only have been slow. So that case counts only while the successful clients are fast.
func (m *handshakeLimits) stalled(closedEarly, isSample bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isSample {
		m.stalls = min(m.stalls+1, 2*floodStalls)
	}
	if !closedEarly || m.clientsAreFast() {
		m.moveGrace(m.shortestGrace())
	}
}

func (m *handshakeLimits) flooded() bool { return m.stalls >= floodStalls }

func (m *handshakeLimits) clientsAreFast() bool { return m.answerTime < m.timeout/20 }

func (m *handshakeLimits) shortestGrace() time.Duration { return m.timeout / 5 }

func (m *handshakeLimits) moveGrace(towards time.Duration) {
	m.grace = min(m.grace+(towards-m.grace)/4, m.timeout)
}
