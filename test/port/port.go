// Package port finds ports for tests that must know an address before anything listens on it. Where the test itself
// opens the listener and keeps it open, port 0 is better.
package port

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"syscall"
	"testing"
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

// Listen listens on an address from Free. It is for a test that closes its listener, and then expects that nothing
// answers there. With port 0, another test could get the same port meanwhile.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	addr, err := Free()
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Serve is like Listen, for an HTTP server.
func Serve(t testing.TB, h http.Handler) *httptest.Server {
	t.Helper()
	s := &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: h}}
	s.Start()
	t.Cleanup(s.Close)
	return s
}

// reserve returns an error if an address is in use or reserved.
func reserve(addr string) error {
	if runtime.GOOS == "linux" {
		// An abstract socket is a lock between processes that leaves no file. web/test/program.js takes the same
		// locks. The name has the maximum length, because some versions of Node.js fill up a shorter one.
		lock, err := net.Listen("unix", fmt.Sprintf("%-108s", "@myelin-test-"+addr))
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
