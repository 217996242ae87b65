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
	bell   int // an eventfd, which wake writes
	events [1024]unix.EpollEvent
}

// bellKey stands for the bell among the keys of sockets.
const bellKey = -1

func newPoller() (*poller, error) {
	p := new(poller)
	var err error
	if p.epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	if p.bell, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		_ = unix.Close(p.epoll)
		return nil, os.NewSyscallError("eventfd", err)
	}
	// Each write is an edge, so the bell need not be read.
	if err := p.control(unix.EPOLL_CTL_ADD, p.bell, bellKey, unix.EPOLLIN|unix.EPOLLET); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *poller) control(op, fd, key int, events uint32) error {
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(p.epoll, op, fd, &unix.EpollEvent{Events: events, Fd: int32(key)}))
}

// adopt returns a duplicate of c's socket, which stays open when c is closed. wait reports it by its key.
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

// watchWrites sets whether wait also reports that s can be written.
func (p *poller) watchWrites(s socket, key int, on bool) error {
	events := uint32(unix.EPOLLIN)
	if on {
		events |= unix.EPOLLOUT
	}
	return p.control(unix.EPOLL_CTL_MOD, int(s), key, events)
}

// wait appends the keys of the sockets that are ready. It waits for one at most d, or until wake is called.
func (p *poller) wait(d time.Duration, ready []int32) []int32 {
	if 0 < d && d < time.Millisecond { // epoll counts in milliseconds
		t := unix.NsecToTimespec(int64(d))
		_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(p.epoll), Events: unix.POLLIN}}, &t, nil)
	}
	n, _ := unix.EpollWait(p.epoll, p.events[:], int(max(d, 0)/time.Millisecond)) // it fails only if it is interrupted
	for _, e := range p.events[:max(n, 0)] {
		if e.Fd != bellKey {
			ready = append(ready, e.Fd)
		}
	}
	return ready
}

func (p *poller) wake() {
	_, _ = unix.Write(p.bell, binary.NativeEndian.AppendUint64(nil, 1))
}

func (p *poller) close() {
	_ = unix.Close(p.bell)
	_ = unix.Close(p.epoll)
}

// socket is a descriptor that does not block. Reading and writing return 0 where they would have to wait.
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

// call does not tell Go's scheduler, which would hand the processor to another thread during a long write.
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
