package mosquittotools

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/pki"
)

func TestCertificateWithOnlyACommonName(t *testing.T) {
	t.Parallel()
	ca := pki.New(t.TempDir(), "ca")
	f := func(name string, wantCode int, want string) {
		t.Helper()
		own := &tls.Config{Certificates: []tls.Certificate{ca.Leaf(name, func(*x509.Certificate) {}).TLS}}
		_, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tls://127.0.0.1:0", TLS: own})
		runLine(t, strings.TrimPrefix(url, "tls://"), "mosquitto_pub -n --cafile "+ca.File, wantCode, want)
	}
	f("127.0.0.1", 0, "")
	f("hub", exitTLS, "issued for hub, not for 127.0.0.1")
}
