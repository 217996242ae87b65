package uplink

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// socket is the TCP socket below a connection.
type socket struct{ raw syscall.RawConn }

func socketOf(c net.Conn) socket {
	tcp, ok := find[*net.TCPConn](c)
	if !ok {
		return socket{}
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return socket{}
	}
	s := socket{raw}
	if acknowledged, _ := s.progress(); acknowledged == 0 { // the SYN counts, so this kernel lacks the number
		return socket{}
	}
	return s
}

func (s socket) isKnown() bool { return s.raw != nil }

// progress returns the bytes that the peer's machine has acknowledged, and the bytes in the send queue. Both are 0 for
// a closed socket.
func (s socket) progress() (acknowledged, queued int64) {
	_ = s.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			acknowledged = int64(info.Bytes_acked)
		}
		if n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ); err == nil {
			queued = int64(n)
		}
	})
	return acknowledged, queued
}
