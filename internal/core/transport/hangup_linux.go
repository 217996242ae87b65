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

// poll reports whether the socket has one of the events, or an error.
func (c *Conn) poll(events int16) (found bool) {
	ask := func(fd uintptr) {
		for err := error(unix.EINTR); err == unix.EINTR; {
			var n int
			n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: events}}, 0)
			found = n > 0
		}
	}
	if c.x != nil && c.x.g != nil {
		raw := c.x.g.rc
		return raw != nil && (raw.Control(ask) != nil || found)
	}
	ask(uintptr(c.fd))
	return found
}
