package diskfull

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/program"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// server is a running broker.
type server struct {
	t     *testing.T
	cmd   *exec.Cmd
	addr  string
	data  string
	lines chan string // of its log
}

// serve starts the program, and waits until it listens.
func serve(t *testing.T, bin, data string, flags ...string) *server {
	t.Helper()
	cmd := exec.Command(bin, "serve", "--listen", "tcp://127.0.0.1:0", "--data", data, "--sys-interval", "1s")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(os.Environ(), "MYELIN_QUEUE_MAX_MESSAGES=0", "MYELIN_QUEUE_MAX_BYTES=0")
	p := launch(t, cmd, data)
	_, url, _ := strings.Cut(p.awaitLog("msg=listening"), "url=tcp://")
	p.addr = strings.TrimSpace(url)
	return p
}

// launch starts a broker that has this data directory, and collects its log.
func launch(t *testing.T, cmd *exec.Cmd, data string) *server {
	t.Helper()
	out, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &server{t: t, cmd: cmd, data: data, lines: make(chan string, 100_000)}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	go func() {
		defer close(p.lines)
		for r := bufio.NewScanner(out); r.Scan(); {
			p.lines <- r.Text()
		}
	}()
	return p
}

// awaitLog waits for a line of the log.
func (p *server) awaitLog(what string) string {
	p.t.Helper()
	end := time.After(wait.Patience)
	for {
		select {
		case l, ok := <-p.lines:
			if !ok {
				p.t.Fatalf("the program ended before it said %q", what)
			}
			if strings.Contains(l, what) {
				return l
			}
		case <-end:
			p.t.Fatalf("the program does not say %q", what)
		}
	}
}

type client struct {
	t     *testing.T
	c     net.Conn
	v     packet.Version
	buf   []byte
	chunk [64 << 10]byte
}

func (p *server) connect(v packet.Version, id string, clean bool) *client {
	p.t.Helper()
	x, code := p.open(&packet.Connect{Version: v, ClientID: id, CleanStart: clean, SessionExpiry: 1000})
	if code != packet.Success {
		p.t.Fatalf("%s: got %v", id, code)
	}
	return x
}

// open sends a CONNECT, and returns the code of its CONNACK.
func (p *server) open(connect *packet.Connect) (*client, packet.Reason) {
	p.t.Helper()
	c, err := net.Dial("tcp", p.addr)
	if err != nil {
		p.t.Fatal(err)
	}
	return openOn(p.t, c, connect)
}

// openOn is open on a connection that exists.
func openOn(t *testing.T, c net.Conn, connect *packet.Connect) (*client, packet.Reason) {
	t.Helper()
	t.Cleanup(func() { c.Close() })
	x := &client{t: t, c: c, v: connect.Version}
	x.send(connect)
	a, ok := x.next().(*packet.Connack)
	if !ok {
		t.Fatalf("%s gets no CONNACK", connect.ClientID)
	}
	return x, a.Code
}

func (x *client) send(all ...packet.Packet) {
	x.t.Helper()
	var b []byte
	for _, k := range all {
		b = k.Append(b, x.v)
	}
	if _, err := x.c.Write(b); err != nil {
		x.t.Fatal(err)
	}
}

// read returns the next packet.
func (x *client) read() (packet.Packet, error) {
	for {
		k, n, err := packet.Parse(x.buf, 0, x.v)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			x.buf = x.buf[n:]
			return k, nil
		}
		x.c.SetReadDeadline(time.Now().Add(wait.Patience))
		got, err := x.c.Read(x.chunk[:])
		x.buf = append(x.buf, x.chunk[:got]...)
		if got == 0 && err != nil {
			return nil, err
		}
	}
}

func (x *client) next() packet.Packet {
	x.t.Helper()
	k, err := x.read()
	if err != nil {
		x.t.Fatal(err)
	}
	return k
}

// publish sends a QoS 1 message and returns the code of its PUBACK.
func (x *client) publish(text string) packet.Reason {
	x.t.Helper()
	x.message(text, 1)
	a, ok := x.next().(*packet.Ack)
	if !ok {
		x.t.Fatalf("got %v", a)
	}
	return a.Code
}

func (x *client) message(text string, q packet.QoS) {
	x.t.Helper()
	m, err := packet.NewPublish(&packet.Message{Topic: "a", Payload: []byte(text), QoS: q}, 0)
	if err != nil {
		x.t.Fatal(err)
	}
	if _, err := x.c.Write(packet.AppendPublish(nil, m, x.v, packet.PublishOpts{QoS: q, ID: 7 * uint16(q)})); err != nil {
		x.t.Fatal(err)
	}
}

// fill publishes large messages with consecutive numbers until the broker refuses one, and returns that number.
func (x *client) fill(first int) int {
	x.t.Helper()
	noise := make([]byte, 16<<10) // incompressible
	for n := first; ; n++ {
		rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(noise)
		x.message(fmt.Sprint(n, " ")+string(noise), 1)
		k, err := x.read()
		ack, _ := k.(*packet.Ack)
		switch {
		case x.v == packet.V311 && err == io.EOF, ack != nil && ack.Code == packet.QuotaExceeded:
			return n
		case ack == nil || ack.Code != packet.Success:
			x.t.Fatalf("message %d gets %v, %v; want a PUBACK or the refusal for a full disk", n, k, err)
		}
	}
}

// drain receives n messages, and expects consecutive numbers.
func (x *client) drain(first, n int) {
	x.t.Helper()
	for i := first; i < first+n; i++ {
		m, ok := x.next().(*packet.Publish)
		if want := fmt.Sprint(i, " "); !ok || !strings.HasPrefix(string(m.Payload()), want) {
			x.t.Fatalf("got %.20v, want message %s", m, want)
		}
		x.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
	}
}

// smallDisk mounts a file system of this size, or skips the test.
func smallDisk(t *testing.T, size string) string {
	t.Helper()
	need.NoRace(t) // the broker is a program without the detector
	disk := t.TempDir()
	if err := syscall.Mount("none", disk, "tmpfs", 0, "size="+size); err != nil {
		need.Lack(t, "no file system can be mounted:", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := exec.Command("sh", "-c", "df "+disk+"; du -k "+disk+"/data/*").CombinedOutput()
			t.Logf("the disk:\n%s", out)
		}
		syscall.Unmount(disk, syscall.MNT_DETACH)
	})
	return disk
}

// TestSmallDisk fills a small disk with messages, and then completely with another file. Receiving the messages
// frees space again. At the end the program is killed, and every acknowledged message must survive.
func TestSmallDisk(t *testing.T) {
	size := "96m"
	if need.All() {
		size = "256m"
	}
	disk := smallDisk(t, size)
	bin := program.Path(t)
	data := filepath.Join(disk, "data")
	p := serve(t, bin, data)
	s := p.connect(packet.V5, "s", false)
	s.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a", Options: 1}}})
	s.next()
	s.c.Close()
	live := p.connect(packet.V5, "live", true)
	live.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}})
	live.next()
	unsubscribe := func() {
		live.send(&packet.Unsubscribe{ID: 1, Filters: []string{"a"}})
		for {
			if _, ok := live.next().(*packet.Unsuback); ok {
				return
			}
		}
	}
	unsubscribe()

	// A compaction may free some room at any time, so each step fills the disk anew.
	pub := p.connect(packet.V5, "pub", true)
	acked := pub.fill(0)
	t.Logf("%d messages of 16 KiB fit", acked)
	p.awaitLog("disk is full")
	p.awaitAnswer(`"(publisher )?refused".*the disk is full`, "why", "--client", "s", "--topic", "a")
	acked = p.connect(packet.V311, "old", true).fill(acked)

	rest, err := os.Create(filepath.Join(disk, "rest")) // to the last byte
	if err != nil {
		t.Fatal(err)
	}
	io.Copy(rest, zeros{})
	rest.Close()
	live.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}})
	live.next()
	pub.message("zero", 0)
	if m, ok := live.next().(*packet.Publish); !ok || string(m.Payload()) != "zero" {
		t.Errorf("got %v, want a PUBLISH with the payload \"zero\"", m)
	}
	unsubscribe()
	acked = pub.fill(acked)
	s = p.connect(packet.V5, "s", false) // in the reserve
	s.drain(0, acked/2)
	if err := os.Remove(rest.Name()); err != nil {
		t.Fatal(err)
	}
	s.drain(acked/2, acked-acked/2)
	s.c.Close()
	p.awaitLog("disk has free space again") // receiving the messages was enough to free space
	// That line may be from an earlier compaction.
	wait.Until(t, "room for a message", func() bool { return pub.publish("0 again") == packet.Success })
	again := 1
	for ; again < 1000; again++ {
		if code := pub.publish(fmt.Sprint(again, " again")); code != packet.Success {
			t.Fatalf("message %d: got PUBACK %v, want Success", again, code)
		}
	}
	p.cmd.Process.Kill()
	p.cmd.Wait()
	p = serve(t, bin, data)
	s = p.connect(packet.V5, "s", false)
	n := 0
	for first := true; n < again; {
		m, ok := s.next().(*packet.Publish)
		if !ok {
			t.Fatalf("after %d of %d new messages: got another type of packet, want PUBLISH", n, again)
		}
		s.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
		if strings.HasSuffix(string(m.Payload()), "again") {
			if !strings.HasPrefix(string(m.Payload()), fmt.Sprint(n, " ")) {
				t.Fatalf("got %s, want message %d", m.Payload(), n)
			}
			n++
		} else if first = first && m.Dup(); !first && n > 0 {
			t.Fatalf("%.20s comes behind the new ones", m.Payload())
		}
	}
}

// zeros is an endless reader.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }
