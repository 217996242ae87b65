package serve

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestLossOfSessionIsAlerted(t *testing.T) {
	inBackground(t, func() { loseMessagesOfSession(t, 1) })
}

func TestLossOfSessionIsAlertedInACluster(t *testing.T) {
	need.Long(t)
	inBackground(t, func() { loseMessagesOfSession(t, 3) })
}

// loseMessagesOfSession overflows the queue of an offline backend. Other sessions meanwhile lose only messages that the
// guarantee does not cover.
func loseMessagesOfSession(t *testing.T, size int) {
	var posted logged
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintln(&posted, string(body))
	}))
	defer hook.Close()
	s := newSite(t, size)
	defer s.stop()
	s.passwd(password("home"))
	s.restart(map[string]string{"monitor-self": "true", "queue-max-messages": "5", "queue-qos0": "true"})
	s.ctl("add-receiver", values{"name": "ops", "kind": "webhook", "url": hook.URL})

	for id, qos := range map[string]int{"backend": 1, "restarted": 1, "display": 0} {
		s.ctl("subscribe", values{"client_id": id, "filter": "to/" + id, "qos": qos, "create": true, "user": "home"})
	}
	s.publishTo("restarted", "1", "2")
	s.leave(s.dial(0, "home", client.Options{ClientID: "restarted", CleanStart: true, SessionExpiry: time.Hour}))
	for _, id := range []string{"display", "backend"} {
		s.publishTo(id, strings.Split("1234567", "")...)
	}
	const text = "backend lost acknowledged messages (queue full)"
	fails := func() {
		for node := range s.nodes {
			s.at(node).shows("run-probe", values{"probe": "session backend"}, text)
		}
	}
	fails()
	if got, err := s.at(0).ctl("probes", nil); err != nil || strings.Count(got, `"kind":"session"`) != 1 {
		t.Errorf("got %s, %v; want one probe of a session", got, err)
	}
	if need.All() { // two scheduled runs take up to two minutes
		if wait.Poll(3*time.Minute, func() error { return contains(posted.String(), text) }) != nil {
			t.Fatalf("the receiver got %q, want %q", posted.String(), text)
		}
	}
	s.restart(nil)
	fails()
}

// TestUnretainedMessagesAreAlerted exceeds the limit of the retained messages through the last node.
func TestUnretainedMessagesAreAlerted(t *testing.T) {
	need.Long(t)
	onBothSites(t, func(t *testing.T, size int) {
		s := newSite(t, size)
		defer s.stop()
		s.passwd(password("home"))
		s.restart(map[string]string{"monitor-self": "true", "retain-max-messages": "5"})
		c := s.dial(size-1, "home", client.Options{ClientID: "script"})
		for i := range 10 {
			m := &client.Message{Topic: fmt.Sprint("to/", i), Payload: []byte("1"), QoS: 1, Retain: true}
			_, _ = c.Publish(t.Context(), m) // some are not retained
		}
		s.leave(c)
		fails := func() {
			for node := range s.nodes {
				s.at(node).shows("run-probe", values{"probe": "loss retained messages"}, "the retained messages are at their limit")
			}
		}
		fails()
		s.restart(nil)
		fails()
	})
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("got %q, want %q", text, part)
	}
	return nil
}
