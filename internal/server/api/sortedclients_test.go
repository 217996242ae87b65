package api

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestClientLists: people who look at the same time share a list, for a while that depends on its cost.
func TestClientLists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l clientLists
		defer l.forget()
		made := 0
		look := func(sort string) {
			t.Helper()
			rows, err := l.of(listQuestion{sort: sort}, func() ([]ListCursor, error) {
				time.Sleep(100 * time.Millisecond)
				made++
				return make([]ListCursor, 7), nil
			})
			if err != nil || len(rows) != 7 {
				t.Errorf("%d rows, %v", len(rows), err)
			}
		}
		for range 5 {
			look("bytes")
		}
		time.Sleep(1900 * time.Millisecond)
		look("bytes")
		if made != 1 {
			t.Errorf("%d lists for six people", made)
		}
		time.Sleep(200 * time.Millisecond)
		look("bytes")
		if made != 2 {
			t.Errorf("%d lists after two seconds", made)
		}
		for i := range maxLists {
			look(strconv.Itoa(i))
		}
		l.mu.Lock()
		n := len(l.value)
		l.mu.Unlock()
		if n > maxLists {
			t.Errorf("%d lists are kept", n)
		}
		time.Sleep(listLifetime + time.Second)
		synctest.Wait()
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.value != nil {
			t.Error("lists are kept for nobody")
		}
	})
}

// BenchmarkSortedClients asks for the clients with the longest queues, with a new list and with the one that others
// have just asked for.
func BenchmarkSortedClients(b *testing.B) {
	quiet := slog.New(slog.DiscardHandler)
	k, err := broker.New(broker.Options{NoListeners: true, SysInterval: -1, Logger: quiet})
	if err != nil {
		b.Fatal(err)
	}
	socket := filepath.Join(b.TempDir(), "mqtt")
	if _, err := k.Listen(broker.Listener{URL: "unix://" + socket}); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- k.Serve(context.Background()) }()
	defer func() { k.Close(); <-ended }()
	for i := range 98_000 {
		if err := leaveSession(socket, fmt.Sprint("house-", i%997, "/sensor-", i)); err != nil {
			b.Fatal(err)
		}
	}
	s := New(Options{Broker: k, Logger: quiet})
	defer s.Close()
	in := &clientsIn{State: "all", Sort: "queued", Paging: Paging{Limit: 50}}
	for _, name := range []string{"new", "shared"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if name == "new" {
					s.lists.forget()
				}
				if page, err := clients(b.Context(), s, in); err != nil || len(page.Items) != 50 {
					b.Fatal(len(page.Items), err)
				}
			}
		})
	}
}

// leaveSession connects a client whose session stays.
func leaveSession(socket, id string) error {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // the session stays
	k := packet.Connect{Version: packet.V5, ClientID: id, SessionExpiry: 3600}
	if _, err := c.Write(k.Append(nil, packet.V5)); err != nil {
		return err
	}
	_, err = io.ReadFull(c, make([]byte, 4)) // the beginning of the CONNACK
	return err
}
