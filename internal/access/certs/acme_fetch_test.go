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
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
)

// logHook is a writer that calls a function for each line of a log.
type logHook func()

func (f logHook) Write(line []byte) (int, error) {
	f()
	return len(line), nil
}

// cacheCertificate stores a certificate for the domain as an earlier run would.
func cacheCertificate(t *testing.T, cache, domain string) {
	t.Helper()
	files := pki.New(t.TempDir(), "ca").Server(domain)
	key, errKey := os.ReadFile(files.Key)
	cert, errCert := os.ReadFile(files.Cert)
	if err := errors.Join(errKey, errCert, os.WriteFile(filepath.Join(cache, domain), slices.Concat(key, cert), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestACMEUsesItsCacheBeforeItAsksTheAuthority(t *testing.T) {
	cache := t.TempDir()
	cacheCertificate(t, cache, "cached.example")
	cacheCertificate(t, cache, "other.example")
	errRename := os.Rename(filepath.Join(cache, "other.example"), filepath.Join(cache, "renamed.example"))
	if err := errors.Join(errRename, os.WriteFile(filepath.Join(cache, "empty.example"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	o := ACMEOptions{Domains: []string{"new.example", "empty.example", "renamed.example", "cached.example"}, Cache: cache}
	issuer, err := NewACME(o)
	if err != nil {
		t.Fatal(err)
	}
	for _, domain := range o.Domains {
		_, err := issuer.certificate(&tls.ClientHelloInfo{ServerName: domain})
		if want := domain == "cached.example"; (err == nil) != want {
			t.Fatalf("%s: got the error %v, want a certificate: %t", domain, err, want)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(issuer.list()[0].NotAfter) + time.Second)
		later, err := NewACME(o)
		if err != nil {
			t.Fatal(err)
		}
		if got := later.list(); len(got) > 0 {
			t.Errorf("got %v, want no expired certificate", got)
		}
	})
}

func TestACMEUsesACertificateBeforeItLogsOrAsksForTheNext(t *testing.T) {
	const domain = "cached.example"
	cache := t.TempDir()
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
	cacheCertificate(t, cache, domain) // so that fetch finds a new certificate without the authority
	issuer.life = t.Context()
	if all := issuer.fetch(); all || !slices.Equal(inUse, []bool{true, true}) {
		t.Errorf("got all certificates: %t, and in use at each log line: %v; want false and [true true]", all, inUse)
	}
}
