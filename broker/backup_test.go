package broker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestBackup starts a broker from a copy that was made under load. It must have everything that was acknowledged
// before.
func TestBackup(t *testing.T) {
	t.Parallel()
	for _, durability := range []string{"fsync", "async"} {
		t.Run(durability, func(t *testing.T) {
			o := Options{DataDir: t.TempDir(), Durability: durability, SysInterval: -1,
				ShutdownGrace: 3 * time.Second, Queue: QueueOptions{MaxMessages: -1, MaxBytes: -1}}
			r := start(t, o)
			a, _ := r.connect(packet.Connect{ClientID: "away", SessionExpiry: 1000})
			a.subscribe("q/#", 1)
			a.c.Close()
			p := r.client("p")
			p.publishAcked(pub(packet.Message{Topic: "kept", Payload: []byte("yes"), QoS: 1, Retain: true}, 9))
			const before = 300
			for i := range before / 2 {
				p.publishAcked(message(fmt.Sprint("q/", i), fmt.Sprint(i), 1, 1))
			}
			stop := make(chan struct{})
			gone := make(chan struct{})
			go func() { // the load
				defer close(gone)
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					if err := r.Publish(context.Background(), Message{Topic: "q/load", Payload: []byte("load"), QoS: 1}); err != nil {
						t.Error(err)
						return
					}
				}
			}()
			for i := before / 2; i < before; i++ {
				p.publishAcked(message(fmt.Sprint("q/", i), fmt.Sprint(i), 1, 1))
			}
			to := filepath.Join(t.TempDir(), "copy")
			err := r.Backup(t.Context(), to)
			close(stop)
			<-gone
			if err != nil {
				t.Fatal(err)
			}
			p.publishAcked(message("q/after", "after", 1, 1)) // the first broker continues
			r.stop()
			if err := r.Backup(t.Context(), to+"2"); !errors.Is(err, ErrClosed) {
				t.Errorf("after the end: %v", err)
			}

			o.DataDir = to
			r = start(t, o)
			a, ack := r.connect(packet.Connect{ClientID: "away", SessionExpiry: 1000})
			if !ack.SessionPresent {
				t.Fatal("the session is not in the copy")
			}
			for next := 0; next < before; {
				m := expect[*packet.Publish](a)
				a.send(puback(m.ID))
				if body := string(m.Payload()); body != "load" {
					if body != fmt.Sprint(next) {
						t.Fatalf("got %s, want %d", body, next)
					}
					next++
				}
			}
			c := r.client("c")
			c.subscribe("kept", 1)
			if m := expect[*packet.Publish](c); string(m.Payload()) != "yes" {
				t.Errorf("retained: %s, want yes", m.Payload())
			}
		})
	}
}

func TestBackupOfMemory(t *testing.T) {
	t.Parallel()
	r := start(t, Options{Durability: "memory"})
	if err := r.Backup(t.Context(), filepath.Join(t.TempDir(), "x")); !errors.Is(err, ErrInMemory) {
		t.Error(err)
	}
}

// TestQueues checks the reported queues of connected clients and others.
func TestQueues(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	for i, id := range []string{"a", "b", "c"} {
		p, _ := r.connect(packet.Connect{ClientID: id, SessionExpiry: 1000})
		for k := range i + 1 {
			p.subscribe(fmt.Sprint("q/", k), 1)
		}
		p.c.Close()
	}
	here, _ := r.connect(packet.Connect{ClientID: "here", SessionExpiry: 1000})
	here.subscribe("here", 1) // and sends no acknowledgements
	p := r.client("p")
	p.publishAcked(message("q/0", "1", 1, 1))        // a b c
	p.publishAcked(message("q/1", "22", 1, 2))       // b c
	p.publishAcked(message("q/2", "333", 1, 3))      // c
	p.publishAcked(message("here", "0123456", 1, 4)) // here
	expect[*packet.Publish](here)
	wait.Until(t, "the clients are away", func() bool { return r.Stats().Connected == 2 })
	q := r.Queues(ByMessages, 2)
	want := QueueReport{Holders: 4, Messages: 7, Bytes: 3*4 + 2*5 + 6 + 11, Top: []SessionQueue{
		{ClientID: "c", Messages: 3, Bytes: 15}, {ClientID: "b", Messages: 2, Bytes: 9},
	}}
	if fmt.Sprint(q) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", q, want)
	}
	second := SessionQueue{ClientID: "here", Messages: 1, Bytes: 11, Connected: true}
	if q := r.Queues(ByBytes, 100); len(q.Top) != 4 || q.Top[1] != second || q.Top[3].ClientID != "a" {
		t.Errorf("by bytes: %v", q.Top)
	}
	if q := r.Queues(ByBytes, 0); q.Holders != 4 || len(q.Top) != 0 {
		t.Errorf("none: %v, want 4 holders and an empty Top", q)
	}
}
