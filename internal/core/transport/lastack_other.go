//go:build !linux

package transport

import "time"

// SinceLastAck returns the time since the peer's machine last acknowledged data with TCP. This is available only on
// Linux, so known is always false here.
func (c *Conn) SinceLastAck() (since time.Duration, known bool) { return 0, false }
