package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
)

// fakeBroker accepts every client and passes its later packets to f, which answers them. It returns its address.
func fakeBroker(t *testing.T, f func(p packet.Packet, c net.Conn)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { speak(c, f) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		wg.Wait()
	})
	return ln.Addr().String()
}

func speak(c net.Conn, f func(p packet.Packet, c net.Conn)) {
	defer c.Close()
	var b []byte
	chunk := make([]byte, 4096)
	for {
		n, err := c.Read(chunk)
		b = append(b, chunk[:n]...)
		for {
			p, n, bad := packet.Parse(b, 0, packet.V5)
			if bad != nil || n == 0 {
				break
			}
			if p.Type() == packet.CONNECT {
				_, _ = c.Write((&packet.Connack{}).Append(nil, packet.V5))
			} else {
				f(p, c)
			}
			b = b[n:]
		}
		if err != nil {
			return
		}
	}
}

// ran runs a command line to its end.
func ran(ctx context.Context, stdin io.Reader, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = Run(ctx, Process{Args: args, Stdin: stdin, Stdout: &out, Stderr: &errs})
	return code, out.String(), errs.String()
}

func swallow(packet.Packet, net.Conn) {}

// acknowledge answers a PUBLISH of QoS 1.
func acknowledge(p packet.Packet, c net.Conn) {
	if m, ok := p.(*packet.Publish); ok && m.QoS() == packet.AtLeastOnce {
		_, _ = c.Write(packet.AppendAck(nil, packet.PUBACK, packet.V5, m.ID, packet.Success))
	}
}

// TestPubTimeout checks that a missing acknowledgement gives exit code 27.
func TestPubTimeout(t *testing.T) {
	at := fakeBroker(t, swallow)
	code, _, stderr := ran(t.Context(), nil, "pub", "-L", "mqtt://"+at+"/t", "-m", "x", "-q", "1", "-W", "0.05")
	if code != exitTimeout || !strings.Contains(stderr, "1 of 1 messages were not acknowledged within 50ms") ||
		!strings.Contains(stderr, "hint: ") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// counted is a reader that counts the bytes read.
type counted struct {
	io.Reader
	n atomic.Int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n.Add(int64(n))
	return n, err
}

// endless is a reader that repeats one line forever.
type endless string

func (e endless) Read(b []byte) (int, error) {
	n := 0
	for n+len(e) <= len(b) {
		n += copy(b[n:], e)
	}
	return n, nil
}

// TestPubBackPressure: standard input is read only as the server acknowledges.
func TestPubBackPressure(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got atomic.Int64
	at := fakeBroker(t, func(p packet.Packet, _ net.Conn) {
		if p.Type() == packet.PUBLISH && got.Add(1) == inFlight {
			time.AfterFunc(200*time.Millisecond, cancel) // give unwanted messages time to arrive
		}
	})
	line := endless(strings.Repeat("x", 127) + "\n")
	in := &counted{Reader: line}
	code, _, stderr := ran(ctx, in, "pub", "-L", "mqtt://"+at+"/t", "-l", "-q", "1", "-M", "1000")
	if code != exitInterrupted {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	if n, most := in.n.Load(), int64(inFlight*len(line)+2*64<<10); got.Load() != inFlight || n > most {
		t.Errorf("%d messages sent, %d bytes read, want at most %d", got.Load(), n, most)
	}
}

// TestPubEndsWithoutInput checks that a lost connection or an interrupt ends pub while it waits for input.
func TestPubEndsWithoutInput(t *testing.T) {
	f := func(name string, want int, broker func(p packet.Packet, c net.Conn), signal func(cancel func())) {
		t.Run(name, func(t *testing.T) {
			in, line := io.Pipe()
			defer line.Close()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			seen := make(chan struct{}, 1)
			at := fakeBroker(t, func(p packet.Packet, c net.Conn) {
				broker(p, c)
				if p.Type() == packet.PUBLISH {
					seen <- struct{}{}
				}
			})
			go func() {
				fmt.Fprintln(line, "first")
				<-seen
				signal(cancel)
			}()
			code, _, stderr := ran(ctx, in, "pub", "-L", "mqtt://"+at+"/t", "-l", "-q", "1")
			if code != want || !strings.HasPrefix(stderr, "myelin: error: ") {
				t.Errorf("exit code %d, want %d: %s", code, want, stderr)
			}
		})
	}
	nothing := func(func()) {}
	f("signal", exitInterrupted, acknowledge, func(cancel func()) { cancel() })
	f("signal while unacknowledged", exitInterrupted, swallow, func(cancel func()) { cancel() })
	f("closed", exitLost, func(p packet.Packet, c net.Conn) { _ = c.Close() }, nothing)
	f("disconnected", exitLost, func(p packet.Packet, c net.Conn) {
		_, _ = c.Write((&packet.Disconnect{Code: packet.SessionTakenOver}).Append(nil, packet.V5))
	}, nothing)
	f("nonsense", exitProtocol, func(p packet.Packet, c net.Conn) { _, _ = c.Write([]byte{0xFF, 0xFF}) }, nothing)
}

// TestNoBroker connects to a server that does not speak MQTT.
func TestNoBroker(t *testing.T) {
	f := func(want int, hint string, serve func(c net.Conn), args ...string) {
		t.Helper()
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		go func() {
			if c, err := ln.Accept(); err == nil {
				serve(c)
			}
		}()
		code, _, stderr := ran(t.Context(), nil,
			append([]string{"pub", "-L", "mqtt://" + ln.Addr().String() + "/t", "-m", "x"}, args...)...)
		if code != want || !strings.Contains(stderr, "myelin: hint: "+hint) {
			t.Errorf("exit code %d, want %d and the hint %q: %s", code, want, hint, stderr)
		}
	}
	f(exitTimeout, "check that an MQTT server is listening there, or", func(c net.Conn) {
		_, _ = io.Copy(io.Discard, c)
		_ = c.Close()
	}, "--connect-timeout", "0.05")
	f(exitLost, "check that an MQTT server is listening there without TLS", func(c net.Conn) { _ = c.Close() })
	f(exitProtocol, "check that an MQTT server is listening there", func(c net.Conn) {
		_, _ = io.WriteString(c, "SSH-2.0-OpenSSH_9.7\r\n")
		_, _ = io.Copy(io.Discard, c)
		_ = c.Close()
	})
}

// TestFlagsOfMosquitto checks the hints for Mosquitto's flags that are not supported.
func TestFlagsOfMosquitto(t *testing.T) {
	for _, n := range []string{"tls-engine", "psk", "psk-identity"} {
		if code, _, stderr := ran(t.Context(), nil, "pub", "--"+n, "x"); code != exitUsage ||
			!strings.Contains(stderr, "hint: "+mosquittoOnly(n)) {
			t.Errorf("--%s: exit code %d, %s", n, code, stderr)
		}
	}
	if code, _, stderr := ran(t.Context(), nil, "serve", "--psk"); code != exitUsage || strings.Contains(stderr, "certificates") {
		t.Errorf("serve --psk: exit code %d, %s", code, stderr)
	}
}

// TestPubInput checks errors of standard input, and a closed standard output.
func TestPubInput(t *testing.T) {
	at := fakeBroker(t, acknowledge)
	f := func(want int, said string, in io.Reader, args ...string) {
		t.Helper()
		code, _, stderr := ran(t.Context(), in, append([]string{"pub", "-L", "mqtt://" + at + "/t", "-q", "1"}, args...)...)
		if code != want || !strings.Contains(stderr, said) {
			t.Errorf("%v: exit code %d, want %d: %s", args, code, want, stderr)
		}
	}
	f(exitFailure, "read standard input: broken", iotest.ErrReader(errors.New("broken")), "-l")
	f(exitFailure, "read standard input: broken", iotest.ErrReader(errors.New("broken")), "-s")
	if need.AllCases() { // it reads 256 MiB
		f(exitLimit, "a line of standard input is longer than", endless(strings.Repeat("x", 64)), "-l")
	}
	f(exitOK, "", strings.NewReader(""), "-l")
	f(exitOK, "", strings.NewReader(""), "-s")

	var errs bytes.Buffer
	p := Process{Args: []string{"pub", "-L", "mqtt://" + at + "/t", "-m", "x", "-q", "1", "--json"}, Stdout: unwritable{}, Stderr: &errs}
	if code := Run(t.Context(), p); code != exitPipe || errs.Len() > 0 {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
}

type unwritable struct{}

func (unwritable) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestLineReader(t *testing.T) {
	long := strings.Repeat("long", 50_000)
	for in, want := range map[string][]string{
		"":                   nil,
		"a":                  {"a"},
		"a\n":                {"a"},
		"a\n\nb\n":           {"a", "", "b"},
		"a\r\nb":             {"a\r", "b"},
		"\n":                 {""},
		long + "\n" + "a\n":  {long, "a"},
		"a\n" + long:         {"a", long},
		"a\x00b\n\xff\xfe\n": {"a\x00b", "\xff\xfe"},
	} {
		next := lineReader(iotest.HalfReader(strings.NewReader(in)))
		var got []string
		var err error
		for err == nil {
			var line []byte
			if line, err = next(); err == nil {
				got = append(got, string(line))
			}
		}
		if err != io.EOF || strings.Join(got, "|") != strings.Join(want, "|") || len(got) != len(want) {
			t.Errorf("%.20q: %.40q, %v", in, got, err)
		}
	}
}

// TestPubDebug checks that -d prints packets and steps, only on standard error.
func TestPubDebug(t *testing.T) {
	at := fakeBroker(t, acknowledge)
	code, stdout, stderr := ran(t.Context(), nil, "pub", "-L", "mqtt://"+at+"/t", "-m", "x", "-q", "1", "-d")
	if code != 0 || stdout != "" {
		t.Errorf("exit code %d: %s", code, stdout)
	}
	for _, want := range []string{
		"tcp " + at + " took", "-> CONNECT", "<- CONNACK", "connected to tcp://" + at, "-> PUBLISH", "<- PUBACK", "-> DISCONNECT",
	} {
		if !strings.Contains(stderr, want) {
			t.Errorf("it does not tell of %q:\n%s", want, stderr)
		}
	}
}

// TestTextOfAServer checks that a reason string can neither control a terminal nor start a line.
func TestTextOfAServer(t *testing.T) {
	const reason = "\x1b[2J\u009b\nforged"
	at := fakeBroker(t, func(_ packet.Packet, c net.Conn) {
		_, _ = c.Write(append([]byte{0xE0, byte(5 + len(reason)), 0x98, byte(3 + len(reason)), 0x1F, 0, byte(len(reason))}, reason...))
	})
	for _, args := range [][]string{{"pub", "-m", "x", "-q", "1"}, {"pub", "-m", "x", "-q", "1", "-d"}, {"sub", "--no-reconnect"}} {
		_, stdout, stderr := ran(t.Context(), nil, append(args, "-L", "mqtt://"+at+"/t")...)
		all := stdout + stderr
		if !strings.Contains(all, "forged") || strings.ContainsAny(all, "\x1b\u009b") || strings.Contains(all, "\nforged") {
			t.Errorf("%v: got %q, want the server's text with its control characters escaped", args, all)
		}
	}
	var got strings.Builder
	report(&got, nil, withHint(errors.New("a\x1b[2J"), "b\x1b[2J"))
	if err := WriteJSON(&got, "c\u009b"); err != nil || strings.ContainsAny(got.String(), "\x1b\u009b") {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestPubOfLinesSuggestsReconnect(t *testing.T) {
	at := fakeBroker(t, func(_ packet.Packet, c net.Conn) { _ = c.Close() })
	for flag, want := range map[string]bool{"-l": true, "-s": false} {
		code, _, stderr := ran(t.Context(), strings.NewReader("x\n"), "pub", "-L", "mqtt://"+at+"/t", "-q", "1", flag)
		if code != exitLost || strings.Contains(stderr, "--reconnect") != want {
			t.Errorf("%s: got exit code %d and %q, want --reconnect in the hint: %v", flag, code, stderr, want)
		}
	}
}
