package transport

import "golang.org/x/sys/unix"

// HungUp reports whether the connection has ended or the peer has finished sending, even if input is left to read. Any
// goroutine may call it. It costs a system call.
func (c *Conn) HungUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed || c.poll(unix.POLLRDHUP)
}

// socketHasInput polls the socket for unread input. known is always true on Linux.
func (c *Conn) socketHasInput() (unread, known bool) { return c.poll(unix.POLLIN), true }

// socketBacklog returns the number of unread bytes in the socket. Linux keeps them after a reset.
func (c *Conn) socketBacklog() (n uint32) {
	_ = c.withDescriptor(func(fd uintptr) { n, _ = unix.IoctlGetUint32(int(fd), unix.SIOCINQ) }) // n stays 0 after an error
	return n
}

// poll reports whether the socket has one of the events, or an error.
func (c *Conn) poll(events int16) (found bool) {
	closed := c.withDescriptor(func(fd uintptr) {
		for err := error(unix.EINTR); err == unix.EINTR; {
			var n int
			n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: events}}, 0)
			found = n > 0
		}
	})
	return closed != nil || found
}

// withDescriptor calls f with the descriptor of the socket, if c has one. It fails if the socket is closed.
func (c *Conn) withDescriptor(f func(fd uintptr)) error {
	switch {
	case c.x == nil || c.x.g == nil:
		f(uintptr(c.fd))
	case c.x.g.rc != nil:
		return c.x.g.rc.Control(f)
	}
	return nil
}
