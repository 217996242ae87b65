package compare

import (
	"net"

	"golang.org/x/sys/unix"
)

// segments returns how many TCP segments a connection has sent and received. ok is false if the system does not say it.
func segments(c net.Conn) (n int64, ok bool) {
	t, isTCP := c.(*net.TCPConn)
	if !isTCP {
		return 0, false
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return 0, false
	}
	err = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int64(info.Segs_out) + int64(info.Segs_in)
		}
	})
	return n, err == nil && n > 0
}
