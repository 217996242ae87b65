package captures

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

// record runs the exercise of each version through a recorder. open connects to an address.
func record(t *testing.T, server string, open func(address string) (net.Conn, error)) (r *recorder.Recorder, want []recorder.Seen) {
	t.Helper()
	r = recorder.Start(t, server)
	for i, v := range versions {
		conn, err := open(r.Addr)
		if err != nil {
			t.Fatal(err)
		}
		seen, err := recorder.Exercise(conn, v)
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, seen...)
		r.Await(t, i+1) // so that the connections also end in order
	}
	return r, want
}

func overTCP(address string) (net.Conn, error) { return net.Dial("tcp", address) }

// TestAllPackets: the Decoder finds what client and server have sent, however the network cuts it.
func TestAllPackets(t *testing.T) {
	r, want := record(t, inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"}), overTCP)
	types := map[string]bool{}
	for _, p := range want {
		types[strings.Fields(p.Text)[0]] = true
	}
	if len(types) != 15 {
		t.Errorf("the exercise has %d of 15 types of packets: %v", len(types), types)
	}
	for _, segment := range []int{0, 100, 7, 1} {
		got := decode(t, r.Frames(recorder.Options{Segment: segment}), wire.Options{})
		compare(t, got.packets, want)
		if len(got.notes)+len(got.faults) > 0 {
			t.Errorf("segments of %d bytes: notes %q, faults %q", segment, got.notes, got.faults)
		}
		for i, c := range got.ended {
			if c.Version != versions[i] || c.Guessed || c.ID != "exercise-"+versions[i].String() || c.Ended != wire.ByClose {
				t.Errorf("got conversation %+v, want version %v (not guessed) and ID exercise-%v, ended by a close",
					c, versions[i], versions[i])
			}
		}
	}
	t.Run("a file", func(t *testing.T) {
		file, err := capture.NewReader(bytes.NewReader(recorder.Pcap(r.Frames(recorder.Options{}))))
		if err != nil {
			t.Fatal(err)
		}
		var frames []recorder.Frame
		for {
			record, err := file.Next()
			if err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			frames = append(frames, recorder.Frame{Time: record.Time, Data: bytes.Clone(record.Data)})
		}
		compare(t, decode(t, frames, wire.Options{}).packets, want)
	})
	t.Run("another port", func(t *testing.T) {
		got := decode(t, r.Frames(recorder.Options{Port: 4711}), wire.Options{})
		compare(t, got.packets, want)
	})
}

// TestDisorder: segments that arrive late, twice or joined differently change nothing.
func TestDisorder(t *testing.T) {
	r, want := record(t, inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"}), overTCP)
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		frames := r.Frames(recorder.Options{Segment: 50})
		for range len(frames) / 10 { // sent again, with more data than before or less
			i := random.IntN(len(frames))
			if frames[i].Payload > 0 {
				again := frames[i]
				cut := random.IntN(again.Payload)
				again.Payload -= cut
				again.Data = append([]byte(nil), again.Data[:len(again.Data)-cut]...)
				again.Data[2], again.Data[3] = byte(len(again.Data)>>8), byte(len(again.Data))
				at := min(i+1+random.IntN(10), len(frames))
				frames = slices.Insert(frames, at, again)
			}
		}
		for i := 20; i+1 < len(frames); i++ { // after the handshake of the first connection
			if a, b := frames[i], frames[i+1]; (a.Payload > 0 && b.Payload > 0) ||
				(random.IntN(5) == 0 && a.Data[33]&3 == 0 && b.Data[33]&3 == 0) {
				frames[i] = b
				frames[i+1] = a
			}
		}
		got := decode(t, frames, wire.Options{})
		compare(t, got.packets, want)
		if t.Failed() {
			t.Fatalf("seed %d, notes %q", seed, got.notes)
		}
	}
}

// TestLostFrames: of a packet whose segment was not captured, the rest is known, and the packets after it are found.
func TestLostFrames(t *testing.T) {
	r, want := record(t, inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"}), overTCP)
	frames := r.Frames(recorder.Options{})
	big := slices.IndexFunc(frames, func(f recorder.Frame) bool { return f.FromClient && f.Payload == 1448 })
	frames = slices.Delete(frames, big+2, big+3) // the next part of the long message
	got := decode(t, frames, wire.Options{})
	if len(got.packets) != len(want) || len(got.faults) > 0 {
		t.Errorf("%d packets, want %d; faults %q", len(got.packets), len(want), got.faults)
	}
	if len(got.notes) != 1 || got.notes[0] != "the capture lacks 1448 bytes from the client" {
		t.Errorf("got notes %q, want only one, about 1448 missing bytes from the client", got.notes)
	}
}

// TestMidway: without the beginning of a connection, the version is guessed from the packets.
func TestMidway(t *testing.T) {
	server := inprocess.Serve(t, broker.Listener{URL: "tcp://127.0.0.1:0"})
	for _, v := range versions {
		r := recorder.Start(t, server)
		conn, err := overTCP(r.Addr)
		if err != nil {
			t.Fatal(err)
		}
		want, err := recorder.Exercise(conn, v)
		if err != nil {
			t.Fatal(err)
		}
		r.Await(t, 1)
		frames := r.Frames(recorder.Options{})
		frames = frames[slices.IndexFunc(frames, func(f recorder.Frame) bool { return f.Payload > 0 && f.Data[40] == 0x82 }):]
		got := decode(t, frames, wire.Options{})
		compare(t, got.packets, want[2:]) // without CONNECT and CONNACK
		guess := max(v, packet.V311)
		if c := got.ended[0]; c.Version != guess || !c.Guessed || c.Client.Port() == 1883 {
			t.Errorf("MQTT %v: guessed %v (%v), client %v", v, c.Version, c.Guessed, c.Client)
		}
		got = decode(t, frames, wire.Options{Version: packet.V311})
		if c := got.ended[0]; c.Version != packet.V311 || c.Guessed {
			t.Errorf("version %v (a guess: %v), want the given one", c.Version, c.Guessed)
		}
	}
}

// TestWebSocket: frames are removed, also where a capture begins later.
func TestWebSocket(t *testing.T) {
	server := inprocess.Serve(t, broker.Listener{URL: "ws://127.0.0.1:0/mqtt"})
	r, want := record(t, server, func(address string) (net.Conn, error) { return dialed(t, "ws://"+address+"/mqtt", nil) })
	for _, segment := range []int{0, 9} {
		got := decode(t, r.Frames(recorder.Options{Port: 8083, Segment: segment}), wire.Options{})
		compare(t, got.packets, want)
		if c := got.ended[0]; !slices.Equal(c.Layers, []string{"WebSocket"}) || c.Upgraded.IsZero() {
			t.Errorf("layers %v, upgraded %v", c.Layers, c.Upgraded)
		}
	}
	frames := r.Frames(recorder.Options{Port: 8083})
	request := func(f recorder.Frame) bool { return f.FromClient && f.Payload > 0 && f.Data[40] == 0x82 }
	frames = frames[slices.IndexFunc(frames, request)+1:]
	got := decode(t, frames[slices.IndexFunc(frames, request):], wire.Options{}) // after CONNECT and CONNACK
	if n := len(got.packets); n != len(want)-2 || got.ended[0].Client.Port() == 8083 {
		t.Errorf("%d of %d packets, client %v", n, len(want), got.ended[0].Client)
	}
}

func dialed(t testing.TB, address string, c *tls.Config) (net.Conn, error) {
	target, err := dial.Parse(address)
	if err != nil {
		return nil, err
	}
	return target.Dial(t.Context(), dial.Options{TLS: c})
}

// TestTLS: each supported cipher suite is decrypted with the key log of the client, also with WebSocket inside and a
// PROXY header outside.
func TestTLS(t *testing.T) {
	authority := pki.New(t.TempDir(), "authority")
	identity := &tls.Config{Certificates: []tls.Certificate{authority.Server("localhost", "127.0.0.1").TLS}}
	server := inprocess.Serve(t, broker.Listener{URL: "tls://127.0.0.1:0", TLS: identity})
	cases := map[string]*tls.Config{
		"TLS 1.3":                           {MinVersion: tls.VersionTLS13},
		"TLS 1.3 with a second ClientHello": {MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP521}},
	}
	for _, s := range tls.CipherSuites() {
		if strings.HasPrefix(s.Name, "TLS_ECDHE_ECDSA") && !strings.Contains(s.Name, "CBC") {
			cases["TLS 1.2 "+s.Name] = &tls.Config{MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{s.ID}}
		}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			var keylog bytes.Buffer
			c.KeyLogWriter, c.RootCAs = &keylog, pki.Pool(authority)
			r, want := record(t, server, func(address string) (net.Conn, error) { return dialed(t, "tls://"+address, c) })
			var keys decrypt.Keys
			keys.Add(keylog.Bytes())
			for _, segment := range []int{0, 11} {
				got := decode(t, r.Frames(recorder.Options{Port: 8883, Segment: segment}), wire.Options{Keys: &keys})
				compare(t, got.packets, want)
				if c := got.ended[0]; !slices.Equal(c.Layers, []string{name[:7]}) || c.Decrypted.IsZero() {
					t.Errorf("layers %v, decrypted %v, notes %q", c.Layers, c.Decrypted, got.notes)
				}
			}
			got := decode(t, r.Frames(recorder.Options{Port: 8883}), wire.Options{})
			if len(got.packets) > 0 || len(got.notes) < 3 ||
				got.notes[0] != "encrypted with "+name[:7]+", and there are no keys" {
				t.Errorf("without keys: %d packets, notes %q", len(got.packets), got.notes)
			}
		})
	}
}

// TestTLSLostFrames: after a gap, decryption goes on with a later record.
func TestTLSLostFrames(t *testing.T) {
	authority := pki.New(t.TempDir(), "authority")
	identity := &tls.Config{Certificates: []tls.Certificate{authority.Server("localhost", "127.0.0.1").TLS}}
	server := inprocess.Serve(t, broker.Listener{URL: "wss://127.0.0.1:0/mqtt", TLS: identity, Access: broker.Access{Proxies: loopback}})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		var keylog bytes.Buffer
		c := &tls.Config{
			KeyLogWriter: &keylog, RootCAs: pki.Pool(authority), MinVersion: version, MaxVersion: version, ServerName: "localhost",
		}
		r, want := record(t, server, func(address string) (net.Conn, error) { return proxied(t, "wss://"+address+"/mqtt", c) })
		var keys decrypt.Keys
		keys.Add(keylog.Bytes())
		frames := r.Frames(recorder.Options{Port: 9001})
		got := decode(t, frames, wire.Options{Keys: &keys})
		compare(t, got.packets, want)
		if c := got.ended[0]; !slices.Equal(c.Layers, []string{"PROXY", tls.VersionName(version), "WebSocket"}) ||
			c.Proxied.String() != "192.0.2.7:4711" || c.ServerName != "localhost" {
			t.Errorf("layers %v, client %v, server name %q", c.Layers, c.Proxied, c.ServerName)
		}
		big := slices.IndexFunc(frames, func(f recorder.Frame) bool { return f.FromClient && f.Payload == 1448 && f.Data[40] == 23 })
		got = decode(t, slices.Delete(frames, big, big+1), wire.Options{Keys: &keys})
		if n := len(got.packets); n < len(want)-2 || n >= len(want) || got.ended[0].Undecoded[wire.Encrypted] == 0 {
			t.Errorf("%v: %d of %d packets, notes %q", tls.VersionName(version), n, len(want), got.notes)
		}
	}
}

// proxied connects with a PROXY header in front.
func proxied(t testing.TB, address string, c *tls.Config) (net.Conn, error) {
	target, err := dial.Parse(address)
	if err != nil {
		return nil, err
	}
	return target.Dial(t.Context(), dial.Options{TLS: c, Dial: proxyDialer})
}
