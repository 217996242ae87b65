package serve

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// restart starts the nodes with other values of some flags.
func (s *site) restart(flags map[string]string) {
	s.stop()
	for _, n := range s.nodes {
		n.flags = slices.DeleteFunc(n.flags, func(f config.Flag) bool { return flags[f.Name] != "" })
		for name, value := range flags {
			n.flags = append(n.flags, config.Flag{Name: name, Value: value})
		}
	}
	s.start()
}

// TestHistoryGivesWay lets a switch and its lamp talk while the disk counts as full.
func TestHistoryGivesWay(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := newSite(t, size)
		defer s.stop()
		s.passwd(password("home"))
		s.restart(map[string]string{"history-topics": "#", "history-except": "private", "queue-policy": "refuse"})
		for i := range s.nodes {
			s.at(i).shows("forwards", nil, `"state":"up"`)
		}
		disk, err := vfs.Default.GetDiskUsage(t.TempDir())
		if err != nil {
			need.Lack(t, "the free space is unknown:", err)
		}
		began := time.Now().Truncate(time.Millisecond)
		s.restart(map[string]string{"disk-min-free": fmt.Sprint(2 * disk.AvailBytes)})
		for _, n := range s.nodes {
			s.await("durable messages are rejected", n)
		}
		sent := switchTheLamp(t, s)
		check := func(when string) {
			for i := range s.nodes {
				s.at(i).shows("messages", values{"filter": "#"}, fmt.Sprintf(`"count":%d,`, sent))
				text, _ := s.at(i).ctl("message-numbers", values{"filter": "lamp"})
				var got history.RecordedNumbers
				if json.Unmarshal([]byte(text), &got) != nil || len(got.Gaps) != 1 || !strings.Contains(got.Incomplete, "disk full") {
					t.Fatalf("%s node %d answers %s, want one gap", when, i, text)
				}
				if g := got.Gaps[0]; g.From.Before(began) || g.To.Before(g.From) || g.To.After(time.Now()) {
					t.Errorf("%s the gap lasts from %v to %v, and the disk is full since %v", when, g.From, g.To, began)
				}
			}
		}
		check("on the full disk")
		s.restart(map[string]string{"disk-min-free": "1MiB"})
		check("after a restart")
	})
}

// switchTheLamp sends all kinds of messages between durable sessions. It returns how many of them the history wants.
func switchTheLamp(t *testing.T, s *site) (sent int) {
	button := s.dial(0, "home", client.Options{ClientID: "switch", SessionExpiry: time.Hour})
	lamp := s.dial(1, "home", client.Options{ClientID: "lamp", SessionExpiry: time.Hour})
	got := make(chan string, 10)
	if _, err := lamp.Subscribe(s.ctx, func(m *client.Received) { got <- string(m.Payload) }, client.Filter("lamp", 2)); err != nil {
		t.Fatal(err)
	}
	if _, err := button.Publish(s.ctx, &client.Message{Topic: "private", QoS: 1}); err != nil {
		t.Fatal(err)
	}
	for qos := range packet.QoS(3) {
		for _, retain := range []bool{false, true} {
			sent++
			m := &client.Message{Topic: "lamp", Payload: fmt.Append(nil, sent), QoS: qos, Retain: retain}
			if _, err := button.Publish(s.ctx, m); err != nil {
				t.Fatalf("QoS %d, retain %v: %v", qos, retain, err)
			}
			select {
			case payload := <-got:
				if payload != string(m.Payload) {
					t.Errorf("the lamp gets %s, want %s", payload, m.Payload)
				}
			case <-s.ctx.Done():
				t.Fatalf("QoS %d, retain %v: the lamp gets nothing", qos, retain)
			}
		}
	}
	return sent
}
