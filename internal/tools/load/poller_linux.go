package load

import (
	"cmp"
	"encoding/binary"
	"io"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const hasPoller = true

// poller waits for the sockets of one loop.
type poller struct {
	epoll  int
	wakeFD int // an eventfd, which wake writes
	events [1024]unix.EpollEvent
}

// wakeKey identifies the wake-up eventfd in epoll events. Sockets have non-negative keys.
const wakeKey = -1

func newPoller() (*poller, error) {
	p := new(poller)
	var err error
	if p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if p.wakeFD, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		_ = unix.Close(p.epoll)
		return nil, os.NewSyscallError("eventfd", err)
	}
	// The eventfd is edge-triggered, so it never needs to be read.
	if err := p.control(unix.EPOLL_CTL_ADD, p.wakeFD, wakeKey, unix.EPOLLIN|unix.EPOLLET); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *poller) control(op, fd, key int, events uint32) error {
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(p.epoll, op, fd, &unix.EpollEvent{Events: events, Fd: int32(key)}))
}

// adopt duplicates the socket of c and registers the duplicate with the poller. The parameter key identifies the socket
// in the results of wait. The duplicate stays open when c is closed.
func (p *poller) adopt(c syscall.Conn, key int) (socket, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var fd int
	closed := raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) })
	if err := cmp.Or(closed, os.NewSyscallError("dup", err)); err != nil {
		return 0, err
	}
	if err := p.control(unix.EPOLL_CTL_ADD, fd, key, unix.EPOLLIN); err != nil {
		_ = unix.Close(fd)
		return 0, err
	}
	return socket(fd), nil
}

// watchWrites turns polling for the writability of s on or off.
func (p *poller) watchWrites(s socket, key int, on bool) error {
	events := uint32(unix.EPOLLIN)
	if on {
		events |= unix.EPOLLOUT
	}
	return p.control(unix.EPOLL_CTL_MOD, int(s), key, events)
}

// wait appends the key of each ready socket to the given slice, and returns the result. If no socket is ready, it
// blocks for at most d, or until wake is called.
func (p *poller) wait(d time.Duration, ready []int32) []int32 {
	if 0 < d && d < time.Millisecond { // epoll counts in milliseconds
		t := unix.NsecToTimespec(int64(d))
		_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(p.epoll), Events: unix.POLLIN}}, &t, nil)
	}
	n, _ := unix.EpollWait(p.epoll, p.events[:], int(max(d, 0)/time.Millisecond)) // it fails only if it is interrupted
	for _, e := range p.events[:max(n, 0)] {
		if e.Fd != wakeKey {
			ready = append(ready, e.Fd)
		}
	}
	return ready
}

func (p *poller) wake() {
	_, _ = unix.Write(p.wakeFD, binary.NativeEndian.AppendUint64(nil, 1))
}

func (p *poller) close() {
	_ = unix.Close(p.wakeFD)
	_ = unix.Close(p.epoll)
}

// socket is a non-blocking file descriptor. Its read and write methods return 0 instead of blocking.
type socket int

func (s socket) read(b []byte) (int, error) {
	n, e := s.call(unix.SYS_READ, b)
	if n == 0 && e == 0 {
		return 0, io.EOF
	}
	return n, failure("read", e)
}

func (s socket) write(b []byte) (int, error) {
	n, e := s.call(unix.SYS_WRITE, b)
	return n, failure("write", e)
}

// call makes a raw read or write system call. It bypasses Go's scheduler, which would otherwise hand the processor to
// another thread during a long write.
func (s socket) call(trap uintptr, b []byte) (int, syscall.Errno) {
	n, _, e := syscall.RawSyscall(trap, uintptr(s), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	return max(int(n), 0), e
}

func failure(call string, e syscall.Errno) error {
	if e == 0 || e == syscall.EAGAIN || e == syscall.EINTR {
		return nil
	}
	return os.NewSyscallError(call, e)
}

func (s socket) close() { _ = unix.Close(int(s)) }
