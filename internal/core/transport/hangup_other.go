//go:build !linux

package transport

// HungUp reports whether the connection has ended. Any goroutine may call it.
func (c *Conn) HungUp() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed
}

// socketHasInput would poll the socket for unread input. On this system known is always false.
func (c *Conn) socketHasInput() (unread, known bool) { return false, false }

// socketBacklog returns 0, because this system may discard unread bytes at a reset.
func (c *Conn) socketBacklog() uint32 { return 0 }
