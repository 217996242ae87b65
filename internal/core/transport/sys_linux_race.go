//go:build linux && race

package transport

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// In builds with the race detector, every use of a descriptor checks that it still belongs to the connection.
// Otherwise, nothing would reveal a descriptor that was closed too early and reused by another connection.

var owners sync.Map // descriptor -> *Conn

func ownFD(c *Conn) {
	if other, had := owners.Swap(c.fd, c); had {
		panic(fmt.Sprintf("descriptor %d is %p's and %p's", c.fd, other, c))
	}
}

func checkFD(c *Conn) {
	if is, _ := owners.Load(c.fd); is != c {
		panic(fmt.Sprintf("descriptor %d is not %p's but %v's", c.fd, c, is))
	}
}

func disownFD(c *Conn) {
	checkFD(c)
	owners.Delete(c.fd)
}

// epollWait returns the number of available events without waiting.
func epollWait(epfd int, events []unix.EpollEvent) int {
	for {
		n, err := unix.EpollWait(epfd, events, 0)
		if err == nil {
			return n
		}
		if err != unix.EINTR {
			return 0
		}
	}
}

func sysAccept(listener int) (int, unix.Sockaddr, error) { return unix.Accept4(listener, acceptFlags) }

func sysCloseWrite(fd int)              { _ = unix.Shutdown(fd, unix.SHUT_WR) }
func sysClose(fd int)                   { _ = unix.Close(fd) }
func sysSignal(fd int, number *[8]byte) { _, _ = unix.Write(fd, number[:]) }
