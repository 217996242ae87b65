package resolve

import (
	"net"
	"strings"
)

// IsLoopback reports whether only this machine can reach a socket that listens on host. It finds the address as
// net.Listen does.
func IsLoopback(host string) bool {
	if strings.EqualFold(host, "localhost") {
		return true
	}
	bound, err := net.ResolveTCPAddr("tcp", net.JoinHostPort(host, "0"))
	return err == nil && bound.IP.IsLoopback()
}
