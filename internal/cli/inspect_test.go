package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// TestInspectPipe: packets are printed while another program still writes the capture.
func TestInspectPipe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.pcapng")
	var out bytes.Buffer
	if code := Run(t.Context(), Process{
		Args: []string{"inspect", "--hex", "c000 d000", "--write", file}, Stdout: &out, Stderr: &out,
	}); code != 0 {
		t.Fatalf("exit code %d: %s", code, out.String())
	}
	written, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	in, capture := io.Pipe()
	lines, printed := io.Pipe()
	done := make(chan int, 1)
	go func() {
		done <- Run(context.Background(), Process{Args: []string{"inspect"}, Stdin: in, Stdout: printed, Stderr: io.Discard})
		_ = printed.Close()
	}()
	if _, err := capture.Write(written); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(lines)
	for _, want := range []string{"CONNECT", "CONNACK", "PINGREQ", "PINGRESP"} {
		if line, err := r.ReadString('\n'); err != nil || !strings.Contains(line, want) {
			t.Errorf("%q, %v, want %s", line, err, want)
		}
	}
	_ = capture.Close()
	_, _ = io.Copy(io.Discard, r)
	if code := <-done; code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// TestInspectProblems: each form of the output tells of connections that fail and of bytes that are not decoded.
func TestInspectProblems(t *testing.T) {
	const client, server = recorder.Client, recorder.Server
	var v, elsewhere recorder.Invented
	for range 3 {
		v.Join("192.0.2.7", 1883).SYN(client).Reset(server)
	}
	v.Join("192.0.2.8", 8883).Send(client, []byte("\x17\x03\x03\x00\x03abc"))
	elsewhere.Open("192.0.2.8", 8884).Send(client, []byte("\x17\x03\x03\x00\x03abc"))
	f := func(v recorder.Invented, args string, wantOut, wantErr []string) {
		t.Helper()
		code, stdout, stderr := ran(t.Context(), bytes.NewReader(recorder.Pcap(v.Frames)), strings.Fields("inspect "+args)...)
		for _, x := range []struct {
			got  string
			want []string
		}{{stdout, wantOut}, {stderr, wantErr}} {
			lacks := slices.ContainsFunc(x.want, func(s string) bool { return !strings.Contains(x.got, s) })
			if code != 0 || lacks || (x.want == nil && x.got != "") || strings.Contains(x.got, "--port adds") {
				t.Errorf("inspect %s: exit code %d, want %q in\n%s", args, code, x.want, x.got)
			}
		}
	}
	const refused, encrypted = "the server refused the connection", "not decoded: 8 bytes (encrypted)"
	f(v, "", []string{"192.0.2.7:50001   " + refused, "conversation 4", encrypted}, nil)
	f(v, "--summary", []string{"reconnects repeatedly: 192.0.2.7, 3 times", "3 connections: " + refused, encrypted}, nil)
	f(v, "--stats", []string{"0 packets, 0 bytes, 4 conversations", "3 connections: " + refused, "lacks the TLS handshake", encrypted}, nil)
	f(v, "--json", []string{`"problems":[{"kind":"refused"`, `"undecoded_bytes":{"encrypted":8}`, `{"kind":"reconnects"`}, nil)
	f(v, "--json --stats", []string{`"connections":3`, `"undecoded_bytes":{"encrypted":8}`}, nil)
	f(v, "--filter qos>0", nil, []string{refused, "lacks the TLS handshake", encrypted})
	f(v, "--follow kitchen", nil, []string{refused, "lacks the TLS handshake"})
	f(v, "--follow 192.0.2.7", []string{"3 connections: " + refused}, []string{"lacks the TLS handshake"})
	f(elsewhere, "", nil,
		[]string{"192.0.2.1:8884 may be MQTT, but: encrypted", "1 connection to the port 8884 was not examined; add --port"})
	f(v, "--follow garage", nil, []string{`no client in the capture has the ID or address "garage"`})

	busy := v
	for _, port := range []uint16{22, 22, 80, 443, 443, 5432, 1884, 8084, 8884} {
		busy.Join("192.0.2.9", port).SYN(client).Reset(server)
	}
	for _, mode := range []string{"", "--summary", "--stats", "--json"} {
		f(busy, mode, []string{refused}, []string{"9 connections to the ports 22, 443, 1884, 8084, 8884 and 2 more were not"})
	}

	var guessed recorder.Invented
	guessed.Join("192.0.2.7", 1883).Send(client, packet.AppendAck(nil, packet.PUBACK, packet.V311, 1, 0))
	f(guessed, "--filter id==1", []string{"(3.1.1 is a guess)"}, nil)
	f(guessed, "--json --filter id==1", []string{`"version_guessed":true`}, nil)
}

// TestInspectFullDisk checks that the command fails if the end of the file of --write cannot be written.
func TestInspectFullDisk(t *testing.T) {
	if !exists("/dev/full") {
		need.Lack(t, "no /dev/full")
	}
	code, _, stderr := ran(t.Context(), nil, "inspect", "--hex", "c000", "--write", "/dev/full")
	if code != exitFailure || strings.Count(stderr, "no space left") != 1 {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// TestInspectTcpdumpText: the output of tcpdump -x, -X and -XX is a capture, with its connections and times.
func TestInspectTcpdumpText(t *testing.T) {
	var v recorder.Invented
	v.Open("192.0.2.7", 1883).Send(recorder.Client, connectFrame.Data[40:]).Send(recorder.Server, []byte("\x20\x02\x00\x05"))
	for _, form := range []struct{ link, letters string }{{}, {"", "  E..<"}, {"twelve bytes\x08\x00", "  E..<"}} {
		text := "listening on eth0\n23:59:59.000000 ARP, Request who-has 192.0.2.1, length 28\n\t0x0000:  0001 0800 0604 0001\n"
		for i, f := range v.Frames {
			at := time.Time{}.Add(time.Duration(i-4) * time.Millisecond)
			text += at.Format("15:04:05.000000") + " IP 192.0.2.7.50001 > 192.0.2.1.1883: Flags [.], length 0"
			for j, b := range append([]byte(form.link), f.Data...) {
				if j%16 == 0 {
					text += fmt.Sprintf("%s\n\t0x%04x: ", form.letters, j)
				}
				text += fmt.Sprintf("%s%02x", " "[j%2:], b)
			}
			text += "\n"
		}
		_, stdout, stderr := ran(t.Context(), strings.NewReader(text+"7 packets captured\n"), "inspect")
		for _, want := range []string{"23:59:59.999000", "dev, 192.0.2.7:50001 -> 192.0.2.1:1883", "CONNACK after 2.00 ms"} {
			if !strings.Contains(stdout, want) || stderr != "" {
				t.Errorf("%q: want %q in\n%s%s", form, want, stdout, stderr)
			}
		}
	}
}

// TestInspectWrongLength: no output has a part of a password that the length of its CONNECT leaves out.
func TestInspectWrongLength(t *testing.T) {
	for _, x := range []struct{ length, flags string }{{"\x14", "\xC2"}, {"\x18", "\xC2"}, {"\x14", "\x82"}} {
		sent := []byte("\x10" + x.length + "\x00\x04MQTT\x04" + x.flags + "\x00\x3C\x00\x03dev\x00\x03ada\x00\x0BZZZZZZZZZZZ")
		var v recorder.Invented
		v.Open("192.0.2.7", 1883).Send(recorder.Client, sent).Reset(recorder.Server)
		for _, input := range [][]byte{recorder.Pcap(v.Frames), fmt.Appendf(nil, "%x", sent)} {
			file := filepath.Join(t.TempDir(), "a.pcapng")
			_, text, _ := ran(t.Context(), bytes.NewReader(input), "inspect", "-v", "--write", file)
			_, shown, _ := ran(t.Context(), bytes.NewReader(input), "inspect", "-v", "--show-secrets")
			written, err := os.ReadFile(file)
			if err != nil || strings.Contains(text, "5a 5a") || bytes.Contains(written, []byte("ZZZ")) ||
				!strings.Contains(shown, "5a 5a") {
				t.Errorf("%v; the file is %q, and the text\n%s\nand with secrets\n%s", err, written, text, shown)
			}
		}
	}
}
