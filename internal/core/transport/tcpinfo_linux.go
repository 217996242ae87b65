package transport

import (
	"time"

	"golang.org/x/sys/unix"
)

// SinceLastAck returns the time since the peer's machine last acknowledged data with TCP. It is not known behind a
// proxy, which acknowledges by itself. Only the owner may call it.
func (c *Conn) SinceLastAck() (since time.Duration, known bool) {
	access := c.lis.Access()
	if len(access.Proxies)+len(access.HTTPProxies) > 0 {
		return 0, false
	}
	info, known := c.tcpInfo()
	return time.Duration(info.Last_ack_recv) * time.Millisecond, known
}

// sinceLastData returns the time since data last arrived in the socket, or 0 if that is not known. The owner calls it.
func (c *Conn) sinceLastData() time.Duration {
	info, _ := c.tcpInfo()
	return time.Duration(info.Last_data_recv) * time.Millisecond
}

// tcpInfo returns the kernel's statistics of the socket. They are zero unless c has an open TCP socket.
func (c *Conn) tcpInfo() (info unix.TCPInfo, known bool) {
	_ = c.withDescriptor(func(fd uintptr) {
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = *got
			known = true
		}
	})
	return info, known
}
