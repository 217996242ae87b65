//go:build unix

package transport

import (
	"net"
	"os"
	"syscall"
)

// socketPair returns both ends of a connection that has no address.
func socketPair() (a, b net.Conn, err error) {
	syscall.ForkLock.RLock() // no child process may inherit the descriptors
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	first := os.NewFile(uintptr(fds[0]), "pair")
	second := os.NewFile(uintptr(fds[1]), "pair")
	defer first.Close()
	defer second.Close()
	if a, err = net.FileConn(first); err != nil {
		return nil, nil, err
	}
	if b, err = net.FileConn(second); err != nil {
		_ = a.Close()
		return nil, nil, err
	}
	return a, b, nil
}
