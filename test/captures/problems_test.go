package captures

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/internal/wire/decrypt"
	"github.com/myelin-mqtt/myelin/internal/wire/inspect"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/recorder"
)

const (
	client, server = recorder.Client, recorder.Server
	device         = "192.0.2.7"

	connack  = "\x20\x02\x00\x00"
	upgrade  = "GET /mqtt HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
	upgraded = "HTTP/1.1 101 Switching Protocols\r\n\r\n"
)

func connect(id string) []byte {
	return (&packet.Connect{Version: packet.V311, ClientID: id, CleanStart: true, KeepAlive: 10}).Append(nil, 0)
}

func publish(topic string, payload []byte, qos packet.QoS) []byte {
	return packet.AppendMessage(nil, &packet.Message{Topic: topic, Payload: payload}, packet.V311, packet.PublishOpts{QoS: qos, ID: 7})
}

// connected returns a connection after its CONNACK.
func connected(v *recorder.Invented, address, id string) *recorder.Conn {
	return v.Open(address, 1883).Send(client, connect(id)).Send(server, []byte(connack))
}

// hello returns a record with a ClientHello (1) or ServerHello (2) of TLS 1.2.
func hello(kind byte, suite uint16) []byte {
	return slices.Concat([]byte{22, 3, 3, 0, 42, kind, 0, 0, 38, 3, 3}, make([]byte, 33), []byte{byte(suite >> 8), byte(suite), 0})
}

// sealed returns a record of a type that looks encrypted.
func sealed(kind byte, size int) []byte {
	return append([]byte{kind, 3, 3, byte(size >> 8), byte(size)}, bytes.Repeat([]byte{0xEE}, size)...)
}

// secured returns a connection after a handshake of TLS 1.2.
func secured(v *recorder.Invented, suite uint16) *recorder.Conn {
	finished := append([]byte{20, 3, 3, 0, 1, 1}, sealed(22, 40)...)
	return v.Open(device, 8883).Send(client, hello(1, 0)).Send(server, hello(2, suite)).Send(client, finished).Send(server, finished)
}

// explain returns the lines, summaries and reconnecting clients of a capture, and the kinds of its problems.
func explain(frames []recorder.Frame, keys *decrypt.Keys) (text, kinds string) {
	var (
		out       strings.Builder
		summaries inspect.Summaries
		again     inspect.Reconnects
		all       []string
	)
	printer := inspect.Printer{To: &out}
	d := wire.NewDecoder(wire.Options{
		Ports: wire.DefaultPorts(), Keys: keys,
		Packet: func(x *wire.Packet) {
			summaries.Packet(x)
			_ = printer.Packet(x)
		},
		Note: func(c *wire.Conversation, at time.Time, text string) { _ = printer.Note(c, at, text) },
		End: func(c *wire.Conversation) {
			s := summaries.End(c)
			again.End(s)
			out.WriteString(s.Text())
			for _, p := range c.Problems {
				all = append(all, p.Kind)
			}
		},
	})
	for _, f := range frames {
		d.Frame(capture.Record{Time: f.Time, Link: capture.Raw, Data: bytes.Clone(f.Data), Size: len(f.Data)})
	}
	d.Close()
	return out.String() + again.Text(), strings.Join(all, " ")
}

// TestProblems: each connection that fails or cannot be decoded gets its reason, and no other.
func TestProblems(t *testing.T) {
	type invented = recorder.Invented
	const gcm = tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
	f := func(kinds, want string, write func(v *invented)) {
		t.Helper()
		var v invented
		write(&v)
		if text, got := explain(v.Frames, nil); got != kinds || !strings.Contains(text, want) || (want == "" && text != "") {
			t.Errorf("got the problems %q, want %q and the text %q in\n%s", got, kinds, want, text)
		}
	}
	talk := func(port uint16, request, answer string) func(*invented) {
		return func(v *invented) {
			v.Open(device, port).Send(client, []byte(request)).Send(server, []byte(answer)).Close(server)
		}
	}
	f("refused", "never established", func(v *invented) { v.Join(device, 1883).SYN(client).Reset(server) })
	f("unanswered", "sent its SYN 3 times", func(v *invented) { v.Join(device, 8883).SYN(client).SYN(client).SYN(client) })
	f("refused", "(ICMP: administratively prohibited)", func(v *invented) { v.Join(device, 1883).SYN(client).Unreachable(13) })
	f("unreachable", "the server cannot be reached", func(v *invented) { v.Join(device, 1883).SYN(client).Unreachable(1) })
	f("half-open", "did not complete", func(v *invented) { v.Join(device, 1883).SYN(client).SYN(server).Reset(client) })
	f("empty", "the client closed the connection without a byte", func(v *invented) { v.Open(device, 1883).Close(client) })
	f("empty", "the server reset the connection without a byte", func(v *invented) { v.Open(device, 1883).Reset(server) })
	f("", "", func(v *invented) { v.Join(device, 22).SYN(client).SYN(client).Reset(server) })
	f("", "", talk(80, "GET / HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n"))
	f("", "", talk(443, string(hello(1, 0)), "\x15\x03\x03\x00\x02\x02\x28"))

	dev := string(connect("dev"))
	tlsHello := string(hello(1, 0))
	f("no-connack", "the CONNECT got no answer, and the server closed", talk(1883, dev, ""))
	f("no-connack", "a guess: port 8883 expects TLS", talk(8883, dev, ""))
	f("connack", "refused the CONNECT: Not authorized", talk(1883, dev, "\x20\x02\x00\x05"))
	f("plain-to-tls", "not decoded: 7 bytes (not MQTT)", talk(8883, dev, "\x15\x03\x01\x00\x02\x02\x46"))
	f("mqtt-to-http", "use ws://", talk(8083, dev, "HTTP/1.1 400 Bad Request\r\n\r\n"))
	f("tls-to-plain", "disable TLS", talk(1883, tlsHello, "\x20\x02\x00\x01"))
	f("tls-handshake", "a guess: the port has no TLS", talk(1883, tlsHello, ""))
	f("tls-handshake", "a guess: the port has no TLS", func(v *invented) { // OpenSSL answers the FIN with an alert
		v.Open(device, 1883).Send(client, hello(1, 0)).FIN(server).Send(client, []byte("\x15\x03\x03\x00\x02\x02\x32")).FIN(client)
	})
	f("tls-handshake", "a guess: the client rejects the certificate", func(v *invented) {
		v.Open(device, 8883).Send(client, hello(1, 0)).Send(server, hello(2, gcm)).Close(client)
	})
	f("tls-handshake", "hint: a guess: a server rule denies", talk(8883, tlsHello, ""))
	f("tls-handshake", "hint: a guess: the server is stopped", func(v *invented) {
		v.Open(device, 8883).Send(client, hello(1, 0)).Close(client)
	})
	f("no-connack", "denies the client's address, or a connection limit", talk(1883, dev, ""))
	for code, want := range map[byte]string{45: "renew it, or check the clock of the client", 48: "CA certificate", 80: "the host name"} {
		f("tls-alert", want, func(v *invented) {
			v.Open(device, 8883).Send(client, hello(1, 0)).Send(server, hello(2, gcm)).Send(client, []byte{21, 3, 3, 0, 2, 2, code})
		})
	}
	f("http", "use wss://", talk(8883, upgrade, ""))
	f("http", "a guess: if the port serves plain MQTT", talk(1883, upgrade, ""))
	f("text", "15 bytes (not MQTT)", talk(1883, "AT+CIPSEND=12\r\n", ""))
	f("connack", "CONNACK Bad user name or password (return code 4)", talk(1883, dev, "\x20\x02\x00\x04"))
	f("connack", "CONNECT: Bad user name or password (return code 4)", talk(1883, dev, "\x20\x02\x00\x04"))
	f("second-connect", "[MQTT-3.1.0-2]", func(v *invented) {
		connected(v, device, "dev").Send(client, connect("dev")).Close(server)
	})
	for _, want := range []string{"announced a CONNECT of 17 bytes, but sent only 14", "1883, MQTT 3.1.1\n"} {
		f("unfinished", want, func(v *invented) { v.Open(device, 1883).Send(client, connect("dev")[:14]).Close(client) })
	}
	f("", `"later"`, func(v *invented) { // the server accepts a malformed CONNECT
		v.Open(device, 1883).Send(client, []byte(dev[:9]+"\x03"+dev[10:])).Send(server, []byte(connack)).
			Send(client, publish("later", nil, 0))
	})
	for _, want := range []string{`DISCONNECT: Packet too large (0x95), "too long"`, "a packet of 127 bytes, and the CONNACK allows 100"} {
		f("disconnect", want, func(v *invented) {
			v.Open(device, 1883).Send(client, (&packet.Connect{Version: packet.V5, ClientID: "dev"}).Append(nil, 0)).
				Send(server, (&packet.Connack{MaxPacket: new(uint32(100))}).Append(nil, packet.V5)).
				Send(client, publish("a", make([]byte, 122), 0)).
				Send(server, (&packet.Disconnect{Code: packet.PacketTooLarge, ReasonString: "too long"}).Append(nil,
					packet.V5)).Close(server)
		})
	}
	f("", `disconnects after a PUBLISH of 908 bytes to "big", which its buffer`, func(v *invented) {
		for range 3 {
			connected(v, device, "dev").Send(server, publish("big", make([]byte, 900), 0)).Reset(client)
		}
	})
	for _, want := range []string{"one client or several, as TLS hides their client IDs: 192.0.2.7, 3 times", "ctl client trouble"} {
		f("encrypted encrypted encrypted", want, func(v *invented) {
			for range 3 {
				secured(v, gcm).Close(client)
			}
		})
	}
	f("tls-alert", "the server sent the TLS alert protocol_version (70)", talk(8883, tlsHello, "\x15\x03\x03\x00\x02\x02\x46"))
	f("http", "without a WebSocket upgrade", talk(1883, "POST / HTTP/1.1\r\n\r\n", ""))
	f("http", "HTTP request got no answer", talk(1883, upgrade, ""))
	f("websocket", `"404 Not Found"`, talk(8083, upgrade, "HTTP/1.1 404 Not Found\r\n\r\n"))
	f("compressed", "bytes (compressed)", talk(8083, upgrade, "HTTP/1.1 101 OK\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n"))
	f("websocket", "the server sent an invalid frame", talk(8083, upgrade, upgraded+"\x81\x01x"))
	f("", "1 packet, 2 bytes; server: 2 packets", func(v *invented) { // after a search, a wrong frame may be the search's fault
		pong := []byte("\x82\x02\xD0\x00")
		v.Join(device, 1883).Send(client, []byte("\x82\x82\x00\x00\x00\x00\xC0\x00")).
			Send(server, pong).Send(server, []byte("xyz")).Send(server, pong)
	})
	f("compressed", "5 bytes (compressed)", func(v *invented) { v.Join(device, 1883).Send(server, []byte("\xC2\x03abc")) })

	f("cipher-suite", "TLS_PSK_WITH_AES_128_CCM_8 cannot be decrypted", func(v *invented) { secured(v, 0xC0A8).Close(client) })
	f("tls-alert encrypted", "the server sent an encrypted TLS alert before any data", func(v *invented) {
		secured(v, gcm).Send(client, sealed(23, 50)).Send(server, sealed(21, 26)).Close(server)
	})
	f("encrypted tls-alert", "a guess: it is close_notify", func(v *invented) {
		secured(v, gcm).Send(client, sealed(23, 50)).Send(client, sealed(21, 26)).Close(client)
	})
	f("encrypted", "not decoded: 9,910 bytes (encrypted)", func(v *invented) { // it begins inside a record
		v.Join(device, 8883).Send(server, bytes.Repeat(sealed(23, 5000), 2)[100:])
	})

	f("keep-alive", "exceeded its keep-alive interval", func(v *invented) {
		c := connected(v, device, "dev")
		v.Wait(15 * time.Second)
		c.Close(server)
	})
	f("no-pingresp", "a PINGREQ got no answer", func(v *invented) {
		c := connected(v, device, "dev").Send(client, []byte{0xC0, 0})
		v.Wait(5 * time.Second)
		c.Close(client)
	})
	f("closed", "right after a PUBLISH", func(v *invented) { connected(v, device, "dev").Send(client, publish("a", nil, 0)).Close(server) })
	f("closed", "crashed", func(v *invented) { connected(v, device, "dev").Send(client, publish("a", nil, 0)).Reset(server) })
	f("malformed", "after a malformed packet", func(v *invented) {
		connected(v, device, "dev").Send(client, []byte{0x36, 0}).Close(server)
	})
	f("", "the capture lacks 4 bytes from the server", func(v *invented) { // the CONNACK was sent
		v.Open(device, 1883).Send(client, connect("dev")).Lose(server, 4).Reset(client)
	})
	f("", `PUBLISH "home/ki"... of 16 bytes, of which the capture has 11`, func(v *invented) {
		connected(v, device, "dev").Send(client, publish("home/kitchen", nil, 0)[:11])
	})
	f("", `"a" 1 B (3.1.1 is a guess)`, func(v *invented) { v.Join(device, 1883).Send(client, publish("a", []byte("x"), 0)) })

	moves := func(addresses ...string) func(*invented) {
		return func(v *invented) {
			old := connected(v, device, "dev")
			for _, address := range addresses {
				next := connected(v, address, "dev")
				old.Close(server)
				old = next
			}
		}
	}
	for _, want := range []string{"reconnects repeatedly: dev from 192.0.2.7 and 192.0.2.8, 4 times", "keep disconnecting each other"} {
		f("taken-over taken-over taken-over", want, moves("192.0.2.8", device, "192.0.2.8"))
	}
	f("taken-over taken-over", "2 connections: a connection from another address took over the client ID\n        hint: one device",
		moves("192.0.2.8", "192.0.2.9"))
	f("connack", "Not authorized", func(v *invented) { // a refused client takes nothing over
		old := connected(v, device, "dev")
		talk(1883, dev, "\x20\x02\x00\x05")(v)
		old.Close(server)
	})
	f("connack connack connack", "reconnects repeatedly: 192.0.2.7, 3 times", func(v *invented) {
		for _, id := range []string{"a", "b", "c"} {
			talk(1883, string(connect(id)), "\x20\x02\x00\x04")(v)
		}
	})
}

// TestOneDirection: a capture of one direction has its packets, says so, and blames neither side.
func TestOneDirection(t *testing.T) {
	var v recorder.Invented
	c := connected(&v, device, "dev").Send(client, publish("up", nil, 1)).Send(server, publish("down", nil, 1))
	v.Wait(time.Minute)
	c.Close(server)
	for fromClient, topic := range map[bool]string{true: `"up"`, false: `"down"`} {
		frames := slices.DeleteFunc(slices.Clone(v.Frames), func(f recorder.Frame) bool { return f.FromClient != fromClient })
		text, kinds := explain(frames, nil)
		if kinds != "one-direction" || !strings.Contains(text, topic) || !strings.Contains(text, "only the "+wire.Side(fromClient)+"'s") {
			t.Errorf("the problems are %q in\n%s", kinds, text)
		}
		for _, blame := range []string{"without an answer", "keep alive is", "closed by", "lacks"} {
			if strings.Contains(text, blame) {
				t.Errorf("%q is in\n%s", blame, text)
			}
		}
	}
}

// TestAlerts: the alerts of real handshakes, with keys, without, and with those of another connection.
func TestAlerts(t *testing.T) {
	authority := pki.New(t.TempDir(), "authority")
	identity := []tls.Certificate{authority.Server("localhost").TLS}
	var foreign decrypt.Keys
	foreign.Add([]byte("CLIENT_RANDOM " + strings.Repeat("00", 32) + " 00"))
	for _, x := range []struct {
		version           uint16
		name              string // that the client expects
		auth              tls.ClientAuthType
		withKeys, without string
	}{
		{tls.VersionTLS12, "other", tls.NoClientCert, "the client sent the TLS alert bad_certificate (42)", `"localhost", not for "other"`},
		{tls.VersionTLS13, "other", tls.NoClientCert, "the client sent the TLS alert bad_certificate (42)", "a guess: the client rejects"},
		{tls.VersionTLS12, "localhost", tls.RequireAnyClientCert, "requires a client certificate", "the server sent the TLS alert"},
		{tls.VersionTLS13, "localhost", tls.RequireAnyClientCert, "certificate_required (116)", "a guess: the server rejects"},
	} {
		l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: identity, ClientAuth: x.auth})
		if err != nil {
			t.Fatal(err)
		}
		r := recorder.Start(t, l.Addr().String())
		go func() {
			if conn, err := l.Accept(); err == nil {
				_, _ = conn.Read(make([]byte, 1))
				_, _ = io.Copy(io.Discard, conn.(*tls.Conn).NetConn()) // so that no reset overtakes the alert
				_ = conn.Close()
			}
		}()
		raw, err := net.Dial("tcp", r.Addr)
		if err != nil {
			t.Fatal(err)
		}
		var keylog bytes.Buffer
		conn := tls.Client(raw, &tls.Config{RootCAs: pki.Pool(authority), ServerName: x.name, MaxVersion: x.version, KeyLogWriter: &keylog})
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Fatal("the handshake succeeds")
		}
		_ = raw.Close()
		r.Await(t, 1)
		_ = l.Close()
		var keys decrypt.Keys
		keys.Add(keylog.Bytes())
		for keys, want := range map[*decrypt.Keys]string{&keys: x.withKeys, nil: x.without, &foreign: x.without} {
			text, kinds := explain(r.Frames(recorder.Options{Port: 8883}), keys)
			if !strings.Contains(text, want) || !strings.HasPrefix(kinds, "tls-alert") ||
				(keys == &foreign && x.version == tls.VersionTLS13 && !strings.Contains(text, "the key log has no keys for it")) {
				t.Errorf("%s: the problems are %q, want %q in\n%s", tls.VersionName(x.version), kinds, want, text)
			}
		}
	}
}

// TestCertificateTimes: a rejected certificate is compared with the time of the capture.
func TestCertificateTimes(t *testing.T) {
	authority := pki.New(t.TempDir(), "authority")
	sized := func(b []byte) []byte { return append([]byte{0, byte(len(b) >> 8), byte(len(b))}, b...) }
	for year, want := range map[int]string{2020: "expired on 2021-01-01: renew it", 2023: "CA certificate", 2024: "not valid before 2024"} {
		leaf := authority.Leaf("broker", func(c *x509.Certificate) { // the capture is of 2023
			c.NotBefore = time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
			c.NotAfter = time.Date(year+1, 1, 1, 0, 0, 0, 0, time.UTC)
		})
		var v recorder.Invented
		c := v.Open(device, 8883).Send(client, hello(1, 0)).Send(server, hello(2, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256))
		for part := range slices.Chunk(append([]byte{11}, sized(sized(sized(leaf.X509.Raw)))...), 100) {
			c.Send(server, append([]byte{22, 3, 3, 0, byte(len(part))}, part...))
		}
		c.Close(client)
		if text, _ := explain(v.Frames, nil); !strings.Contains(text, want) {
			t.Errorf("want %q in\n%s", want, text)
		}
	}
}
