package client_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestDisconnectInHandler(t *testing.T) {
	store, err := client.OpenFile(t.TempDir(), client.FileOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	synctest.Test(t, func(t *testing.T) {
		clients := make(chan *client.Client, 1)
		result := make(chan error, 1)
		quit := func(m *client.Received) {
			m.Ack()
			result <- (<-clients).Disconnect(t.Context())
		}
		o := client.Options{ClientID: "c", SessionExpiry: time.Hour, Store: store, OnMessage: quit}
		_, c, p := connectToFake(t, o, packet.Connack{})
		clients <- c
		begin := time.Now()
		p.sendMessage(client.Message{Topic: "quit", QoS: 1}, packet.PublishOpts{ID: 1})
		expect[*packet.Ack](p)
		expect[*packet.Disconnect](p)
		p.c.Close()
		if err := <-result; err != nil || time.Since(begin) > 0 {
			t.Errorf("got %v after %s, want success at once", err, time.Since(begin))
		}
	})
}

func TestLogsWhatBlocks(t *testing.T) {
	for _, x := range []struct {
		takes  time.Duration
		manual bool
		want   string
	}{{time.Hour, false, "has not returned"}, {0, true, "Received.Ack"}, {50 * time.Second, false, ""}} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			o := client.Options{KeepAlive: -1, Log: logTo(&log), ManualAck: x.manual, OnMessage: func(*client.Received) {
				select {
				case <-time.After(x.takes):
				case <-t.Context().Done():
				}
			}}
			_, c, p := connectToFake(t, o, packet.Connack{})
			p.burst(10, 1, 0)
			time.Sleep(5 * time.Minute)
			c.Close()
			if got := log.String(); strings.Count(got, "is blocked") != min(len(x.want), 1) || !strings.Contains(got, x.want) {
				t.Errorf("%+v: got the log %s", x, got)
			}
		})
	}
}

func TestSkipsOversizedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		h, got := inbox()
		_, c, p := connectToFake(t, client.Options{Version: packet.V311, MaxPacket: 100, OnMessage: h, Log: logTo(&log)}, packet.Connack{})
		defer c.Close()
		id := uint16(0)
		for _, piece := range []int{1, 1 << 20} {
			for q := range packet.QoS(3) {
				id++
				large := &client.Message{Topic: strings.Repeat("camera", 100), QoS: q, Payload: make([]byte, 2000)}
				b := packet.AppendMessage(nil, large, p.v, packet.PublishOpts{QoS: q, ID: id})
				b = packet.AppendMessage(b, &client.Message{Topic: "small"}, p.v, packet.PublishOpts{})
				for part := range slices.Chunk(b, piece) {
					if _, err := p.c.Write(part); err != nil {
						t.Fatal(err)
					}
				}
				if m := next(t, got); m.Topic != "small" {
					t.Errorf("got a message to %s, want small", m.Topic)
				}
				if q > 0 && expect[*packet.Ack](p).ID != id {
					t.Errorf("message %d is not acknowledged", id)
				}
			}
		}
		if s := c.Stats(); s.Dropped != 6 || !strings.Contains(log.String(), "topic=camera") {
			t.Errorf("got %d drops and the log %s, want 6 and the topic", s.Dropped, &log)
		}
	})
}

// FuzzOversized checks that no input crashes the reader, or passes a message above the limit to a handler.
func FuzzOversized(f *testing.F) {
	f.Add([]byte("\x32\x0a\x00\x01a\x00\x0112345\x30\x03\x00\x01b"))
	f.Add([]byte("\x34\x08\xff\xff123456"))
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			const limit = 8
			o := client.Options{Version: packet.V311, MaxPacket: limit, NoReconnect: true, Log: quiet()}
			o.OnMessage = func(m *client.Received) {
				if len(m.Topic)+len(m.Payload) > limit {
					t.Errorf("got %+v, which exceeds the limit", m.Message)
				}
			}
			_, c, p := connectToFake(t, o, packet.Connack{})
			_, _ = p.c.Write(input) // the client may hang up
			p.c.Close()
			<-c.Done()
		})
	})
}
