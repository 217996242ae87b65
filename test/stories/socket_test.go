//go:build unix

package stories

import (
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// socket is one end of a pair of Unix sockets. With a real descriptor the broker reads and writes as it does in
// production. A goroutine that waits in the network poller would stop the clock of the bubble, so the two ends wake
// each other through a sync.Cond.
type socket struct {
	fd       int
	changed  *sync.Cond // of both ends; its lock guards the fields below
	peer     *socket
	inputs   int // counts what may make the socket readable
	outputs  int // counts what may make it writable
	deadline time.Time
	timer    *time.Timer
	closed   bool
	users    int // the calls that use fd; the last one closes it
}

func socketPair(buffer int) (a, b *socket) {
	fds := must(syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0))
	changed := sync.NewCond(new(sync.Mutex))
	a = &socket{fd: fds[0], changed: changed}
	b = &socket{fd: fds[1], changed: changed}
	a.peer, b.peer = b, a
	check(syscall.SetNonblock(a.fd, true))
	check(syscall.SetNonblock(b.fd, true))
	check(syscall.SetsockoptInt(b.fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF, buffer)) // a large message has to wait
	return a, b
}

func (s *socket) change(f func()) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	f()
	s.changed.Broadcast()
}

// retry calls try until it returns true, and waits for a change of events in between.
func (s *socket) retry(events *int, timed bool, try func(fd uintptr) bool) error {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	for seen := -1; ; {
		switch {
		case s.closed:
			return net.ErrClosed
		case timed && !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return os.ErrDeadlineExceeded
		case seen == *events:
			s.changed.Wait()
			continue
		}
		seen = *events
		s.users++
		s.changed.L.Unlock()
		done := try(uintptr(s.fd))
		s.changed.L.Lock()
		s.users--
		if s.closed {
			s.release()
		}
		if done {
			return nil
		}
	}
}

func (s *socket) release() {
	if s.users == 0 {
		check(syscall.Close(s.fd))
		s.peer.inputs++
		s.peer.outputs++
		s.changed.Broadcast()
	}
}

// poll reads what has arrived, without waiting.
func (s *socket) poll(p []byte) (n int, ended bool) {
	n, err := syscall.Read(s.fd, p)
	if n > 0 {
		s.change(func() { s.peer.outputs++ })
	}
	return max(n, 0), n <= 0 && err != syscall.EAGAIN
}

// Read implements net.Conn. The broker uses it only to discard input.
func (s *socket) Read(p []byte) (n int, err error) {
	var ended bool
	err = s.retry(&s.inputs, true, func(uintptr) bool { n, ended = s.poll(p); return n > 0 || ended })
	if ended {
		err = net.ErrClosed
	}
	return n, err
}

// offer writes what fits, without waiting.
func (s *socket) offer(p []byte) (int, error) {
	n, err := syscall.Write(s.fd, p)
	if n > 0 {
		s.change(func() { s.peer.inputs++ })
	}
	if err == syscall.EAGAIN {
		err = nil
	}
	return max(n, 0), err
}

// Write implements net.Conn.
func (s *socket) Write(p []byte) (n int, err error) {
	if closed := s.retry(&s.outputs, false, func(uintptr) bool {
		var k int
		k, err = s.offer(p[n:])
		n += k
		return err != nil || n == len(p)
	}); closed != nil {
		err = closed
	}
	return n, err
}

// Close implements net.Conn.
func (s *socket) Close() error {
	s.change(func() {
		if !s.closed {
			s.closed = true
			s.release()
		}
	})
	return nil
}

// SetReadDeadline implements net.Conn.
func (s *socket) SetReadDeadline(t time.Time) error {
	s.change(func() {
		s.deadline = t
		if s.timer != nil {
			s.timer.Stop()
		}
		if d := time.Until(t); d > 0 {
			s.timer = time.AfterFunc(d, func() { s.change(func() {}) })
		}
	})
	return nil
}

func (s *socket) CloseWrite() error                     { return syscall.Shutdown(s.fd, syscall.SHUT_WR) }
func (s *socket) SetDeadline(t time.Time) error         { return s.SetReadDeadline(t) }
func (s *socket) SetWriteDeadline(time.Time) error      { return nil }
func (s *socket) LocalAddr() net.Addr                   { return &net.TCPAddr{} }
func (s *socket) RemoteAddr() net.Addr                  { return &net.TCPAddr{} }
func (s *socket) SyscallConn() (syscall.RawConn, error) { return rawSocket{s}, nil }

// rawSocket implements syscall.RawConn.
type rawSocket struct{ s *socket }

func (r rawSocket) Control(f func(uintptr)) error    { f(uintptr(r.s.fd)); return nil }
func (r rawSocket) Read(f func(uintptr) bool) error  { return r.s.retry(&r.s.inputs, true, f) }
func (r rawSocket) Write(f func(uintptr) bool) error { return r.s.retry(&r.s.outputs, false, f) }

// listener implements net.Listener.
type listener struct {
	arrivals chan *socket
	closed   chan struct{}
	once     sync.Once
}

// dial returns a new connection. buffer is the size of the send buffer of the broker.
func (l *listener) dial(buffer int) *socket {
	client, server := socketPair(buffer)
	l.arrivals <- server
	return client
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case s := <-l.arrivals:
		return s, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { l.once.Do(func() { close(l.closed) }); return nil }
func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }
