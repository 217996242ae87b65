//go:build !linux

package probe

import "syscall"

// acknowledge does nothing; see ack_linux.go.
func acknowledge(syscall.RawConn) {}
