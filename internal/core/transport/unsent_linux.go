package transport

import "golang.org/x/sys/unix"

// Unsent returns how many written bytes the TCP socket has yet to send, or has to send again. It returns 0 for another
// kind of connection. Any goroutine may call it. It costs two system calls.
func (c *Conn) Unsent() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed { // otherwise the descriptor may belong to another connection by now
		_ = c.withDescriptor(func(fd uintptr) { n = unsent(int(fd)) }) // fails if the socket is closed
	}
	return n
}

func unsent(fd int) int {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	// SIOCOUTQ includes the bytes in flight, which a healthy connection has too. They count once their ACK is overdue.
	request := uint(unix.SIOCOUTQNSD)
	if info.Retransmits > 0 {
		request = unix.SIOCOUTQ
	}
	n, err := unix.IoctlGetUint32(fd, request)
	if err != nil {
		return 0
	}
	return int(n)
}
