// Package port finds ports for tests that must know an address before anything listens on it. Where the test itself
// opens the listener, port 0 is better.
package port

import (
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"syscall"
	"time"
)

// Free returns a loopback address that nothing listens on. Its port is below those that Linux gives to listeners on
// port 0 and to outgoing connections: one of them could take the port before it is used, and a connection to a port
// without a listener could be given the same port and connect to itself.
//
// On Linux no other call returns the same address, in this process or another, until this process ends or an
// hour has passed. So a test can stop its server and start it again.
func Free() (addr string, err error) {
	const first, last = 10_000, 32_000
	for range 100 {
		addr = fmt.Sprintf("127.0.0.1:%d", first+rand.IntN(last-first))
		if err = reserve(addr); err == nil {
			return addr, nil
		}
	}
	return "", fmt.Errorf("find a free port: %w", err)
}

// reserve returns an error if an address is in use or reserved.
func reserve(addr string) error {
	if runtime.GOOS == "linux" {
		// An abstract socket is a lock between processes that leaves no file.
		lock, err := net.Listen("unix", "@myelin-test-"+addr)
		if err != nil {
			return err
		}
		time.AfterFunc(time.Hour, func() { _ = lock.Close() })
		// A child forked now would keep the listener below open until it calls exec.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return l.Close()
}
