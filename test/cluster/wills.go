package main

import (
	"fmt"
	"sync"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// wills accounts for will messages. Each has a topic of its own, and QoS 2.
type wills struct {
	mu        sync.Mutex
	wanted    map[string]bool // false after a DISCONNECT; missing if the CONNECT has failed, which allows both
	published map[string]int
}

func newWills() *wills { return &wills{wanted: map[string]bool{}, published: map[string]int{}} }

func (w *wills) expect(topic string, wanted bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted[topic] = wanted
}

// receive records a will, and returns an error if it breaks a promise.
func (w *wills) receive(topic string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if wanted, known := w.wanted[topic]; known && !wanted {
		return fmt.Errorf("%s was published after a DISCONNECT", topic)
	}
	w.published[topic]++
	if w.published[topic] > 1 {
		return fmt.Errorf("%s was published twice", topic)
	}
	return nil
}

func (w *wills) checkComplete() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for topic, wanted := range w.wanted {
		if wanted && w.published[topic] == 0 {
			return fmt.Errorf("%s was not published", topic)
		}
	}
	return nil
}

func (w *wills) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.published)
}

// leaveWills connects clients with wills to a node that is about to die. Half of them send DISCONNECT. None returns.
func (s *suite) leaveWills(n *node) {
	for _, stays := range []bool{false, true} {
		for _, o := range []client.Options{{Version: packet.V311, CleanStart: true}, {Version: packet.V5, SessionExpiry: sessionExpiry}} {
			s.await(func() error {
				s.testators++
				o.ClientID = fmt.Sprint("will", s.testators)
				o.NoReconnect = true
				o.Will = &packet.Will{Message: packet.Message{Topic: "will/" + o.ClientID, QoS: 2}}
				c, err := client.Dial(s.ctx, "tcp://"+n.address(), login(o))
				if err != nil {
					return err
				}
				s.wills.expect(o.Will.Topic, stays)
				if stays {
					return nil // the client ends with its connection
				}
				return c.Disconnect(s.ctx)
			})
		}
	}
}
