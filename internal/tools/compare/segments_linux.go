package compare

import (
	"net"

	"golang.org/x/sys/unix"
)

// segments returns the total number of TCP segments that c has sent and received. The bool is true while the connection
// has not fully closed, so that the count may still grow. If the system does not count segments, the result is 0 and
// false.
func segments(c net.Conn) (n int64, open bool) {
	t, isTCP := c.(*net.TCPConn)
	if !isTCP {
		return 0, false
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return 0, false
	}
	_ = raw.Control(func(fd uintptr) { // n stays 0 if this fails
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			n = int64(info.Segs_out) + int64(info.Segs_in)
			open = n > 0 && info.State != unix.BPF_TCP_CLOSE
		}
	})
	return n, open
}
