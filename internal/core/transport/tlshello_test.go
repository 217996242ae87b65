package transport

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"net"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
)

// clientHello returns a record with a ClientHello that has a server name and further extensions.
func clientHello(extensions string) []byte {
	sized := func(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }
	body := "\x03\x03" + strings.Repeat("r", 32) + "\x02id" + sized("\xc0\x2f") + "\x01\x00" + sized("\x00\x00"+sized("name")+extensions)
	return []byte("\x16\x03\x01" + sized("\x01\x00"+sized(body)))
}

func TestRecordLimit(t *testing.T) {
	const fragment, size = "\x00\x01\x00\x01", "\x00\x1c\x00\x02"
	for extensions, want := range map[string]uint16{
		"":                                    0,
		fragment + "\x01":                     512,
		fragment + "\x04":                     4096,
		fragment + "\x05":                     0,
		fragment:                              0,
		size + "\x04\x01":                     1024,
		size + "\x00\x00":                     63,
		size + "\x40\x01":                     0,
		fragment + "\x01" + size + "\x08\x01": 2048,
	} {
		if got := recordLimit(clientHello(extensions)); got != want {
			t.Errorf("%q: got %d, want %d", extensions, got, want)
		}
	}
}

func FuzzRecordLimit(f *testing.F) {
	f.Add(clientHello("\x00\x01\x00\x01\x02"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for n := range len(b) + 1 {
			if got := recordLimit(b[:n]); got != 0 && (got < 63 || got >= 16<<10) {
				t.Errorf("recordLimit(%q) = %d, want 0, or 63 to 16383", b[:n], got)
			}
		}
	})
}

func TestAnUnknownAuthorityIsNamed(t *testing.T) {
	leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "lamp"}, Issuer: pkix.Name{CommonName: "intermediate"}}
	err := &tlsError{cause.BadClientCertificate, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{Cert: leaf}}}
	if want := `"lamp" is signed by "intermediate"`; !strings.Contains(err.Error(), want) {
		t.Errorf("got %q, want %q in it", err, want)
	}
}

func TestAClientThatRejectsTheCertificateIsExplained(t *testing.T) {
	err := &tlsError{cause.UnknownAuthority, &net.OpError{Op: remoteAlert, Err: alertUnknownCA}}
	if want := "the client rejects the broker's certificate"; !strings.Contains(err.Error(), want) {
		t.Errorf("got %q, want %q in it", err, want)
	}
}
