package transport

import (
	"net"
	"net/netip"
)

// PrivateListener returns a listener without an address, which can be reached only through Connect. Its URL method
// returns name, and its Data method returns data.
func (s *Server) PrivateListener(name string, data any) *Listener {
	ln := s.newListener(name, ListenOptions{Data: data})
	ln.unix = true
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened++
	ln.number = s.opened
	return ln
}

// UsePipes makes Connect use net.Pipe instead of sockets. Tests with testing/synctest need this, because virtual time
// does not advance while a goroutine waits for a socket. Pipes work only with the goroutine driver.
func (ln *Listener) UsePipes() { ln.pipes.Store(true) }

// Connect makes a connection within the process, and returns the client's end. It must not be called during or after
// Server.Close.
func (ln *Listener) Connect() (net.Conn, error) {
	pair := socketPair
	if ln.pipes.Load() {
		pair = pipe
	}
	client, server, err := pair()
	if err != nil {
		return nil, err
	}
	if err := ln.drv.adopt(ln, server); err != nil {
		_ = client.Close()
		_ = server.Close()
		return nil, err
	}
	return client, nil
}

func pipe() (a, b net.Conn, err error) {
	a, b = net.Pipe()
	return a, b, nil
}

func (d *goroutines) adopt(ln *Listener, nc net.Conn) error {
	p, err := d.s.admit(ln, netip.AddrPort{}, d.s.clock.Now())
	if err == nil {
		d.open(ln, nc, netip.AddrPort{}, p)
	}
	return err
}
