//go:build linux

// Command forwarder is the floor of the benchmark: the least that a program has to do to pass its loads. It finds where
// packets end, acknowledges them, and passes messages on unchanged. It is no broker: it trusts its clients, keeps no
// message or session, takes the first topic of a connection for all its messages, and waits for slow subscribers.
package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"unsafe"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

func main() {
	fmt.Fprintln(os.Stderr, "forwarder: error:", run(os.Args[1:]))
	os.Exit(1)
}

const (
	readSize = 512 << 10 // larger than any packet of the loads
	direct   = 4 << 10   // bytes of messages that are written from the read buffer instead of being collected
)

type conn struct {
	fd      int
	version packet.Version
	filters []string
	to      []*conn // the subscribers of its messages
	tail    []byte  // an incomplete packet
	out     []byte
}

type forwarder struct {
	conns map[int32]*conn
	dirty []*conn // those with output
	in    []byte
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("give one IPv4 address with a port")
	}
	listener, err := listen(args[0])
	if err != nil {
		return err
	}
	epoll, err := syscall.EpollCreate1(0)
	if err != nil {
		return err
	}
	watch := func(fd int) error {
		return syscall.EpollCtl(epoll, syscall.EPOLL_CTL_ADD, fd, &syscall.EpollEvent{Events: syscall.EPOLLIN, Fd: int32(fd)})
	}
	f := forwarder{conns: map[int32]*conn{}, in: make([]byte, readSize)}
	events := make([]syscall.EpollEvent, 1024)
	for err = watch(listener); err == nil; f.flush() {
		n := call(syscall.SYS_EPOLL_PWAIT, epoll, unsafe.Pointer(&events[0]), len(events), -1)
		for _, e := range events[:max(n, 0)] {
			if c := f.conns[e.Fd]; c != nil {
				f.read(c)
			} else if fd, _, failed := syscall.Accept(listener); failed == nil {
				f.conns[int32(fd)] = &conn{fd: fd}
				err = errors.Join(err, watch(fd))
			}
		}
	}
	return err
}

func listen(address string) (int, error) {
	a, err := netip.ParseAddrPort(address)
	if err != nil || !a.Addr().Is4() {
		return 0, fmt.Errorf("%q is not an IPv4 address with a port", address)
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	return fd, errors.Join(
		syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1),
		syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1), // connections inherit it
		syscall.Bind(fd, &syscall.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}),
		syscall.Listen(fd, 4096))
}

// call makes a system call without Go's scheduler, which has nothing else to run. An error gives a negative result.
func call(trap uintptr, fd int, p unsafe.Pointer, n, arg int) int {
	for {
		r, _, e := syscall.RawSyscall6(trap, uintptr(fd), uintptr(p), uintptr(n), uintptr(arg), 0, 0)
		if e != syscall.EINTR {
			return int(r)
		}
	}
}

func (f *forwarder) read(c *conn) {
	have := copy(f.in, c.tail)
	n := call(syscall.SYS_READ, c.fd, unsafe.Pointer(&f.in[have]), len(f.in)-have, 0)
	if n <= 0 || (have+n == len(f.in) && packet.FrameSize(f.in) > len(f.in)) {
		delete(f.conns, int32(c.fd))
		_ = syscall.Close(c.fd)
		c.fd = -1
		return
	}
	b := f.in[:have+n]
	from, at := 0, 0 // the messages between them are not passed on yet
	for {
		size, hdr, _ := packet.Frame(b[at:], 0)
		if size == 0 {
			break
		}
		p := b[at : at+size]
		if packet.FrameType(p) == packet.PUBLISH {
			f.publish(c, p[0]>>1&3, p[hdr:])
		} else {
			f.forward(c, b[from:at])
			from = at + size
			f.answer(c, p)
		}
		at += size
	}
	f.forward(c, b[from:at])
	c.tail = append(c.tail[:0], b[at:]...)
}

// publish acknowledges a message.
func (f *forwarder) publish(c *conn, qos byte, body []byte) {
	end := 2 + int(body[0])<<8 + int(body[1])
	if c.to == nil {
		name := string(body[2:end])
		for _, s := range f.conns {
			if slices.ContainsFunc(s.filters, func(filter string) bool { return topic.Match(filter, name) }) {
				c.to = append(c.to, s)
			}
		}
	}
	if qos > 0 {
		f.send(c, 0x30+qos<<4, 2, body[end], body[end+1]) // PUBACK or PUBREC
	}
}

// answer handles a packet that is not a message.
func (f *forwarder) answer(c *conn, b []byte) {
	switch packet.FrameType(b) {
	case packet.PUBREC:
		f.send(c, 0x62, 2, b[2], b[3]) // PUBREL
	case packet.PUBREL:
		f.send(c, 0x70, 2, b[2], b[3]) // PUBCOMP
	case packet.CONNECT, packet.SUBSCRIBE:
		switch p, _, _ := packet.Parse(b, 0, c.version); p := p.(type) {
		case *packet.Connect:
			c.version = p.Version
			f.send(c, new(packet.Connack).Append(nil, c.version)...)
		case *packet.Subscribe:
			ack := packet.Suback{ID: p.ID}
			for _, s := range p.Filters {
				c.filters, ack.Codes = append(c.filters, s.Filter), append(ack.Codes, packet.Reason(s.Options.QoS()))
			}
			f.send(c, ack.Append(nil, c.version)...)
		}
	}
}

func (f *forwarder) forward(c *conn, messages []byte) {
	if len(messages) == 0 {
		return
	}
	for _, s := range c.to {
		if len(messages) >= direct && len(s.out) == 0 {
			s.write(messages)
		} else {
			f.send(s, messages...)
		}
	}
}

func (f *forwarder) send(c *conn, b ...byte) {
	if len(c.out) == 0 {
		f.dirty = append(f.dirty, c)
	}
	c.out = append(c.out, b...)
}

func (f *forwarder) flush() {
	for _, c := range f.dirty {
		c.write(c.out)
		c.out = c.out[:0]
	}
	f.dirty = f.dirty[:0]
}

// write blocks until all is written. The next read finds a broken connection.
func (c *conn) write(b []byte) {
	for len(b) > 0 {
		n := call(syscall.SYS_WRITE, c.fd, unsafe.Pointer(&b[0]), len(b), 0)
		if n < 0 {
			return
		}
		b = b[n:]
	}
}
