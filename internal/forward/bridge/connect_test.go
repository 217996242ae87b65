package bridge

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/test/inprocess"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestCertificateWithOnlyACommonName(t *testing.T) {
	t.Parallel()
	ca := pki.New(t.TempDir(), "ca")
	own := &tls.Config{Certificates: []tls.Certificate{ca.Leaf("hub", func(*x509.Certificate) {}).TLS}}
	_, url := inprocess.Start(t, broker.Options{}, broker.Listener{URL: "tls://127.0.0.1:0", TLS: own})
	s := Settings{URLs: []string{url}, KeepAlive: wait.Patience}
	trust := &tls.Config{RootCAs: pki.Pool(ca)}
	env := newSite(t, broker.Options{}).environment()
	env.Credentials = func() ([]byte, *tls.Config, error) { return nil, trust, nil }

	_, err := Try(t.Context(), s, env)
	const want = "issued for hub, not for 127.0.0.1"
	if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(dial.Hint(err), "server name") {
		t.Errorf("another name: got %v, want %q and a hint about the server name", err, want)
	}

	trust.ServerName = "hub"
	_, err = Try(t.Context(), s, env)
	check(t, err)
	_, err = New(s, env).reach(t.Context())
	check(t, err)
}
