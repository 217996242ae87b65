//go:build linux

package live

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/recorder"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestLoopback captures a conversation on the loopback interface.
func TestLoopback(t *testing.T) {
	server := inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"})
	_, port, err := net.SplitHostPort(server)
	if err != nil {
		t.Fatal(err)
	}
	loopback, fd, err := open("lo")
	if errors.Is(err, fs.ErrPermission) {
		need.Lack(t, "needs CAP_NET_RAW")
	} else if err != nil {
		t.Fatal(err)
	}
	onlyPort(t, fd, netip.MustParseAddrPort(server).Port())
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var got []recorder.Seen
	d := wire.NewDecoder(wire.Options{
		Packet: func(x *wire.Packet) {
			if x.Decoded != nil && strings.HasSuffix(x.Conversation.Server.String(), ":"+port) {
				got = append(got, recorder.Seen{FromClient: x.FromClient, Text: x.Decoded.String(), Size: x.Size})
			}
		},
		End: func(c *wire.Conversation) {
			if strings.HasSuffix(c.Server.String(), ":"+port) {
				cancel()
			}
		},
	})
	ready := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		_, err = receive(ctx, "lo", fd, loopback, func() { close(ready) }, func(r capture.Record) {
			if age := time.Since(r.Time); age < 0 || age > time.Minute {
				t.Errorf("the time of a frame is %v", r.Time)
			}
			d.Frame(r)
		})
		cancel()
	})
	select {
	case <-ready:
	case <-ctx.Done():
		wg.Wait()
		t.Fatal(err)
	}
	conn, dialErr := net.Dial("tcp", server)
	if dialErr != nil {
		t.Fatal(dialErr)
	}
	want, exerciseErr := recorder.Exercise(conn, packet.V311)
	wg.Wait()
	if err != nil || exerciseErr != nil {
		t.Fatal(err, exerciseErr)
	}
	if len(got) != len(want) {
		t.Errorf("%d packets, want %d: %v", len(got), len(want), got)
	}
}

// TestTimeOfKernel checks that a frame gets the time in its control message, whose layout depends on the architecture.
func TestTimeOfKernel(t *testing.T) {
	want := time.Unix(1_700_000_000, 123_456_789)
	stamp := unix.NsecToTimespec(want.UnixNano())
	head := unix.Cmsghdr{Level: unix.SOL_SOCKET, Type: unix.SCM_TIMESTAMPNS}
	head.SetLen(unix.CmsgLen(binary.Size(stamp)))
	control, err := binary.Append(nil, binary.NativeEndian, struct {
		unix.Cmsghdr
		unix.Timespec
	}{head, stamp})
	if got := (&reader{control: control, size: len(control)}).time(); err != nil || !got.Equal(want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// onlyPort lets a socket receive only the frames of a port over IPv4. Those of other tests could fill its buffer.
func onlyPort(t *testing.T, fd int, port uint16) {
	t.Helper()
	const load, equal = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load, K: 20}, {Code: equal, K: uint32(port), Jt: 2}, // source
		{Code: load, K: 22}, {Code: equal, K: uint32(port), Jf: 1}, // destination
		{Code: unix.BPF_RET, K: maxFrame},
		{Code: unix.BPF_RET, K: 0},
	}
	err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err != nil {
		t.Fatal(err)
	}
	for err == nil { // frames from before the filter
		_, err = unix.Read(fd, make([]byte, 1))
	}
}

func TestNoInterface(t *testing.T) {
	if _, err := Run(t.Context(), "none", nil, nil); err == nil || err.Error() != `there is no interface "none"` {
		t.Error(err)
	}
}
