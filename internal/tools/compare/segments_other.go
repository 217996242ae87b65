//go:build !linux

package compare

import "net"

// segments returns false: only Linux reports the TCP segments of a connection.
func segments(net.Conn) (n int64, ok bool) { return 0, false }
