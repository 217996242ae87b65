package certs

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/test/pki"
)

func (w *world) peerOptions(cert, key, ca string) {
	w.o.Certificates = []Pair{{Cert: cert, Key: key}}
	w.o.ClientCA = ca
	w.o.Clients = Required
	w.o.Peers = true
}

// TestPeersFollowTheirFiles changes the authority in steps, with a link to a folder as Kubernetes has it.
func TestPeersFollowTheirFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		next := pki.New(w.dir, "next")
		old := w.ca.Client("old")
		renewed := next.Client("renewed")
		install := func(cert, key string, authorities ...string) {
			dir := t.TempDir()
			pki.Join(dir+"/cert", cert)
			pki.Join(dir+"/key", key)
			pki.Join(dir+"/ca", authorities...)
			if err := os.Symlink(dir, w.path("link")); err != nil {
				t.Skip(err)
			}
			if err := os.Rename(w.path("link"), w.path("data")); err != nil {
				t.Skip(err)
			}
			time.Sleep(3 * w.o.Interval)
		}
		install(old.Cert, old.Key, w.ca.File)
		w.peerOptions(w.path("data/cert"), w.path("data/key"), w.path("data/ca"))
		s := w.open()
		go s.Watch(t.Context())
		whole, _ := os.ReadFile(next.File)
		half := w.write("half", string(whole[:len(whole)/2]))
		for _, step := range []struct {
			cert, key   string
			authorities []string
			fault       string
			own, trusts string
		}{
			{renewed.Cert, renewed.Key, []string{w.ca.File}, "unknown authority", "old", "old"},
			{old.Cert, old.Key, []string{w.ca.File, half}, "truncated", "old", "old"},
			{old.Cert, old.Key, []string{w.ca.File, next.File}, "", "old", "old renewed"},
			{renewed.Cert, old.Key, []string{w.ca.File, next.File}, "does not match", "old", "old renewed"},
			{renewed.Cert, renewed.Key, []string{w.ca.File, next.File}, "", "renewed", "old renewed"},
			{renewed.Cert, renewed.Key, []string{next.File}, "", "renewed", "renewed"},
		} {
			install(step.cert, step.key, step.authorities...)
			var trusted []string
			for _, peer := range []*x509.Certificate{old.X509, renewed.X509} {
				if s.VerifyPeer([]*x509.Certificate{peer}) == nil {
					trusted = append(trusted, name(peer))
				}
			}
			own := name(s.Own().Leaf)
			faulty := s.Stats().Faulty
			if own != step.own || strings.Join(trusted, " ") != step.trusts || faulty != (step.fault != "") ||
				!strings.Contains(w.log.String(), step.fault) {
				t.Fatalf("%+v: it presents %s, trusts %v, and is faulty: %v\n%s", step, own, trusted, faulty, w.log)
			}
		}
		if text := w.log.String(); !strings.Contains(text, "renewed expires in") || strings.Contains(text, "host name") {
			t.Errorf("want a warning of the expiry, and none of names:\n%s", text)
		}
	})
}

func TestAPeerEndsWithItsAuthority(t *testing.T) {
	w := newWorld(t)
	authority := w.ca.SubUntil("short", time.Now().Add(time.Hour))
	leaf := authority.Client("node")
	alone := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.X509.Raw})
	w.peerOptions(w.write("alone", string(alone)), leaf.Key, authority.File)
	if got := w.open().NotAfter(); !got.Equal(authority.Cert.NotAfter) {
		t.Errorf("it ends at %v, want %v", got, authority.Cert.NotAfter)
	}
}
