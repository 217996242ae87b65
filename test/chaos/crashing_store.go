package chaos

import (
	"errors"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
)

// crashingStore is a store that simulates a crash: after a number of commits, every commit fails.
type crashingStore struct {
	client.Store
	mu     sync.Mutex
	left   int // commits until the crash; 0: no crash
	after  bool
	failed bool
	kept   uint32
}

var errDead = errors.New("the client is dead")

// dieIn makes the nth commit from now the last. The client does not learn whether it was stored.
func (m *crashingStore) dieIn(n int, kept bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.left = n
	m.after = kept
}

// cancelCrash cancels the crash. It returns true if the crash has already happened.
func (m *crashingStore) cancelCrash() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.left = 0
	return m.failed
}

func (m *crashingStore) dead() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failed
}

// Load implements client.Store.
func (m *crashingStore) Load() (client.State, error) {
	s, err := m.Store.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.kept = uint32(max(s.Next, 1) - 1) // the first message is number 1
	return s, err
}

// messages returns the number of messages ever stored, as of the last Load.
func (m *crashingStore) messages() uint32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.kept
}

// Commit implements client.Store.
func (m *crashingStore) Commit(r []client.Record) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.left > 0 {
		m.left--
		if m.left == 0 {
			m.failed = true
			if m.after {
				if err := m.Store.Commit(r); err != nil {
					return err
				}
			}
		}
	}
	if m.failed {
		return errDead
	}
	return m.Store.Commit(r)
}
