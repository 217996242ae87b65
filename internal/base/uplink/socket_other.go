//go:build !linux

package uplink

import "net"

// socket is empty, because only Linux shows the send queue.
type socket struct{}

func socketOf(net.Conn) socket { return socket{} }

func (socket) isKnown() bool { return false }

func (socket) progress() (acknowledged, queued int64) { return 0, 0 }
