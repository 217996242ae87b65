package live

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/myelin-mqtt/myelin/internal/wire/capture"
)

const (
	kernelBuffer = 8 << 20 // bytes
	maxFrame     = 256 << 10
	cookedHeader = 20 // bytes before a frame of the link type capture.Linux2
)

// Run captures frames from the named interface until ctx ends. The name "any" selects all interfaces. The first
// callback is called once the capture has started, and the second is called for each frame. Run returns the number of
// frames that the kernel dropped because they were not processed fast enough.
func Run(ctx context.Context, name string, ready func(), frame func(capture.Record)) (dropped int, err error) {
	loopback, fd, err := open(name)
	if err != nil {
		return 0, err
	}
	return receive(ctx, name, fd, loopback, ready, frame)
}

// receive reads frames from the socket fd until ctx ends, closes the socket, and returns the number of dropped frames.
// loopback is the set of loopback interface indexes.
func receive(ctx context.Context, name string, fd int, loopback map[int]bool, ready func(), frame func(capture.Record)) (int, error) {
	socket := os.NewFile(uintptr(fd), "capture")
	defer socket.Close() //nolint:errcheck // it was only read
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Unix(1, 0)) })()
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	ready()
	r := reader{b: make([]byte, maxFrame), control: make([]byte, 128)}
	for ctx.Err() == nil {
		if err = raw.Read(r.read); err == nil {
			err = r.err
		}
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.ENETDOWN):
			return drops(fd), fmt.Errorf("the interface %s is down", name)
		case err != nil:
			return drops(fd), os.NewSyscallError("recvmsg", err)
		}
		link, ok := r.from.(*unix.SockaddrLinklayer)
		if !ok || (loopback[link.Ifindex] && link.Pkttype == unix.PACKET_OUTGOING) {
			continue // the loopback interface shows each frame twice
		}
		binary.NativeEndian.PutUint16(r.b, link.Protocol) // it has the byte order of the network already
		binary.BigEndian.PutUint16(r.b[8:], link.Hatype)
		size := cookedHeader + r.n
		frame(capture.Record{Time: r.time(), Link: capture.Linux2, Data: r.b[:min(size, len(r.b))], Size: size})
	}
	return drops(fd), nil
}

// open opens a socket that receives the frames of an interface, without the header of the link layer.
func open(name string) (loopback map[int]bool, fd int, err error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, 0, err
	}
	loopback = map[int]bool{}
	index := -1
	if name == "any" {
		index = 0
	}
	for _, i := range all {
		loopback[i.Index] = i.Flags&net.FlagLoopback != 0
		if i.Name == name {
			index = i.Index
		}
	}
	if index < 0 {
		return nil, 0, fmt.Errorf("there is no interface %q", name)
	}
	everything := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, unix.ETH_P_ALL))
	fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, 0, os.NewSyscallError("socket", err)
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, kernelBuffer) // a smaller buffer only drops more
	err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1))
	if err == nil {
		err = os.NewSyscallError("bind", unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: everything, Ifindex: index}))
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, 0, err
	}
	return loopback, fd, nil
}

// reader holds the result of one read.
type reader struct {
	b, control []byte
	n, size    int
	from       unix.Sockaddr
	err        error
}

// read receives one frame. It returns false if there is none yet.
func (r *reader) read(fd uintptr) bool {
	r.n, r.size, _, r.from, r.err = unix.Recvmsg(int(fd), r.b[cookedHeader:], r.control, unix.MSG_TRUNC)
	return r.err != unix.EAGAIN
}

// time returns when the kernel saw the frame.
func (r *reader) time() time.Time {
	messages, err := unix.ParseSocketControlMessage(r.control[:r.size])
	if err != nil {
		return time.Now()
	}
	for _, m := range messages {
		var t unix.Timespec // its size depends on the architecture
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &t); err == nil && m.Header.Type == unix.SCM_TIMESTAMPNS {
			return time.Unix(t.Unix())
		}
	}
	return time.Now()
}

// drops returns how many frames the kernel has dropped.
func drops(fd int) int {
	s, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
	if err != nil {
		return 0
	}
	return int(s.Drops)
}
