//go:build !linux

package transport

import "time"

// SinceLastAck returns the time since the peer's machine last acknowledged data with TCP. This is available only on
// Linux, so known is always false here.
func (c *Conn) SinceLastAck() (since time.Duration, known bool) { return 0, false }

// sinceLastData would return the time since data last arrived in the socket. This system does not tell, so it is 0.
func (c *Conn) sinceLastData() time.Duration { return 0 }
