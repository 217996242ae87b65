package mesh

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
)

// handshake returns the result at each end of a connection.
func handshake(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	check(t, err)
	defer dialed.Close()
	accepted, err := l.Accept()
	check(t, err)
	result := make(chan error, 1)
	go func() {
		conn := tls.Server(accepted, server)
		defer conn.Close()
		result <- conn.Handshake()
	}()
	_, clientErr = io.ReadAll(tls.Client(dialed, client))
	return clientErr, <-result
}

// wantRefused checks that a node refuses a stranger in both directions, although the stranger accepts anyone.
func wantRefused(t *testing.T, node *tls.Config, stranger tls.Certificate, text string) {
	t.Helper()
	lax := &tls.Config{Certificates: []tls.Certificate{stranger}, InsecureSkipVerify: true}
	err, _ := handshake(t, node, lax)
	wantError(t, err, text)
	_, err = handshake(t, lax, node)
	wantError(t, err, text)
	_, err = handshake(t, &tls.Config{InsecureSkipVerify: true}, node)
	wantError(t, err, "certificate")
}

func TestTLSFromSecret(t *testing.T) {
	secret := NewSecret()
	node, err := TLSFromSecret([]byte(secret))
	check(t, err)
	node.Time = func() time.Time { return time.Unix(-1, 0) }
	utf16 := "\xff\xfe"
	for _, r := range secret + "\r\n" {
		utf16 += string(r) + "\x00"
	}
	for _, file := range []string{secret + "\n", "\ufeff" + secret + "\r\n", " " + secret[:40] + "\n\t" + secret[40:], utf16} {
		other, err := TLSFromSecret([]byte(file))
		check(t, err)
		if a, b := handshake(t, node, other); a != nil || b != nil {
			t.Errorf("%q: got %v and %v, want a connection", file, a, b)
		}
	}
	wantRefused(t, node, newTLS(t).Certificates[0], "different cluster secret")

	for file, want := range map[string]string{
		"":                               "not a cluster secret",
		"password":                       "not a cluster secret",
		secret[:40]:                      "too short",
		secret + "00":                    "damaged",
		secret[:40] + "x" + secret[41:]:  "damaged",
		secret[:40] + "00" + secret[40:]: "damaged",
	} {
		_, err := TLSFromSecret([]byte(file))
		wantError(t, err, want)
	}
}

func TestTLSFromFiles(t *testing.T) {
	ca := pki.New(t.TempDir(), "cluster")
	a, b, stranger := ca.Server("a"), ca.Sub("site").Client("b"), pki.New(t.TempDir(), "other").Server("c")
	first, err := TLSFromFiles(a.Cert, a.Key, ca.File)
	check(t, err)
	second, err := TLSFromFiles(b.Cert, b.Key, ca.File)
	check(t, err)
	if a, b := handshake(t, first, second); a != nil || b != nil {
		t.Errorf("got %v and %v, want a connection", a, b)
	}
	wantRefused(t, first, stranger.TLS, "unknown authority")

	for want, files := range map[string][3]string{
		"unknown authority":  {stranger.Cert, stranger.Key, ca.File},
		"does not match":     {a.Cert, b.Key, ca.File},
		"no PEM certificate": {a.Cert, a.Key, a.Key},
		".missing":           {a.Cert, a.Key, ca.File + ".missing"},
	} {
		_, err := TLSFromFiles(files[0], files[1], files[2])
		wantError(t, err, want)
	}
}
