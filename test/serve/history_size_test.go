package serve

import (
	"crypto/rand"
	"encoding/json"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
)

// TestHistorySaysWhatItsSizeLimitDeleted sends three times as much as the history may keep.
func TestHistorySaysWhatItsSizeLimitDeleted(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		const sent = 24
		s := newSite(t, size)
		defer s.stop()
		s.passwd(password("home"))
		s.restart(map[string]string{"history-topics": "noise", "history-max-size": "64KiB"})
		for i := range s.nodes {
			s.at(i).shows("forwards", nil, `"state":"up"`)
		}
		sensor := s.dial(0, "home", client.Options{ClientID: "sensor"})
		for range sent {
			m := &client.Message{Topic: "noise", Payload: make([]byte, 8<<10), QoS: 1}
			rand.Read(m.Payload)
			if _, err := sensor.Publish(s.ctx, m); err != nil {
				t.Fatal(err)
			}
		}
		check := func() {
			for i := range s.nodes {
				n := s.at(i)
				n.shows("forwards", nil, `but history.keep is 30 days"`)
				n.shows("forwards", nil, `"hint":"raise or remove history.max_size`)
				for _, operation := range []string{"messages", "message-topics", "message-numbers"} {
					n.shows(operation, values{"filter": "noise"}, "(size limit)")
				}
				n.shows("replay-messages", values{"filter": "noise", "prefix": "again", "dry_run": true}, "(size limit)")
				text, _ := n.ctl("message-numbers", values{"filter": "noise"})
				var got history.RecordedNumbers
				if json.Unmarshal([]byte(text), &got) != nil || len(got.Gaps) != 1 || got.Gaps[0].Count == 0 {
					t.Fatalf("node %d has the gaps %+v, want one with a count", i, got.Gaps)
				}
			}
		}
		check()
		s.restart(nil)
		check()
	})
}
