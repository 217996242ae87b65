package raw

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// pair returns a connection and the server's end of it.
func pair(t *testing.T) (*Conn, net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	target, err := dial.Parse(ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	v := &Client{Server: target, ConnectTimeout: time.Minute, Timeout: time.Minute, MaxPacket: 1 << 20}
	c, err := v.Open(t.Context(), packet.V5)
	if err != nil {
		t.Fatal(err)
	}
	server, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Close()
		c.Abort()
	})
	return c, server
}

func say(t *testing.T, c net.Conn, packets ...[]byte) {
	t.Helper()
	if _, err := c.Write(slices.Concat(packets...)); err != nil {
		t.Fatal(err)
	}
}

func message(q packet.QoS, id uint16, payload string) []byte {
	m, err := packet.NewPublish(&packet.Message{Topic: "t", Payload: []byte(payload), QoS: q}, 0)
	if err != nil {
		panic(err)
	}
	return packet.AppendPublish(nil, m, packet.V5, packet.PublishOpts{QoS: q, ID: id})
}

// TestTimes checks that a packet keeps its arrival time, even if the caller was waiting for another packet or for none.
func TestTimes(t *testing.T) {
	c, server := pair(t)
	say(t, server, message(0, 0, "first"))
	c.appendChunk(<-c.reads) // the read has returned
	between := time.Now()
	say(t, server, packet.AppendAck(nil, packet.PUBACK, packet.V5, 1, 0))
	if _, err := c.AwaitAck(t.Context(), packet.PUBACK, 1); err != nil {
		t.Fatal(err)
	}
	if c.At.Before(between) {
		t.Errorf("the PUBACK came %v too early", between.Sub(c.At))
	}
	if _, err := c.NextMessage(t.Context()); err != nil {
		t.Fatal(err)
	}
	if c.At.After(between) {
		t.Errorf("the message came %v connect timeout exceeded", c.At.Sub(between))
	}
}

// TestEach: a message of QoS 2 that comes again before its PUBREL is the same one, also over the next connection.
func TestEach(t *testing.T) {
	c, server := pair(t)
	c.Unreleased = map[uint16]bool{}
	release := packet.AppendAck(nil, packet.PUBREL, packet.V5, 7, 0)
	say(t, server, message(2, 7, "a"), message(2, 7, "a"), release, message(2, 7, "b"), message(1, 8, "c"),
		message(1, 8, "c"), message(0, 0, "end"))
	var got []string
	err := c.Each(t.Context(), func(p *packet.Publish) bool {
		got = append(got, string(p.Payload()))
		return len(got) < 5
	})
	if want := []string{"a", "b", "c", "c", "end"}; err != nil || !slices.Equal(got, want) || !c.Unreleased[7] {
		t.Errorf("got %q, %v, %v; want %q", got, c.Unreleased, err, want)
	}
}

// TestPatience checks that the timeout counts from Since if that is set, and that packets from before the end of the
// connection are not lost.
func TestPatience(t *testing.T) {
	c, server := pair(t)
	c.Since = time.Now().Add(-time.Hour)
	c.Timeout = time.Minute
	_, err := c.NextMessage(t.Context())
	if f, ok := errors.AsType[*FaultError](err); !ok || !f.Late || f.Text != "a message did not arrive within 1m0s" {
		t.Errorf("got %v", err)
	}
	c.Since = time.Time{}
	say(t, server, message(0, 0, "last"))
	_ = server.Close()
	if _, err := c.NextMessage(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := c.NextMessage(t.Context()); err == nil || !strings.HasPrefix(err.Error(), "the server closed the connection") {
		t.Errorf("got %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	c.Timeout = time.Minute
	if err := c.ExpectSilence(ended, "nothing"); err == nil {
		t.Error("silence after the end")
	}
}

// TestKeepAliveOfABusyConnection checks that a client that only receives still sends pings.
func TestKeepAliveOfABusyConnection(t *testing.T) {
	c, server := pair(t)
	c.KeepAlive = 10 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var busy sync.WaitGroup
	busy.Go(func() {
		for ctx.Err() == nil {
			_, _ = server.Write(message(0, 0, "x"))
			time.Sleep(time.Millisecond)
		}
	})
	busy.Go(func() {
		_ = c.Each(ctx, func(*packet.Publish) bool { return true })
	})
	got := make([]byte, 2)
	_ = server.SetReadDeadline(time.Now().Add(wait.Patience))
	if _, err := io.ReadFull(server, got); err != nil || got[0] != 0xC0 {
		t.Errorf("got % x, %v; want a PINGREQ", got, err)
	}
	cancel()
	busy.Wait()
}
