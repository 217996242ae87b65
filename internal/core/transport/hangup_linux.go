package transport

import "golang.org/x/sys/unix"

// HungUp reports whether the connection has ended or the peer has finished sending, even if input is left to read. Any
// goroutine may call it. It costs a system call.
func (c *Conn) HungUp() (hungUp bool) {
	poll := func(fd uintptr) {
		for err := error(unix.EINTR); err == unix.EINTR; {
			var n int
			n, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			hungUp = n > 0
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return true
	case c.x != nil && c.x.g != nil:
		raw := c.x.g.rc
		return raw != nil && (raw.Control(poll) != nil || hungUp)
	}
	poll(uintptr(c.fd))
	return hungUp
}
