//go:build !linux

package transport

// Unsent returns 0, because the number of unsent bytes in a socket is available only on Linux.
func (c *Conn) Unsent() int { return 0 }
