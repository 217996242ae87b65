//go:build linux && !race

package transport

import (
	"encoding/binary"
	"math/bits"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Non-blocking calls use RawSyscall. With Syscall, the scheduler might take away the processor during the few
// microseconds of a write, which costs a lot at low load. Syscall also wakes the runtime's monitor thread.

// vec is the array of iovecs in a Turn.
type vec [maxPieces]syscall.Iovec

// socketCalls selects recvfrom and sendto instead of read and writev. They skip the file system's checks, which take a
// tenth of the time of a small message. Old kernels for 32-bit processors do not have these calls.
const socketCalls = bits.UintSize == 64

func sysRead(fd int, p []byte) (int, error) {
	call := uintptr(unix.SYS_READ)
	if socketCalls {
		call = unix.SYS_RECVFROM
	}
	for {
		n, _, e := syscall.RawSyscall6(call, uintptr(fd), uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)), 0, 0, 0)
		switch e {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

func sysWritev(fd int, bufs [][]byte, t *Turn) (int, error) {
	for {
		var n uintptr
		var e syscall.Errno
		if p := bufs[0]; len(bufs) == 1 && socketCalls {
			n, _, e = syscall.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)),
				unix.MSG_NOSIGNAL, 0, 0)
		} else {
			for i, p := range bufs {
				t.vec[i].Base = &p[0]
				t.vec[i].SetLen(len(p))
			}
			n, _, e = syscall.RawSyscall(syscall.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&t.vec[0])), uintptr(len(bufs)))
			clear(t.vec[:len(bufs)])
		}
		switch e {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

// sysAccept accepts a connection. It reports the peer's address only for IP.
func sysAccept(listener int) (fd int, peer unix.Sockaddr, _ error) {
	if !socketCalls {
		return unix.Accept4(listener, acceptFlags)
	}
	var from unix.RawSockaddrInet6 // the kernel truncates a longer address
	size := uint32(unix.SizeofSockaddrInet6)
	n, _, e := syscall.RawSyscall6(unix.SYS_ACCEPT4, uintptr(listener), uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)),
		acceptFlags, 0, 0)
	if e != 0 {
		return -1, nil, e
	}
	port := int(binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&from.Port))[:]))
	switch from.Family {
	case unix.AF_INET:
		peer = &unix.SockaddrInet4{Port: port, Addr: (*unix.RawSockaddrInet4)(unsafe.Pointer(&from)).Addr}
	case unix.AF_INET6:
		peer = &unix.SockaddrInet6{Port: port, Addr: from.Addr}
	}
	return int(n), peer, nil
}

// sysCloseWrite ends the output of a socket. If that fails, the next read fails too.
func sysCloseWrite(fd int) {
	if !socketCalls {
		_ = unix.Shutdown(fd, unix.SHUT_WR)
		return
	}
	_, _, _ = syscall.RawSyscall(unix.SYS_SHUTDOWN, uintptr(fd), unix.SHUT_WR, 0)
}

// sysClose closes a socket. That does not block, because SO_LINGER is off.
func sysClose(fd int) { _, _, _ = syscall.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }

// sysSignal adds a number to an eventfd.
func sysSignal(fd int, number *[8]byte) {
	_, _, _ = syscall.RawSyscall(unix.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(number)), uintptr(len(number)))
}

// epollWait returns the number of available events without waiting.
func epollWait(epfd int, events []unix.EpollEvent) int {
	for {
		n, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epfd), uintptr(unsafe.Pointer(&events[0])),
			uintptr(len(events)), 0, 0, 0)
		if e == 0 {
			return int(n)
		}
		if e != syscall.EINTR {
			return 0
		}
	}
}

// Descriptors are only checked in builds with the race detector.

func ownFD(*Conn)    {}
func checkFD(*Conn)  {}
func disownFD(*Conn) {}
