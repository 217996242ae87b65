package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// unknownCARecord is the alert of OpenSSL, which is not encrypted in either version of TLS.
const unknownCARecord = "\x15\x03\x03\x00\x02\x02\x30"

// refuser is a listener whose refusals a test expects.
type refuser struct {
	ln      *Listener
	refused chan error
}

func newRefuser(t *testing.T, o Options, scheme string, config *tls.Config) *refuser {
	t.Helper()
	refused := make(chan error, 10)
	s, _ := serve(t, &echo{refused: func(why error) { refused <- why }}, "tcp", o)
	ln, err := s.Listen(scheme+"://127.0.0.1:0", ListenOptions{TLS: config})
	if err != nil {
		t.Fatal(err)
	}
	return &refuser{ln, refused}
}

func (r *refuser) dial(t *testing.T) *net.TCPConn {
	t.Helper()
	nc, err := net.Dial("tcp", r.ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return nc.(*net.TCPConn)
}

func (r *refuser) expect(t *testing.T, want cause.Kind) {
	t.Helper()
	err := wait.Receive(t, "refusal", r.refused)
	if got := cause.KindOf(err); got != want || errors.Is(err, io.EOF) {
		t.Fatalf("got %q (%v), want %q and no io.EOF", got, err, want)
	}
}

// eachVersion runs f as a subtest on every driver, with clients of TLS 1.2 and 1.3.
func eachVersion(t *testing.T, name string, f func(t *testing.T, o Options, client *tls.Config)) {
	for _, driver := range drivers() {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			client := clientConfig().Clone()
			client.MaxVersion = version
			t.Run(name+" "+driver+" "+tls.VersionName(version), func(t *testing.T) { f(t, Options{Driver: driver}, client) })
		}
	}
}

func TestAClientThatLeavesIsExplained(t *testing.T) {
	for _, x := range []struct {
		name     string
		complete bool   // the client finishes the handshake; otherwise it leaves when it sees the certificate
		last     string // what it sends before it leaves
		want     cause.Kind
	}{
		{"alert", false, unknownCARecord, cause.UnknownAuthority},
		{"alert of an old version", false, "\x15\x03\x01\x00\x02\x02\x46", cause.NoCommonVersion},
		{"close_notify", false, "\x15\x03\x03\x00\x02\x01\x00", cause.LeftInHandshake},
		{"half a record", false, "\x16\x03", cause.LeftInHandshake},
		{"no alert", false, "", cause.LeftInHandshake},
		{"complete", true, "", cause.LeftAfterHandshake},
	} {
		eachVersion(t, x.name, func(t *testing.T, o Options, client *tls.Config) {
			r := newRefuser(t, o, "tls", serverTLS())
			for i := range 30 {
				nc := r.dial(t)
				leave := func() {
					send(t, nc, []byte(x.last))
					if i%3 == 0 || runtime.GOOS != "linux" { // other systems may discard the data before a reset
						_ = nc.CloseWrite()
						return
					}
					_ = nc.SetLinger(0)
					_ = nc.Close()
				}
				client.VerifyConnection = func(tls.ConnectionState) error {
					if !x.complete {
						leave()
					}
					return nil
				}
				if tls.Client(nc, client).Handshake() == nil {
					leave()
				}
				r.expect(t, x.want)
			}
		})
	}
}

func TestAFailedHandshakeHasAKind(t *testing.T) {
	withCertificate := func(server, client *tls.Config) {
		server.ClientAuth = tls.RequireAndVerifyClientCert
		server.ClientCAs = client.RootCAs
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return new(certificate()), nil }
	}
	for i, x := range []struct {
		want   cause.Kind
		change func(server, client *tls.Config)
	}{
		{cause.LeftAfterHandshake, withCertificate},
		{cause.CertificateRejected, func(_, client *tls.Config) { client.RootCAs = x509.NewCertPool() }},
		{cause.NoCommonVersion, func(_, client *tls.Config) {
			client.MinVersion = tls.VersionTLS10
			client.MaxVersion = tls.VersionTLS11
		}},
		{cause.NoCommonCipher, func(server, client *tls.Config) {
			server.CurvePreferences = []tls.CurveID{tls.CurveP256}
			client.CurvePreferences = []tls.CurveID{tls.CurveP384}
		}},
		{cause.NoClientCertificate, func(server, _ *tls.Config) { server.ClientAuth = tls.RequireAnyClientCert }},
		{cause.BadClientCertificate, func(server, client *tls.Config) {
			withCertificate(server, client)
			server.ClientCAs = x509.NewCertPool()
		}},
		{cause.BadClientCertificate, func(server, client *tls.Config) {
			withCertificate(server, client)
			server.VerifyConnection = func(tls.ConnectionState) error { return errors.New("revoked") }
		}},
		{cause.BadClientCertificate, func(server, client *tls.Config) {
			server.ClientAuth = tls.RequireAnyClientCert
			damaged := certificate()
			damaged.Certificate = [][]byte{[]byte("damaged")}
			client.Certificates = []tls.Certificate{damaged}
		}},
		{cause.TLSFailed, func(server, client *tls.Config) {
			server.NextProtos = []string{"mqtt"}
			client.NextProtos = []string{"other"}
		}},
	} {
		eachVersion(t, fmt.Sprint(i, " ", x.want), func(t *testing.T, o Options, client *tls.Config) {
			server := serverTLS()
			x.change(server, client)
			r := newRefuser(t, o, "tls", server)
			nc := tls.Client(r.dial(t), client)
			if nc.Handshake() == nil {
				_ = nc.CloseWrite() // sends close_notify
			}
			r.expect(t, x.want)
		})
	}
}

func TestOtherRefusalsHaveAKind(t *testing.T) {
	eachDriver(t, func(t *testing.T, driver string) {
		for _, x := range []struct {
			scheme      string
			plain, left cause.Kind
		}{
			{"ws", cause.BadWebSocket, cause.LeftBeforeConnect},
			{"wss", cause.NotTLS, cause.LeftAfterHandshake},
		} {
			r := newRefuser(t, Options{Driver: driver}, x.scheme, serverTLS())
			send(t, r.dial(t), []byte("\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"))
			r.expect(t, x.plain)
			send(t, r.dial(t), []byte("PROXY UNKNOWN\r\n"))
			r.expect(t, cause.StrayProxyHeader)
			_ = dial(t, r.ln).Close()
			r.expect(t, x.left)
			_ = r.dial(t).Close()
			if err := wait.Receive(t, "refusal", r.refused); err != io.EOF {
				t.Errorf("%s: got %v for a connection without a byte, want io.EOF", x.scheme, err)
			}
		}
	})
}

func TestATimeoutInLineIsNotBlamedOnTheClient(t *testing.T) {
	h := &handshake{ticket: &ticket{}}
	h.received.scan(clientHello(""))
	c := &Conn{x: &extra{tls: &tlsConn{hs: h}}}
	if got := cause.KindOf(c.explain(ErrTimeout)); got != cause.Crowded {
		t.Errorf("got %q, want %q", got, cause.Crowded)
	}
}

func TestAnAlertIsFoundInAnyPieces(t *testing.T) {
	const (
		other     = "\x15\x03\x03\x00\x02\x02\x28"
		encrypted = "\x15\x03\x03\x00\x03abc"
	)
	stream := append(clientHello(other), encrypted+unknownCARecord+other...)
	for size := 1; size <= len(stream); size++ {
		var r recordScanner
		for piece := range slices.Chunk(stream, size) {
			r.scan(piece)
		}
		if r.first != handshakeRecord || r.alert != alertUnknownCA {
			t.Errorf("pieces of %d bytes: got %+v, want a handshake with the alert unknown_ca", size, r)
		}
	}
}

func TestARefusalHasTheFlawOfTheCertificate(t *testing.T) {
	const flaw = "it has another name"
	server := serverTLS()
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		hello.Conn.(cause.FlawNoter).NoteFlaw(flaw)
		return serverTLS(), nil
	}
	eachVersion(t, "another name", func(t *testing.T, o Options, client *tls.Config) {
		r := newRefuser(t, o, "tls", server)
		client.ServerName = "other.example"
		if tls.Client(r.dial(t), client).Handshake() == nil {
			t.Fatal("the client has accepted the certificate")
		}
		if err := wait.Receive(t, "refusal", r.refused); cause.FlawOf(err) != flaw || cause.KindOf(err) != cause.CertificateRejected {
			t.Errorf("got %v, want a rejected certificate and %q", err, flaw)
		}
	})
}

// Mosquitto's clients send the alert internal_error if the certificate lacks the host name.
func TestInternalErrorMayRefuseTheCertificate(t *testing.T) {
	c := cause.Cause{Kind: kindOfAlert(80)}
	if !c.Kind.MayRefuseCertificate() || c.Words().Usually == "" {
		t.Errorf("got %q (%s), want a possible refusal of the certificate", c.Kind, c.Words())
	}
}
