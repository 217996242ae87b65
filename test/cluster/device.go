package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// device describes a client that keeps its session for the whole run.
type device struct {
	id           string
	version      packet.Version
	home         *node                        // nil: it drops its connection every few seconds, and chooses any node
	missesFaults bool                         // it does not connect during a fault, so its messages are queued
	guest        bool                         // it logs in as the user who may not read everything
	stored       bool                         // it logs in as the stored user
	resume       func(*client.Received) error // if set, the session must exist, and this judges its messages
}

// connect returns a client that reconnects until the run ends, or nil if the run has failed.
func (s *suite) connect(d device) *client.Client {
	ctx, cancel := context.WithTimeout(s.ctx, s.o.patience)
	defer cancel()
	hasSession := d.resume != nil
	o := login(client.Options{
		ClientID: d.id, Version: d.version, SessionExpiry: sessionExpiry, Inline: true,
		RetryConnect: true, MinBackoff: 50 * time.Millisecond, MaxBackoff: 300 * time.Millisecond,
		Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return s.dial(ctx, d) },
		OnState: func(e client.StateEvent) {
			if e.State != client.Connected {
				return
			}
			if hasSession && !e.SessionPresent {
				s.fail(fmt.Errorf("%s has lost its session", d.id))
			}
			hasSession = true
			s.connections.Add(1)
		},
	})
	if d.guest {
		o.Username = guestUser
	}
	if d.stored {
		o.Username = storedUser
		o.Password = []byte(s.storedPassword)
	}
	if d.resume != nil {
		o.OnMessage = func(m *client.Received) { s.check(d.resume(m)) }
	}
	c, err := client.Dial(ctx, "tcp://"+s.nodes[0].address(), o)
	if err != nil {
		s.fail(fmt.Errorf("connect %s: %w", d.id, err))
		return nil
	}
	context.AfterFunc(s.ctx, func() { c.Close() })
	if d.home != s.far {
		s.devices.Store(c, d.id)
	}
	return c
}

func (s *suite) dial(ctx context.Context, d device) (net.Conn, error) {
	if d.missesFaults && s.inFault.Load() {
		return nil, errors.New("the device is switched off")
	}
	n := d.home
	if n == nil {
		n = s.nodes[rand.IntN(len(s.nodes))]
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.address())
	if err != nil {
		return nil, err
	}
	if d.home == nil { // some connections last long enough for a very slow machine
		time.AfterFunc(time.Duration(rand.ExpFloat64()*float64(2*time.Second)), func() {
			if !s.finishing.Load() {
				conn.Close()
			}
		})
	}
	return &disconnectFilter{Conn: conn, in: bufio.NewReader(conn), takenOver: func() {
		// A device closes each connection before it opens the next, and no fault keeps that from a node.
		s.fail(fmt.Errorf("%s was taken over at %s by a CONNECT that it had given up", d.id, n.name))
	}}, nil
}

// disconnectFilter turns a DISCONNECT into the end of the connection, because package client would not connect again.
type disconnectFilter struct {
	net.Conn
	in        *bufio.Reader
	packet    bytes.Buffer
	takenOver func()
}

// Read implements io.Reader.
func (f *disconnectFilter) Read(p []byte) (int, error) {
	if f.packet.Len() == 0 {
		if err := f.readPacket(); err != nil {
			return 0, err
		}
	}
	return f.packet.Read(p)
}

func (f *disconnectFilter) readPacket() error {
	first, err := f.in.ReadByte()
	if err != nil {
		return err
	}
	length, err := binary.ReadUvarint(f.in)
	if err != nil {
		return err
	}
	if packet.Type(first>>4) == packet.DISCONNECT {
		if code, err := f.in.ReadByte(); err == nil && packet.Reason(code) == packet.SessionTakenOver {
			f.takenOver()
		}
		return io.EOF
	}
	f.packet.Write(binary.AppendUvarint([]byte{first}, length))
	_, err = io.CopyN(&f.packet, f.in, int64(length))
	return err
}
