package forward

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// blameModel drives a blame as a batcher would, against a simulated destination and clock, and checks its invariants.
type blameModel struct {
	t      *testing.T
	seed   uint64
	random *rand.Rand
	now    time.Time
	blame  blame
	batch  []held
	lastID uint16

	failureRate float64 // the share of good messages that the destination refuses; it refuses all bad messages
	retryAfter  time.Duration

	// The model keeps its own records, so that the checks do not depend on the counters under test.
	successes      int
	atFirstRefusal map[uint16]int // by message, the value of successes
	notBefore      map[uint16]time.Time
	flakyUntil     time.Time
	fruitless      int // steps since the last success or pause
}

const modelWindow = 12

func (m *blameModel) fatalf(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("seed %d: %s", m.seed, fmt.Sprintf(format, args...))
}

func (m *blameModel) newMessage(bad bool) held {
	m.lastID++
	h := held{Fetched: store.Fetched{ID: m.lastID}}
	h.Topic = fmt.Sprint("topic/", m.random.IntN(3))
	h.rewritten = new(Message)
	h.rewritten.Topic = h.Topic
	if bad {
		h.rewritten.Payload = []byte("bad")
	}
	return h
}

func (m *blameModel) answer(message *Message) error {
	m.now = m.now.Add(time.Millisecond)
	if string(message.Payload) == "bad" || m.random.Float64() < m.failureRate {
		return retry.After(errors.New("refused"), m.retryAfter)
	}
	m.successes++
	m.fruitless = 0
	return nil
}

func (m *blameModel) rehearse(message *Message) {
	err := m.answer(message)
	m.blame.rehearsed(message, err, m.now)
}

func (m *blameModel) write(h *held) {
	err := m.answer(h.rewritten)
	if err == nil {
		if h.strikes > 0 {
			m.flakyUntil = m.now.Add(flakyFor)
		}
		m.blame.accepted([]held{*h}, m.now)
		h.done = true
		return
	}
	if h.refusals == 0 {
		m.atFirstRefusal[h.ID] = m.successes
	}
	m.notBefore[h.ID] = m.now.Add(m.retryAfter)
	atFault := m.blame.refused(m.batch, h, err, m.now)
	if since := m.successes - m.atFirstRefusal[h.ID]; h.strikes > since {
		m.fatalf("got %d strikes after %d successes, want at most one for each", h.strikes, since)
	}
	if !atFault {
		return
	}
	needed := 1
	if m.now.Before(m.flakyUntil) {
		needed = flakyStrikes
	}
	if h.strikes < needed {
		m.fatalf("a message was set aside with %d strikes, want at least %d", h.strikes, needed)
	}
	m.blame.wasSetAside(h.Topic)
	h.done = true
}

func (m *blameModel) inquire() {
	next, i := m.blame.next(m.batch, m.now)
	if i >= 0 && !m.blame.round.windowFull {
		if early := m.notBefore[m.batch[i].ID].Sub(m.now); early > 0 {
			m.fatalf("a message was chosen %v before the end of its Retry-After, want it to wait", early)
		}
	}
	switch next {
	case takePause:
		m.fruitless = 0
		m.now = m.now.Add(retry.Pause(FirstPause, longestPause, m.blame.round.pauses))
		m.blame.nextRound(m.now)
		m.blame.refilled(len(m.batch) == modelWindow)
	case writeOne, writeRun:
		m.write(&m.batch[i])
	case rehearseOne:
		m.rehearse(m.batch[i].rewritten)
	case rehearseKnownGood:
		m.rehearse(m.blame.knownGood)
	case peekAhead:
		beyond := m.newMessage(false)
		if m.blame.rehearses {
			m.rehearse(beyond.rewritten)
		} else {
			m.write(&beyond)
		}
	}
}

// step may add a message, which is bad with the given probability, and then makes one attempt or pause.
func (m *blameModel) step(badShare float64) {
	if len(m.batch) == 0 {
		m.blame.beginBatch(m.now)
	}
	arrives := len(m.batch) < modelWindow && m.random.IntN(4) == 0
	if arrives || len(m.batch) == 0 {
		m.batch = append(m.batch, m.newMessage(m.random.Float64() < badShare))
	}
	m.fruitless++
	if m.batch[0].refusals == 0 {
		m.write(&m.batch[0])
	} else {
		m.inquire()
	}
	if limit := modelWindow*(refusalsPerStrike+2) + maxPeeks; m.fruitless > limit {
		m.fatalf("got %d attempts without a success or a pause, want at most %d", m.fruitless, limit)
	}
	m.batch = slices.DeleteFunc(m.batch, func(h held) bool { return h.done })
}

func TestBlameKeepsItsInvariants(t *testing.T) {
	for seed := range uint64(200) {
		m := blameModel{
			t:              t,
			seed:           seed,
			random:         rand.New(rand.NewPCG(seed, 0)),
			now:            time.Unix(1e9, 0),
			blame:          blame{rehearses: seed%2 == 1},
			atFirstRefusal: map[uint16]int{},
			notBefore:      map[uint16]time.Time{},
		}
		for range 8 {
			m.failureRate = []float64{0, 0, 0.6, 1}[m.random.IntN(4)]
			m.retryAfter = []time.Duration{0, 0, time.Second, 2 * longestPause}[m.random.IntN(4)]
			for range m.random.IntN(200) {
				m.step(0.3)
			}
		}

		// Once the destination works and good messages arrive, every waiting message is written or set aside.
		m.failureRate = 0
		m.retryAfter = 0
		last := m.lastID
		for steps := 0; len(m.batch) > 0 && m.batch[0].ID <= last; steps++ {
			if steps == 5000 {
				m.fatalf("message %d still waits after %d steps, want it written or set aside", m.batch[0].ID, steps)
			}
			m.step(0)
		}
	}
}
