package certs

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/myelin-mqtt/myelin/test/pki"
)

// logHook is a writer that calls a function for each line of a log.
type logHook func()

func (f logHook) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

func TestACMEUsesACertificateBeforeItLogsOrAsksForTheNext(t *testing.T) {
	const domain = "cached.example"
	cache := t.TempDir()
	files := pki.New(t.TempDir(), "ca").Server(domain)
	key, errKey := os.ReadFile(files.Key)
	cert, errCert := os.ReadFile(files.Cert)
	if err := errors.Join(errKey, errCert, os.WriteFile(filepath.Join(cache, domain), slices.Concat(key, cert), 0o600)); err != nil {
		t.Fatal(err)
	}
	authority := httptest.NewServer(http.NotFoundHandler())
	defer authority.Close()

	var issuer *ACME
	var inUse []bool
	log := slog.New(slog.NewTextHandler(logHook(func() {
		_, err := issuer.certificate(&tls.ClientHelloInfo{ServerName: domain})
		inUse = append(inUse, err == nil)
	}), nil))
	issuer, err := NewACME(ACMEOptions{Domains: []string{domain, "refused.example"}, Directory: authority.URL, Cache: cache, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	issuer.life = t.Context()
	if all := issuer.fetch(); all || !slices.Equal(inUse, []bool{true, true}) {
		t.Errorf("got all certificates: %t, and in use at each log line: %v; want false and [true true]", all, inUse)
	}
}
