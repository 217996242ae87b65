package interop

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// TestTshark: `myelin inspect` and tshark find the same packets, types, topics, lengths and reason codes in captures of
// all versions, over TCP, WebSocket and TLS, whole and cut into small segments. tshark also understands what inspect
// writes.
func TestTshark(t *testing.T) {
	t.Parallel()
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has a certificate of its own")
	}
	authority := pki.New(t.TempDir(), "authority")
	certificate := authority.Server("localhost", "127.0.0.1")
	// Debian's tshark needs to be told that the WebSocket protocol called mqtt is MQTT.
	lua := filepath.Join(t.TempDir(), "mqtt.lua")
	script := `DissectorTable.get("ws.protocol"):add("mqtt", Dissector.get("mqtt"))`
	if err := os.WriteFile(lua, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	addrs := []string{}
	args := []string{"--durability", "memory", "--tls-cert", certificate.Cert, "--tls-key", certificate.Key}
	for _, scheme := range []string{"tcp", "ws", "tls"} {
		addr, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		addrs = append(addrs, addr)
		args = append(args, "--listen", scheme+"://"+addr)
	}
	server := &broker{name: "capture"}
	t.Cleanup(func() {
		if err := server.stop(); err != nil {
			t.Errorf("the broker ended with %v; its log:\n%s", err, server.log)
		}
	})
	if err := server.serve(addrs, args...); err != nil {
		t.Fatal(err)
	}
	for i, x := range []struct {
		scheme string
		port   uint16
		flags  []string // of tshark
	}{
		{"tcp", 1883, nil},
		{"ws", 8083, []string{"-d", "tcp.port==8083,http", "-X", "lua_script:" + lua}},
		{"tls", 8883, []string{"-d", "tcp.port==8883,tls", "-d", "tls.port==8883,mqtt"}},
	} {
		t.Run(x.scheme, func(t *testing.T) {
			dir := t.TempDir()
			keylog, err := os.Create(filepath.Join(dir, "keys"))
			if err != nil {
				t.Fatal(err)
			}
			defer keylog.Close() //nolint:errcheck // the test reads it
			r := recorder.Start(t, addrs[i])
			trust := &tls.Config{RootCAs: pki.Pool(authority), KeyLogWriter: keylog}
			for _, v := range []packet.Version{packet.V31, packet.V311, packet.V5} {
				if _, err := recorder.Exercise(connect(t, x.scheme+"://"+r.Addr, trust), v); err != nil {
					t.Fatal(err)
				}
			}
			r.Await(t, 3)
			for _, segment := range []int{1448, 60} {
				file := filepath.Join(dir, fmt.Sprintf("%d.pcap", segment))
				if err := os.WriteFile(file, recorder.Pcap(r.Frames(recorder.Options{Port: x.port, Segment: segment})), 0o600); err != nil {
					t.Fatal(err)
				}
				written := filepath.Join(dir, fmt.Sprintf("%d.pcapng", segment))
				got := runInspect(t, "--tls-keylog", keylog.Name(), "--write", written, file)
				if len(got) < 60 {
					t.Errorf("only %d packets", len(got))
				}
				samePackets(t, got, runTshark(t, file, append(x.flags, "-o", "tls.keylog_file:"+keylog.Name())...))
				samePackets(t, got, runTshark(t, written))
			}
		})
	}
}

func connect(t *testing.T, address string, c *tls.Config) net.Conn {
	t.Helper()
	target, err := dial.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := target.Dial(t.Context(), dial.Options{TLS: c})
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// wirePacket is what both programs say about a packet.
type wirePacket struct {
	Type   string
	Topic  string
	Length int
	Codes  []int
}

func samePackets(t *testing.T, got, want []wirePacket) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || fmt.Sprint(got[i]) != fmt.Sprint(want[i]) {
			t.Errorf("packet %d differs\ninspect %v\ntshark  %v", i, got[min(i, len(got)):], want[min(i, len(want)):])
			return
		}
	}
}

// runInspect runs `myelin inspect --json`.
func runInspect(t *testing.T, args ...string) (all []wirePacket) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program(), append([]string{"inspect", "--json"}, args...)...).Output()
	if err != nil {
		t.Fatalf("inspect: %v", err)
	}
	for line := range bytes.Lines(out) {
		var o struct {
			Kind, Type, Topic, Text string
			Length                  int
			Codes                   []int `json:"reason_codes"`
		}
		if err := json.Unmarshal(line, &o); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		switch o.Kind {
		case "packet":
			all = append(all, wirePacket{o.Type, o.Topic, o.Length, o.Codes})
		case "note":
			t.Errorf("got the note %q, want none", o.Text)
		}
	}
	return all
}

// pdmlField is a field in tshark's XML.
type pdmlField struct {
	Name   string      `xml:"name,attr"`
	Show   string      `xml:"show,attr"`
	Value  string      `xml:"value,attr"`
	Fields []pdmlField `xml:"field"`
}

// runTshark runs tshark.
func runTshark(t *testing.T, file string, args ...string) (all []wirePacket) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "tshark", append([]string{"-r", file, "-Y", "mqtt", "-T", "pdml"}, args...)...)
	out, err := c.Output()
	if err != nil {
		t.Fatalf("tshark: %v", err)
	}
	var document struct {
		Packets []struct {
			Protos []pdmlField `xml:"proto"`
		} `xml:"packet"`
	}
	if err := xml.Unmarshal(out, &document); err != nil {
		t.Fatal(err)
	}
	for _, p := range document.Packets {
		for _, proto := range p.Protos {
			if proto.Name == "mqtt" {
				all = append(all, proto.packet(t))
			}
		}
	}
	return all
}

func (f pdmlField) packet(t *testing.T) (p wirePacket) {
	t.Helper()
	number := func(f pdmlField) int {
		n, err := strconv.ParseInt(f.Show, 0, 64)
		if err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
		return int(n)
	}
	var visit func(pdmlField)
	visit = func(f pdmlField) {
		switch {
		case f.Name == "mqtt.msgtype":
			p.Type = packet.Type(number(f)).String()
		case f.Name == "mqtt.len":
			n := number(f)
			for p.Length = 2 + n; n >= 0x80; n >>= 7 {
				p.Length++
			}
		case f.Name == "mqtt.topic" && p.Type == "PUBLISH":
			p.Topic = f.Show // if the packet has only an alias, a second field has the topic
		case strings.HasSuffix(f.Name, ".reason_code"), f.Name == "mqtt.conack.val", f.Name == "mqtt.suback.qos":
			p.Codes = append(p.Codes, number(f))
		}
		for _, inner := range f.Fields {
			visit(inner)
		}
	}
	visit(f)
	if p.Codes == nil && slices.Contains([]string{"PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "DISCONNECT"}, p.Type) {
		p.Codes = []int{0} // a code that is left out means success
	}
	return p
}
