package wire_test

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/transport/ws"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/tcp"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// seedWriter encodes what a side writes, in the form that FuzzStreams reads: kind, length, data.
type seedWriter struct {
	mu   *sync.Mutex
	out  *[]byte
	kind byte
	net.Conn
}

func (w seedWriter) Write(b []byte) (int, error) {
	w.mu.Lock()
	*w.out = append(binary.BigEndian.AppendUint16(append(*w.out, w.kind), uint16(len(b))), b...)
	w.mu.Unlock()
	if w.Conn == nil {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

// conversation writes a short conversation, as plain MQTT or over WebSocket.
func conversation(client, server io.Writer, web bool) {
	send := func(fromClient bool, b []byte) {
		switch {
		case fromClient && web:
			b = ws.AppendMasked(nil, ws.Binary, b)
		case web:
			b = append(ws.AppendHeader(nil, len(b)), b...)
		}
		to := server
		if fromClient {
			to = client
		}
		_, _ = to.Write(b)
	}
	if web {
		_, _ = io.WriteString(client,
			"GET /mqtt HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n")
		_, _ = io.WriteString(server, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n")
	}
	connect := packet.Connect{
		Version: 5, ClientID: "c", Username: "ada", HasUsername: true, Password: []byte("secret"),
		HasPassword: true, RequestProblemInfo: true,
	}
	send(true, connect.Append(nil, 0))
	send(false, (&packet.Connack{AssignedClientID: "d"}).Append(nil, 5))
	m := packet.Message{Topic: "a", Payload: []byte("b"), ContentType: "c"}
	send(true, packet.AppendMessage(nil, &m, 5, packet.PublishOpts{QoS: 1, ID: 1, Alias: 1}))
	send(false, packet.AppendAck(nil, packet.PUBACK, 5, 1, 0x10))
	send(true, packet.AppendMessage(nil, &m, 5, packet.PublishOpts{Alias: 1, OmitTopic: true}))
	send(true, (&packet.Disconnect{}).Append(nil, 5))
}

// overTLS returns a conversation inside of TLS, and its key log.
func overTLS(f *testing.F, version uint16, web bool) (seed, keylog []byte) {
	authority := pki.New(f.TempDir(), "authority")
	var mu sync.Mutex
	var keys bytes.Buffer
	a, b := net.Pipe()
	client := tls.Client(seedWriter{&mu, &seed, 0, a}, &tls.Config{
		RootCAs: pki.Pool(authority), ServerName: "localhost", KeyLogWriter: &keys, MinVersion: version, MaxVersion: version,
	})
	server := tls.Server(seedWriter{&mu, &seed, 1, b}, &tls.Config{Certificates: []tls.Certificate{authority.Server("localhost").TLS}})
	var wg sync.WaitGroup
	ready := make(chan error, 1)
	wg.Go(func() {
		ready <- server.Handshake()
		_, _ = io.Copy(io.Discard, server)
	})
	if err := client.Handshake(); err != nil {
		f.Fatal(err)
	}
	if err := <-ready; err != nil {
		f.Fatal(err)
	}
	wg.Go(func() { _, _ = io.Copy(io.Discard, client) })
	conversation(client, server, web)
	_ = a.Close()
	_ = b.Close()
	wg.Wait()
	return seed, keys.Bytes()
}

// FuzzStreams feeds streams with any contents and gaps, begun before or during the capture. Nothing may panic, no
// password may be visible, and each byte of a stream without layers is shown or counted, once.
func FuzzStreams(f *testing.F) {
	var keys decrypt.Keys
	var seeds [][]byte
	for _, web := range []bool{false, true} {
		var plain []byte
		var mu sync.Mutex
		conversation(seedWriter{&mu, &plain, 0, nil}, seedWriter{&mu, &plain, 1, nil}, web)
		seeds = append(seeds, plain)
		for _, v := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			seed, keylog := overTLS(f, v, web)
			keys.Add(keylog)
			seeds = append(seeds, seed)
		}
	}
	seeds = append(seeds,
		[]byte("\x08\x00\x00\x00\x00\x0Axy\x30\x03\x00\x01a\x30\x09\x00\x0A\x00\x02\x00\x00\x06\x01a\xC0\x00\x36\x00"),
		[]byte("\x00\x00\x05\x16\x03\x01\x00\x00\x01\x00\x07\x15\x03\x03\x00\x02\x02\x28"))
	for _, s := range seeds {
		f.Add(s)
		f.Add(append([]byte{8, 0, 0}, s...))
		f.Add(append([]byte("\x00\x00\x08PROXY \r\n"), s...))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		captured := 0
		shown := 0
		var ended *wire.Conversation
		end := func(c *wire.Conversation) { ended = c }
		d := wire.NewDecoder(wire.Options{Ports: wire.DefaultPorts(), Keys: &keys, End: end, Packet: func(p *wire.Packet) {
			_ = p.Fields()
			_ = p.Keep()
			_, _ = p.TopicStart()
			shown += len(p.Bytes)
			if c, ok := p.Decoded.(*packet.Connect); ok && string(c.Password) == "secret" {
				t.Fatalf("%x has the password", p.Bytes)
			}
		}})
		c := &tcp.Conn{Ends: [2]netip.AddrPort{netip.MustParseAddrPort("192.0.2.7:4711"), netip.MustParseAddrPort("192.0.2.1:1883")}}
		c.Seen = [2]bool{true, true}
		c.Established = true
		layered := false
		at := time.Unix(1_700_000_000, 0)
		for len(b) >= 3 {
			kind := b[0]
			n := int(binary.BigEndian.Uint16(b[1:]))
			data := slices.Clone(b[3:min(3+n, len(b))])
			b = b[3+len(data):]
			switch kind & 15 {
			case 8:
				c.Midway = true
			case 9, 10:
				d.Gap(c, int(kind&1), at, n+1)
			default:
				captured += len(data)
				layered = layered || bytes.ContainsAny(data, "\x14\x15\x16\x17\n") // TLS and HTTP may fail before they have a name
				d.Data(c, int(kind&1), at, data)
			}
		}
		d.Closed(c, at, tcp.Finished)
		if ended == nil {
			t.Fatal("a connection to the port of MQTT has no summary")
		}
		for _, n := range ended.Undecoded {
			shown += int(n)
		}
		if shown > captured || (shown < captured && !layered && len(ended.Layers) == 0) {
			t.Fatalf("%d bytes were captured, %d shown or counted: %v", captured, shown, ended.Undecoded)
		}
	})
}
