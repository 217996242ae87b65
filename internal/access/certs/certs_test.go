package certs

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// log collects the log of a set.
type log struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// world is a folder with an authority, and the options of a set with one server certificate.
type world struct {
	t      *testing.T
	dir    string
	ca     *pki.Authority
	server *pki.Leaf
	o      Options
	log    *log
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir(), log: &log{}}
	w.ca = pki.New(w.dir, "root")
	w.server = w.ca.Server("localhost")
	w.o = Options{
		Certificates: []Pair{{Cert: w.server.Cert, Key: w.server.Key}}, Protocols: []string{"mqtt"}, Name: "test",
		Logger: slog.New(slog.NewTextHandler(w.log, nil)), Interval: 5 * time.Second,
	}
	return w
}

func (w *world) open() *Set {
	w.t.Helper()
	s, err := Open(w.o)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

func (w *world) write(name, text string) string {
	w.t.Helper()
	if err := os.WriteFile(w.path(name), []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	return w.path(name)
}

// client returns a client that trusts the authority and presents a certificate, unless that is nil.
func (w *world) client(show *pki.Leaf) *tls.Config {
	c := &tls.Config{RootCAs: pki.Pool(w.ca), ServerName: "localhost"}
	if show != nil {
		c.Certificates = []tls.Certificate{show.TLS}
	}
	return c
}

// runHandshake runs a handshake, and returns the results of both ends.
func runHandshake(t *testing.T, s *Set, client *tls.Config) (server, peer tls.ConnectionState, refused, failed error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	b, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	a, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	defer b.Close()
	_ = a.SetDeadline(time.Now().Add(wait.Patience))
	_ = b.SetDeadline(time.Now().Add(wait.Patience))
	done := make(chan struct{})
	go func() {
		defer close(done)
		sc := tls.Server(a, s.Config())
		if refused = sc.Handshake(); refused != nil {
			a.Close()
			return
		}
		server = sc.ConnectionState()
		_, _ = sc.Write([]byte("x")) // behind the tickets
		_, _ = io.Copy(io.Discard, sc)
	}()
	cc := tls.Client(b, client)
	if failed = cc.Handshake(); failed == nil {
		_, failed = cc.Read(make([]byte, 1))
	}
	peer = cc.ConnectionState()
	b.Close()
	<-done
	return server, peer, refused, failed
}

func TestServerName(t *testing.T) {
	w := newWorld(t)
	other := w.ca.Server("other.example", "*.wild.example")
	w.o.Certificates = append(w.o.Certificates, Pair{Cert: other.Cert, Key: other.Key})
	s := w.open()
	for name, want := range map[string]string{
		"": "localhost", "localhost": "localhost", "other.example": "other.example",
		"a.wild.example": "other.example", "unknown.example": "localhost",
	} {
		c := &tls.Config{ServerName: name, InsecureSkipVerify: true}
		_, peer, refused, failed := runHandshake(t, s, c)
		if refused != nil || failed != nil || peer.PeerCertificates[0].Subject.CommonName != want {
			t.Errorf("%q: got certificates %v and errors %v, %v; want the certificate of %s",
				name, peer.PeerCertificates, refused, failed, want)
		}
	}
}

// TestChain checks that clients get the intermediate certificates, even if the certificate's file lacks them.
func TestChain(t *testing.T) {
	w := newWorld(t)
	sub := w.ca.Sub("sub")
	leaf := sub.Server("localhost")
	text, err := os.ReadFile(leaf.Cert)
	if err != nil {
		t.Fatal(err)
	}
	const end = "-----END CERTIFICATE-----\n"
	first, _, _ := strings.Cut(string(text), end)
	w.o.Certificates = []Pair{{Cert: w.write("alone", first+end), Key: leaf.Key}}
	for _, chain := range []string{"", pki.Join(w.path("chain"), w.ca.File, sub.File)} {
		w.o.Chain = chain
		_, peer, _, failed := runHandshake(t, w.open(), w.client(nil))
		if (failed == nil) != (chain != "") {
			t.Errorf("chain %q: got error %v, want an error exactly if there is no chain", chain, failed)
		}
		if n := len(peer.PeerCertificates); chain != "" && n != 2 {
			t.Errorf("the client is shown %d certificates, not the server's and one authority's", n)
		}
	}
}

func TestProtocolsAndVersions(t *testing.T) {
	w := newWorld(t)
	s := w.open()
	for _, x := range []struct {
		offer []string
		got   string
		good  bool
	}{{nil, "", true}, {[]string{"mqtt"}, "mqtt", true}, {[]string{"x", "mqtt"}, "mqtt", true}, {[]string{"h2"}, "", false}} {
		c := w.client(nil)
		c.NextProtos = x.offer
		server, _, refused, failed := runHandshake(t, s, c)
		if (refused == nil && failed == nil) != x.good || server.NegotiatedProtocol != x.got {
			t.Errorf("offer %v: got protocol %q and errors %v, %v; want %q and success = %t",
				x.offer, server.NegotiatedProtocol, refused, failed, x.got, x.good)
		}
	}
	w.o.OtherProtocols = true
	s = w.open()
	for _, x := range []struct {
		offer []string
		got   string
	}{{nil, ""}, {[]string{"x", "mqtt"}, "mqtt"}, {[]string{"x-amzn-mqtt-ca"}, ""}} {
		c := w.client(nil)
		c.NextProtos = x.offer
		if server, _, refused, failed := runHandshake(t, s, c); refused != nil || failed != nil || server.NegotiatedProtocol != x.got {
			t.Errorf("other protocols, %v: %q, %v, %v", x.offer, server.NegotiatedProtocol, refused, failed)
		}
	}
	versions := func(low, high uint16, want ...bool) {
		t.Helper()
		w.o.MinVersion = low
		w.o.MaxVersion = high
		s := w.open()
		for i, v := range []uint16{tls.VersionTLS11, tls.VersionTLS12, tls.VersionTLS13} {
			c := w.client(nil)
			c.MinVersion = v
			c.MaxVersion = v
			if _, _, refused, failed := runHandshake(t, s, c); (refused == nil && failed == nil) != want[i] {
				t.Errorf("%s of %x to %x: %v, %v", tls.VersionName(v), low, high, refused, failed)
			}
		}
	}
	versions(0, 0, false, true, true)
	versions(tls.VersionTLS13, 0, false, false, true)
	versions(0, tls.VersionTLS12, false, true, false)
}

// TestRSAKeyExchange checks that RSA key exchange, which old modems need, works only if it is allowed.
func TestRSAKeyExchange(t *testing.T) {
	w := newWorld(t)
	w.o.RSAKeyExchange = true
	var faults fault.Faults
	if _, err := Open(w.o); !errors.As(err, &faults) || !strings.Contains(err.Error(), "needs a certificate with an RSA key") {
		t.Errorf("with an ECDSA key: %v", err)
	}
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	text := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "localhost"}, DNSNames: []string{"localhost"},
		NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, text, text, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	own := w.write("rsa.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))+
		string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})))
	w.o.Certificates = append(w.o.Certificates, Pair{Cert: own})
	for _, allowed := range []bool{false, true} {
		w.o.RSAKeyExchange = allowed
		s := w.open()
		for _, suite := range []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_GCM_SHA384} {
			old := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite}}
			if _, peer, refused, failed := runHandshake(t, s, old); (refused == nil && failed == nil) != allowed ||
				(allowed && peer.CipherSuite != suite) {
				t.Errorf("got suite %s and errors %v, %v; want success = %t for %s",
					tls.CipherSuiteName(peer.CipherSuite), refused, failed, allowed, tls.CipherSuiteName(suite))
			}
		}
		for _, suite := range []uint16{tls.TLS_RSA_WITH_RC4_128_SHA, tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA} {
			broken := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite}}
			if _, _, refused, _ := runHandshake(t, s, broken); refused == nil {
				t.Errorf("%s is taken", tls.CipherSuiteName(suite))
			}
		}
		modern := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}
		if _, peer, refused, _ := runHandshake(t, s, modern); refused != nil ||
			!strings.HasPrefix(tls.CipherSuiteName(peer.CipherSuite), "TLS_ECDHE_") {
			t.Errorf("allowed %t: others get %s, %v", allowed, tls.CipherSuiteName(peer.CipherSuite), refused)
		}
	}
}

func TestClients(t *testing.T) {
	w := newWorld(t)
	w.o.ClientCA = w.ca.File
	good := w.ca.Client("good")
	foreign := pki.New(w.dir, "foreign").Client("foreign client")
	serverOnly := w.ca.Server("only a server")
	for _, x := range []struct {
		clients                  Clients
		none, good, foreign, use bool
	}{{None, true, true, true, true}, {Optional, true, true, false, false}, {Required, false, true, false, false}} {
		w.o.Clients = x.clients
		s := w.open()
		for _, show := range []struct {
			leaf *pki.Leaf
			want bool
		}{{nil, x.none}, {good, x.good}, {foreign, x.foreign}, {serverOnly, x.use}} {
			c := w.client(nil)
			if show.leaf != nil { // also if the server did not ask for one of that authority
				c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &show.leaf.TLS, nil }
			}
			if _, _, refused, failed := runHandshake(t, s, c); (refused == nil && failed == nil) != show.want {
				t.Errorf("mode %d, certificate %+v: got errors %v, %v; want success = %t", x.clients, show.leaf, refused, failed, show.want)
			}
		}
	}
}

// TestRevocation checks that revoked certificates are refused. So are those with an unknown status, unless the set is
// lenient.
func TestRevocation(t *testing.T) {
	w := newWorld(t)
	sub := w.ca.Sub("sub")
	good := w.ca.Client("good")
	bad := w.ca.Client("bad")
	below := sub.Client("below")
	w.o.Clients = Required
	w.o.ClientCA = w.ca.File
	later := time.Now().Add(time.Hour)
	before := time.Now().Add(-time.Hour)
	bundle := pki.Join(w.path("bundle.crt"), w.ca.File, sub.File)
	for _, x := range []struct {
		name             string
		ca               string
		crl              []string
		lenient          bool
		good, bad, below string // why it is refused
	}{
		{"no list", w.ca.File, nil, false, "", "", ""},
		{"root's", w.ca.File, []string{w.ca.Revoke("a.crl", later, bad.X509)}, false, "", "is revoked", "no revocation list of sub"},
		{"root's, lenient", w.ca.File, []string{w.path("a.crl")}, true, "", "is revoked", ""},
		{
			"out of date", w.ca.File, []string{w.ca.Revoke("b.crl", before, bad.X509)}, false,
			"out of date", "is revoked", "no revocation list of sub",
		},
		{"out of date, lenient", w.ca.File, []string{w.path("b.crl")}, true, "", "is revoked", ""},
		{"both", bundle, []string{w.path("a.crl"), sub.Revoke("c.crl", later)}, false, "", "is revoked", ""},
		{
			"both, the lower says so", bundle, []string{w.path("a.crl"), sub.Revoke("d.crl", later, below.X509)},
			false, "", "is revoked", "is revoked",
		},
		{"both in one file", bundle, []string{pki.Join(w.path("ac.crl"), w.path("a.crl"), w.path("c.crl"))}, false, "", "is revoked", ""},
		{
			"the lower authority is revoked", bundle, []string{w.ca.Revoke("e.crl", later, sub.Cert), w.path("c.crl")},
			false, "", "", "is revoked",
		},
		{"and does not stand in the bundle", w.ca.File, []string{w.path("e.crl")}, false, "", "", ": "},
	} {
		w.o.ClientCA = x.ca
		w.o.CRL = x.crl
		w.o.Lenient = x.lenient
		s := w.open()
		for _, c := range []struct {
			leaf *pki.Leaf
			why  string
		}{{good, x.good}, {bad, x.bad}, {below, x.below}} {
			_, _, refused, failed := runHandshake(t, s, w.client(c.leaf))
			if (c.why == "" && (refused != nil || failed != nil)) ||
				(c.why != "" && (refused == nil || failed == nil || !strings.Contains(refused.Error(), c.why))) {
				t.Errorf("%s: %s: %v, %v; want %q", x.name, c.leaf.X509.Subject.CommonName, refused, failed, c.why)
			}
		}
	}
}

// TestResumed checks that a TLS session survives a reload of the server's certificate, but not a change in how clients
// are verified.
func TestResumed(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		w := newWorld(t)
		show := w.ca.Client("device")
		other := pki.New(w.dir, "other")
		w.o.Clients = Optional
		w.o.ClientCA = w.ca.File
		s := w.open()
		c := w.client(show)
		c.MaxVersion, c.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
		connect := func(what string, resumed bool, user string) {
			t.Helper()
			server, _, refused, failed := runHandshake(t, s, c)
			if refused != nil || failed != nil {
				t.Fatalf("%s: server error %v, client error %v; want success", what, refused, failed)
			}
			got := ""
			if len(server.VerifiedChains) > 0 {
				got = server.PeerCertificates[0].Subject.CommonName
			}
			if server.DidResume != resumed || got != user {
				t.Errorf("%s, %s: resumed %v as %q; want %v, %q", tls.VersionName(version), what, server.DidResume, got, resumed, user)
			}
			if err := s.Trusts(&server); err != nil {
				t.Errorf("%s, %s: let in, and not trusted: %v", tls.VersionName(version), what, err)
			}
		}
		reload := func() {
			t.Helper()
			if err := s.Reload(); err != nil {
				t.Fatal(err)
			}
		}
		connect("first", false, "device")
		connect("second", true, "device")
		w.ca.Server("localhost")
		reload()
		connect("after a new certificate of the server", true, "device")
		pki.Join(w.ca.File, other.File, w.ca.File) // the same authority still counts
		reload()
		connect("after another authority more", false, "device")
		connect("and again", true, "device")
		w.o.CRL = []string{w.ca.Revoke("r.crl", time.Now().Add(time.Hour))}
		if err := use(s, w.o); err != nil {
			t.Fatal(err)
		}
		connect("after a list", false, "device")
		connect("and again", true, "device")
		s.mu.Lock()
		s.rotateKeys(time.Now().Add(keyLife))
		s.mu.Unlock()
		connect("after another key", true, "device")
		w.ca.Revoke("r.crl", time.Now().Add(time.Hour), show.X509)
		reload()
		if _, _, refused, _ := runHandshake(t, s, c); refused == nil {
			t.Error("let in after its certificate was revoked")
		}
		pki.Join(w.o.ClientCA, other.File)
		w.o.CRL = nil
		if err := use(s, w.o); err != nil {
			t.Fatal(err)
		}
		connect("after another authority", false, "") // the client has no certificate that the server asks for
	}
}

// TestFaults checks that all errors of a set are reported together, with their places.
// withListOfVersion1 returns options with a revocation list as OpenSSL writes it without crlnumber.
func withListOfVersion1(t *testing.T, w *world) Options {
	type list struct {
		Signature  pkix.AlgorithmIdentifier
		Issuer     pkix.RDNSequence
		ThisUpdate time.Time
	}
	algorithm := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	der, err := asn1.Marshal([]any{list{algorithm, w.ca.Cert.Subject.ToRDNSequence(), time.Now().UTC()}, algorithm, asn1.BitString{}})
	if err != nil {
		t.Fatal(err)
	}
	o := w.o
	o.Clients, o.ClientCA, o.CRL = Required, w.ca.File, []string{w.write("old.crl", string(der))}
	return o
}

func TestFaults(t *testing.T) {
	w := newWorld(t)
	other := w.ca.Server("other")
	text, _ := os.ReadFile(w.server.Cert)
	key, _ := os.ReadFile(w.server.Key)
	rsaKey, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	w.write("cut.crt", string(text[:len(text)-100]))
	w.write("cut2.crt", string(text)+string(text[:len(text)-100]))
	w.write("wrong.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte("nothing")})))
	w.write("der.crt", string(w.server.X509.Raw))
	w.write("empty.crt", "")
	w.write("encrypted.key", string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("x")})))
	w.write("wrong.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: []byte("x")})))
	w.write("rsa.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(rsaKey)})))
	w.write("both.pem", string(text)+string(key))
	forged := pki.New(t.TempDir(), "root") // of the same name, with another key
	later := time.Now().Add(time.Hour)
	f := func(o Options, want ...string) {
		t.Helper()
		_, err := Open(o)
		if err == nil {
			if len(want) > 0 {
				t.Errorf("no fault, want %q", want)
			}
			return
		}
		faults := err.(fault.Faults)
		if len(faults) != len(want) {
			t.Errorf("got\n%v\nwant\n%s", err, strings.Join(want, "\n"))
			return
		}
		for i, x := range faults {
			if !strings.Contains(strings.ReplaceAll(x.String(), w.dir+"/", ""), want[i]) {
				t.Errorf("got %s, want %s", x, want[i])
			}
		}
	}
	pair := func(cert, key string) Options {
		o := w.o
		if key != "" {
			key = w.path(key)
		}
		o.Certificates = []Pair{{Cert: w.path(cert), Key: key}}
		return o
	}
	f(pair("localhost.crt", "localhost.key"))
	f(pair("both.pem", ""))
	f(pair("gone.crt", "gone.key"), "gone.crt: cannot read it: no such file or directory", "gone.key: cannot read it: no such")
	f(pair("empty.crt", "localhost.key"), "empty.crt: it is empty")
	f(pair("cut.crt", "localhost.key"), "cut.crt: only 0 of its 1 PEM blocks are valid")
	f(pair("cut2.crt", "localhost.key"), "cut2.crt: only 1 of its 2 PEM blocks are valid")
	f(pair("wrong.crt", "localhost.key"), "wrong.crt: certificate 1: x509: ")
	f(pair("der.crt", "localhost.key"), "der.crt: it contains no PEM certificate")
	f(pair("localhost.key", "localhost.key"), "localhost.key: it contains no PEM certificate")
	f(pair("localhost.crt", ""), "localhost.crt: it contains no PEM private key")
	f(pair("localhost.crt", "other.key"), "other.key: the key does not match the certificate in localhost.crt")
	f(pair("localhost.crt", "rsa.key"), "rsa.key: the key does not match")
	f(pair("localhost.crt", "encrypted.key"), "encrypted.key: the private key is encrypted")
	f(pair("localhost.crt", "wrong.key"), "wrong.key: private key: ")
	f(withListOfVersion1(t, w), "ECDSA verification failure")
	many := w.o
	many.Certificates = []Pair{{Cert: w.path("gone.crt"), Key: other.Key}, {Cert: other.Cert, Key: w.server.Key}}
	many.Clients, many.ClientCA, many.CRL = Required, w.path("wrong.crt"), []string{w.path("gone.crl")}
	many.Username = "{cx}"
	f(many, "gone.crt: cannot", "localhost.key: the key does not match", "wrong.crt: certificate 1",
		"gone.crl: cannot", `user name: unknown field "cx"`)
	crl := func(files ...string) Options {
		o := w.o
		o.Clients = Required
		o.ClientCA = w.ca.File
		o.CRL = files
		return o
	}
	f(crl(w.ca.Revoke("ok.crl", later)))
	f(crl(forged.Revoke("forged.crl", later)), "revocation list: ")
	f(crl(pki.New(w.dir, "stranger").Revoke("stranger.crl", later)))
	f(crl(w.server.Cert), "it contains no revocation list")
	f(crl(w.write("junk.crl", "junk")), "revocation list: x509")
	f(crl(w.path("ok.crl"), w.ca.Revoke("ok2.crl", later)), "two lists of root")
	o := w.o
	o.Clients = Optional
	f(o, "requires a CA")
	o = w.o
	o.Username = "cn"
	f(o, "user name from certificates needs client certificates")
	o = w.o
	o.Clients = Optional
	o.ClientCA = w.ca.File
	o.ClientID = "cn"
	f(o, "client IDs from certificates need client certificates to be required")
	f(Options{}, "no certificate is configured")
	o = w.o
	o.MinVersion = tls.VersionTLS13
	o.MaxVersion = tls.VersionTLS12
	f(o, "the maximum TLS version is below the minimum")
}

func TestWarnings(t *testing.T) {
	w := newWorld(t)
	sub := w.ca.Sub("sub")
	ended := w.ca.Leaf("ended", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	below := sub.Server("below")
	pki.Join(w.path("twisted.crt"), below.Cert, w.server.Cert)
	w.o.Certificates = []Pair{{Cert: ended.Cert, Key: ended.Key}, {Cert: w.path("twisted.crt"), Key: below.Key}}
	w.open()
	for _, want := range []string{
		"ended expired at", "ended has no host name", "below expires in 23 hours",
		"certificate 2 (sub) was not issued by the next one (localhost)",
	} {
		if !strings.Contains(w.log.String(), want) {
			t.Errorf("no word of %q in\n%s", want, w.log)
		}
	}
	if strings.Contains(w.log.String(), "certificate 1 (below)") {
		t.Errorf("want no warning about certificate 1 (below), got:\n%s", w.log)
	}
}

// TestIntermediateExpiresFirst checks that the end of a chain is that of its first certificate to expire.
func TestIntermediateExpiresFirst(t *testing.T) {
	w := newWorld(t)
	sub := w.ca.SubUntil("sub", time.Now().Add(5*time.Hour))
	leaf := sub.Server("below")
	w.o.Certificates = []Pair{{Cert: leaf.Cert, Key: leaf.Key}}
	if got := w.open().NotAfter(); !got.Equal(sub.Cert.NotAfter) || !strings.Contains(w.log.String(), "the authority sub expires in") {
		t.Errorf("it ends %v, want %v; the log has\n%s", got, sub.Cert.NotAfter, w.log)
	}
}

// TestBrokenSetIsRefused checks that the previous set stays in use, and that the log and the statistics report that.
func TestBrokenSetIsRefused(t *testing.T) {
	w := newWorld(t)
	s := w.open()
	before, key := w.server.X509.SerialNumber, w.path("localhost.key")
	old, _ := os.ReadFile(key)
	w.ca.Server("localhost") // new ones, but the old key comes back
	w.write("localhost.key", string(old))
	if err := s.Reload(); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Fatalf("%v", err)
	}
	if _, peer, _, failed := runHandshake(t, s, w.client(nil)); failed != nil || peer.PeerCertificates[0].SerialNumber.Cmp(before) != 0 {
		t.Errorf("got serial number %v and error %v, want the previous certificate, %v",
			peer.PeerCertificates[0].SerialNumber, failed, before)
	}
	if st := s.Stats(); st.Refused != 1 || st.Reloads != 0 || !st.Faulty || st.Certificates[0].Name != "localhost" ||
		!s.NotAfter().Equal(w.server.X509.NotAfter) {
		t.Errorf("got %+v, want one refused reload, Faulty set, and the previous certificate", st)
	}
	if !strings.Contains(w.log.String(), "certificates not reloaded") {
		t.Errorf("want the failed reload in the log, got:\n%s", w.log)
	}
	gone := w.o
	gone.Certificates = []Pair{{Cert: w.path("gone.crt")}}
	if use(s, gone) == nil {
		t.Error("options with a fault are taken")
	}
	next := w.ca.Server("localhost")
	if err := s.Reload(); err != nil {
		t.Fatal(err)
	}
	if _, peer, _, failed := runHandshake(t, s, w.client(nil)); failed != nil || !peer.PeerCertificates[0].Equal(next.X509) {
		t.Errorf("got error %v or an old certificate, want a handshake with the new certificate", failed)
	}
	if st := s.Stats(); st.Refused != 1 || st.Reloads != 1 || st.Faulty { // Prepare does not count its errors
		t.Errorf("got %+v, want one refused and one successful reload, and Faulty cleared", st)
	}
}

// TestWatch checks that files are reloaded when they have stopped changing, whether they are overwritten, replaced or
// relinked. Broken files are reloaded when they are valid again.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, folder := range []string{"1", "2", "3"} {
			if err := os.Mkdir(w.path(folder), 0o700); err != nil {
				t.Fatal(err)
			}
			leaf := w.ca.Server("localhost")
			pki.Join(w.path(folder+"/tls.crt"), leaf.Cert)
			pki.Join(w.path(folder+"/tls.key"), leaf.Key)
		}
		link := func(to string) { // as Kubernetes does it
			if err := os.Symlink(to, w.path("new")); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(w.path("new"), w.path("data")); err != nil {
				t.Fatal(err)
			}
		}
		link("1")
		w.o.Certificates = []Pair{{Cert: w.path("data/tls.crt"), Key: w.path("data/tls.key")}}
		s := w.open()
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.Watch(ctx) })
		defer wg.Wait()
		defer stop()
		after := func(what string, d time.Duration, reloads, refused uint64, faulty bool) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if st := s.Stats(); st.Reloads != reloads || st.Refused != refused || st.Faulty != faulty {
				t.Errorf("%s: got %+v, want %d reloads, %d refused and Faulty = %t", what, st, reloads, refused, faulty)
			}
		}
		after("nothing has changed", time.Minute, 0, 0, false)
		link("2")
		after("another folder", 7*time.Second, 1, 0, false)
		link("3")
		after("and another", 7*time.Second, 2, 0, false)
		good, _ := os.ReadFile(w.path("3/tls.crt"))
		for range 20 { // the file keeps changing
			f, err := os.OpenFile(w.path("3/tls.crt"), os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = f.WriteString("-----BEGIN ")
			_ = f.Close()
			time.Sleep(time.Second / 2)
		}
		after("half a file", 0, 2, 0, false)
		after("and no more of it", time.Minute, 2, 1, true)
		pki.Join(w.path("3/tls.crt"), w.path("2/tls.crt"))
		after("of another key", time.Minute, 2, 2, true)
		w.write("3/tls.crt", string(good))
		after("whole again", 7*time.Second, 3, 2, false)
		_ = os.Remove(w.path("3/tls.crt"))
		after("gone", time.Minute, 3, 3, true)
		w.write("3/tls.crt", string(good))
		after("back", 7*time.Second, 4, 3, false)
		first := s.now.Load().keys[0]
		after("a day", 25*time.Hour, 4, 3, false)
		if keys := s.now.Load().keys; len(keys) != 2 || keys[0] == first || keys[1] != first {
			t.Error("the keys of session tickets are not changed once a day")
		}
	})
}

// TestWatchOff checks that files are not reloaded without an interval. Only the clock has an effect then.
func TestWatchOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.o.Interval = 0
		w.o.Certificates[0].OCSP = w.write("ocsp.der", string(answer(t, w.server.X509.SerialNumber, 0, time.Now().Add(90*time.Minute))))
		s := w.open()
		if len(s.now.Load().config.Certificates[0].OCSPStaple) == 0 {
			t.Fatal("nothing is stapled")
		}
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { s.Watch(ctx) })
		defer wg.Wait()
		defer stop()
		_ = os.Chtimes(w.server.Key, time.Now(), time.Now().Add(time.Hour))
		time.Sleep(80 * time.Minute)
		synctest.Wait()
		if st := s.Stats(); st.Reloads != 0 {
			t.Errorf("got %+v, want no reload", st)
		}
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if st := s.Stats(); st.Reloads != 1 || len(s.now.Load().config.Certificates[0].OCSPStaple) != 0 {
			t.Errorf("%+v: an answer that is out of date is still stapled", st)
		}
	})
}

// TestExpiryIsLogged checks that the log reports certificates that expire soon or have expired, even if no file
// changes.
func TestExpiryIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		leaf := w.ca.Leaf("far", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(20 * 24 * time.Hour) })
		w.o.Certificates = []Pair{{Cert: leaf.Cert, Key: leaf.Key}}
		w.o.Clients, w.o.ClientCA, w.o.CRL = Required, w.ca.File, []string{w.ca.Revoke("a.crl", time.Now().Add(12*time.Hour))}
		w.o.Interval = 15 * time.Minute
		s := w.open()
		if d := time.Until(s.ListsEnd()); d < 11*time.Hour || d > 12*time.Hour {
			t.Errorf("the list ends in %s", d)
		}
		var wg sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		wg.Go(func() { s.Watch(ctx) })
		defer wg.Wait()
		defer stop()
		passed := time.Duration(0)
		for _, x := range []struct {
			at    time.Duration
			what  string
			times int
		}{
			{8 * time.Hour, "the revocation list of root expires in", 0},
			{11 * time.Hour, "the revocation list of root expires in", 1},
			{11 * time.Hour, "the revocation list of root expired", 0},
			{13 * time.Hour, "the revocation list of root expired", 1},
			{5 * 24 * time.Hour, "far expires in", 0},
			{6*24*time.Hour + time.Hour, "far expires in 13 days", 1},
			{21 * 24 * time.Hour, "far expired", 1},
		} {
			time.Sleep(x.at - passed)
			passed = x.at
			synctest.Wait()
			if n := strings.Count(w.log.String(), x.what); n < x.times || (x.times == 0 && n > 0) {
				t.Errorf("after %s: %q stands there %d times, want %d:\n%s", x.at, x.what, n, x.times, w.log)
			}
		}
	})
}

// answer returns an OCSP response; 0 is good, 1 revoked.
func answer(t testing.TB, serial *big.Int, status int, next time.Time) []byte {
	t.Helper()
	var b ocspBasic
	b.Data.Responder = asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 2, IsCompound: true, Bytes: []byte{4, 1, 0}}
	b.Data.Produced = time.Now().UTC()
	b.Algorithm = pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	b.Signature = asn1.BitString{Bytes: []byte{1}, BitLength: 8}
	x := ocspSingle{This: time.Now().UTC(), Next: next.UTC(), Status: asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: status}}
	x.ID.Hash = pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 14, 3, 2, 26}}
	x.ID.Name = []byte{1}
	x.ID.Key = []byte{2}
	x.ID.Serial = serial
	b.Data.Single = []ocspSingle{x}
	inner, err := asn1.Marshal(b)
	if err != nil {
		t.Fatal(err)
	}
	var r ocspResponse
	r.Bytes.Type = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 1}
	r.Bytes.Response = inner
	der, err := asn1.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestStaple(t *testing.T) {
	w := newWorld(t)
	serial := w.server.X509.SerialNumber
	later := time.Now().Add(time.Hour)
	f := func(der []byte, fault, warning string, stapled bool) {
		t.Helper()
		w.o.Certificates[0].OCSP = w.write("ocsp.der", string(der))
		s, err := Open(w.o)
		if fault != "" {
			if err == nil || !strings.Contains(err.Error(), fault) {
				t.Errorf("%v, want %q", err, fault)
			}
			return
		}
		if err != nil {
			t.Error(err)
			return
		}
		if warning != "" && !strings.Contains(w.log.String(), warning) {
			t.Errorf("no word of %q in %s", warning, w.log)
		}
		if _, peer, _, failed := runHandshake(t, s, w.client(nil)); failed != nil || bytes.Equal(peer.OCSPResponse, der) != stapled {
			t.Errorf("got OCSP response %x and error %v, want stapled = %t", peer.OCSPResponse, failed, stapled)
		}
	}
	f(answer(t, serial, 0, later), "", "", true)
	f(answer(t, serial, 0, time.Now().Add(-time.Minute)), "", "OCSP response expired", false)
	f(answer(t, serial, 1, later), "the status of the certificate is not good", "", false)
	f(answer(t, big.NewInt(1), 0, later), "", "the OCSP response is not for", false)
	f([]byte{0x30, 3, 0x0a, 1, 3}, "refused with status 3", "", false)
	f([]byte("junk"), "is invalid", "", false)
	must := w.ca.Leaf("must", func(c *x509.Certificate) {
		c.DNSNames = []string{"localhost"}
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}, Value: []byte{0x30, 3, 2, 1, 5}}}
	})
	w.o.Certificates = []Pair{{Cert: must.Cert, Key: must.Key}}
	f(answer(t, serial, 0, later), "for another certificate, but this one requires its own", "", false)
}

// TestRenewedWithoutAnswer checks that a renewed certificate is accepted while the OCSP file still has the response for
// the old one.
func TestRenewedWithoutAnswer(t *testing.T) {
	w := newWorld(t)
	w.o.Certificates[0].OCSP = w.write("ocsp.der", string(answer(t, w.server.X509.SerialNumber, 0, time.Now().Add(time.Hour))))
	s := w.open()
	fresh := w.ca.Server("localhost")
	w.o.Certificates[0].Cert = fresh.Cert
	w.o.Certificates[0].Key = fresh.Key
	if err := use(s, w.o); err != nil {
		t.Fatal(err)
	}
	_, peer, _, err := runHandshake(t, s, w.client(nil))
	if err != nil || peer.PeerCertificates[0].SerialNumber.Cmp(fresh.X509.SerialNumber) != 0 || len(peer.OCSPResponse) > 0 {
		t.Errorf("%v, serial %v, stapled %x", err, peer.PeerCertificates, peer.OCSPResponse)
	}
}

func TestTemplates(t *testing.T) {
	w := newWorld(t)
	leaf := w.ca.Leaf("device-7", func(c *x509.Certificate) {
		c.Subject.Organization = []string{"Works"}
		c.Subject.OrganizationalUnit = []string{"a", "b"}
		c.Subject.SerialNumber = "S1"
		c.DNSNames = []string{"d.example", "e.example"}
		c.EmailAddresses = []string{"d@example"}
		c.IPAddresses = []net.IP{net.IPv4(10, 0, 0, 1)}
		c.SerialNumber = big.NewInt(0xabc)
	}).X509
	f := func(text, want, fault string) {
		t.Helper()
		p, err := ParseTemplate(text)
		got := ""
		if err == nil {
			got, err = p.Of(leaf)
		}
		if got != want || (err == nil) != (fault == "") || (err != nil && !strings.Contains(err.Error(), fault)) {
			t.Errorf("%q: %q, %v; want %q, %q", text, got, err, want, fault)
		}
	}
	f("cn", "device-7", "")
	f("{cn}", "device-7", "")
	f("x-{cn}.", "x-device-7.", "")
	f("{o}/{cn}", "Works/device-7", "")
	f("{o}-{cn}", "", "contains a separator")
	f("{san.dns} {san.email}", "d.example d@example", "")
	f("san.ip", "10.0.0.1", "")
	f("serial", "abc", "")
	f("sn", "S1", "")
	f("ou", "", "has two attributes")
	f("uid", "", "has no uid")
	f("san.uri", "", "has no san.uri")
	f("{o}{cn}", "", "between two fields")
	f("{o} and{cn}", "Works anddevice-7", "")
	f("device", "", "contains no field")
	f("", "", "contains no field")
	f("{cn", "", "without }")
	f("cn}", "", "without {")
	f("{}", "", `unknown field ""`)
	f("{san.dns}{", "", "between two fields")
	if p, _ := ParseTemplate("fingerprint"); p == nil {
		t.Error("no fingerprint")
	} else if s, err := p.Of(leaf); err != nil || len(s) != 64 {
		t.Errorf("%q, %v", s, err)
	}
	odd := w.ca.Leaf("odd\nname", func(*x509.Certificate) {}).X509
	p, err := ParseTemplate("cn")
	if err != nil {
		t.Fatal(err)
	}
	if s, err := p.Of(odd); err == nil {
		t.Errorf("%q is taken", s)
	}
	long := w.ca.Leaf("long", func(c *x509.Certificate) { c.Subject.CommonName = strings.Repeat("n", maxNameBytes+1) }).X509
	if _, err := p.Of(long); err == nil {
		t.Error("a name without end is taken")
	}
}

// FuzzParse checks that parsing terminates for any content of the files.
func FuzzParse(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"), "{cn}-{o}")
	f.Add([]byte{0x30, 3, 0x0a, 1, 3}, "cn")
	ca := pki.New(f.TempDir(), "ca")
	bad := ca.Client("bad")
	revoked := ca.Revoke("ca.crl", time.Now().Add(time.Hour), bad.X509)
	for _, files := range [][]string{{ca.File, revoked}, {bad.Cert, bad.Key}} { // a list together with its issuer reaches the most code
		text, err := os.ReadFile(pki.Join(ca.File+".both", files...))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text, "{cn}/{serial}")
	}
	f.Add(answer(f, big.NewInt(1), 0, time.Now().Add(time.Hour)), "san.dns")
	f.Fuzz(func(t *testing.T, text []byte, template string) {
		l := loader{now: time.Now()}
		as := l.certificates("f", text)
		l.key("f", text)
		ls := &lists{by: map[issuer][]*list{}}
		for _, der := range l.listsIn("f", text) {
			l.list(ls, "f", der, as)
		}
		_, _ = parseStaple(text, big.NewInt(1))
		if p, err := ParseTemplate(template); err == nil {
			for _, a := range as {
				_, _ = p.Of(a)
			}
		}
	})
}

// TestTrusts checks that a client stays connected exactly as long as its authority is trusted and its certificate is
// not revoked.
func TestTrusts(t *testing.T) {
	w := newWorld(t)
	other := pki.New(w.dir, "other")
	both := pki.Join(w.path("both.crt"), w.ca.File, other.File)
	w.o.Clients = Required
	w.o.ClientCA = both
	s := w.open()
	heard := 0
	s.OnTrust(func() { heard++ })
	anna := w.ca.Client("anna")
	bert := other.Client("bert")
	state := func(l *pki.Leaf) *tls.ConnectionState {
		cs, _, refused, failed := runHandshake(t, s, w.client(l))
		if refused != nil || failed != nil {
			t.Fatalf("handshake: server error %v, client error %v; want success", refused, failed)
		}
		return &cs
	}
	a := state(anna)
	b := state(bert)
	check := func(what string, change func(o *Options), calls int, wantA, wantB string) {
		t.Helper()
		o := w.o
		change(&o)
		if err := use(s, o); err != nil {
			t.Fatal(err)
		}
		for want, cs := range map[*string]*tls.ConnectionState{&wantA: a, &wantB: b} {
			if err := s.Trusts(cs); (err == nil) != (*want == "") || (err != nil && !strings.Contains(err.Error(), *want)) {
				t.Errorf("%s: %v, want %q", what, err, *want)
			}
		}
		if heard != calls {
			t.Errorf("%s: told %d times, want %d", what, heard, calls)
		}
	}
	const gone = "its certificate's CA is no longer trusted"
	check("nothing", func(*Options) {}, 0, "", "")
	check("one less", func(o *Options) { o.ClientCA = w.ca.File }, 1, "", gone)
	old := time.Now().Add(-time.Minute)
	check("a list, out of date", func(o *Options) { o.CRL = []string{w.ca.Revoke("a.crl", old, anna.X509)} }, 2, "is revoked", "")
	check("nobody is asked", func(o *Options) {
		o.Clients = None
		o.ClientCA = ""
	}, 3, "", "")
	if err := use(s, w.o); err != nil || s.Trusts(&tls.ConnectionState{}) == nil {
		t.Errorf("%v, or a client without a certificate stays connected", err)
	}
}

// use puts other options into effect, as a reload of the configuration does.
func use(s *Set, o Options) error {
	p, err := s.Prepare(o)
	if err == nil {
		p.Commit()
	}
	return err
}

func TestByteOrderMark(t *testing.T) {
	w := newWorld(t)
	text, _ := os.ReadFile(w.server.Cert)
	w.o.Certificates[0].Cert = w.write("marked.crt", "\uFEFF"+string(text))
	if _, err := Open(w.o); err != nil {
		t.Error(err)
	}
}
