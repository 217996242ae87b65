package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

// Records keeps the keys and certificates of an Authority. The nodes of a cluster share them.
type Records interface {
	// Get returns a record. Its version is 0 if there is none.
	Get(name string) (value []byte, version uint64, err error)
	// Put replaces the record that has this version, and fails if it has another.
	Put(ctx context.Context, name string, value []byte, version uint64) error
}

// AuthorityOptions configure an Authority.
type AuthorityOptions struct {
	ECDSA  bool            // new keys are for ECDSA, and not for RSA
	Node   string          // the name of the broker in its cluster; each node has a certificate of its own
	Names  func() []string // the host names and addresses that the server has now, at least one; see CheckName
	Logger *slog.Logger
}

// Authority is an Issuer that signs the server's certificate itself. Devices trust its certificate, or pin the server's
// public key, so neither ever changes.
type Authority struct {
	o       AuthorityOptions
	now     atomic.Pointer[issued]
	failure string // the last one that was logged
}

// issued is the server's certificate with that of its authority.
type issued struct {
	server tls.Certificate
	root   *x509.Certificate
}

const (
	renewBefore = 120 * 24 * time.Hour // before the end of the server's certificate
	renewCheck  = 30 * time.Second     // time between two looks at the names and the clock
	renewAgain  = 2 * time.Second      // after a failure
)

// NewAuthority returns an Authority that has no certificate before Start.
func NewAuthority(o AuthorityOptions) *Authority { return &Authority{o: o} }

// Start reads or creates the keys and the certificate. The task that it returns renews the certificate until its
// context is done. Failures are logged, and the task tries again.
func (a *Authority) Start(ctx context.Context, r Records) (task func(context.Context)) {
	wait := a.check(ctx, r)
	if s := a.now.Load(); s != nil && hasRSA(s.server) == a.o.ECDSA {
		a.o.Logger.Warn("the authority keeps its keys, although tls.authority_key names another kind", "hint", "devices rely on them")
	}
	return func(ctx context.Context) {
		for clock.Sleep(ctx, wait) == nil {
			wait = a.check(ctx, r)
		}
	}
}

// check does what is due, and returns when to call it again.
func (a *Authority) check(ctx context.Context, r Records) time.Duration {
	attempt, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	err := a.renew(attempt, r, time.Now())
	if err == nil {
		a.failure = ""
		return renewCheck
	}
	if ctx.Err() == nil && err.Error() != a.failure {
		a.failure = err.Error()
		a.o.Logger.Error("certificate not issued", "err", err)
	}
	return renewAgain
}

// renew puts the stored certificate into effect. It replaces one that ends soon, or lacks a name.
func (a *Authority) renew(ctx context.Context, r Records, now time.Time) error {
	k, err := a.keys(ctx, r, now)
	if err != nil {
		return err
	}
	record := "servers/" + a.o.Node
	der, version, err := r.Get(record)
	if err != nil {
		return err
	}
	names, last := a.o.Names(), k.root
	if old, err := x509.ParseCertificate(der); err == nil && old.CheckSignatureFrom(k.root) == nil {
		a.use(k, old)
		lacks := func(name string) bool { return !slices.Contains(old.DNSNames, name) }
		if last = old; now.Before(old.NotAfter.Add(-renewBefore)) && !slices.ContainsFunc(names, lacks) {
			return nil
		}
	}
	if err := checkClock(now, last.NotBefore.Add(backdated)); err != nil {
		return err
	}
	c, err := k.sign(names, now)
	if err == nil {
		err = r.Put(ctx, record, c.Raw, version)
	}
	if err != nil {
		return err
	}
	a.use(k, c)
	a.o.Logger.Info("certificate issued", "names", strings.Join(names, ","), "until", c.NotAfter)
	return nil
}

// checkClock refuses a clock that is before a time that has certainly passed.
func checkClock(now, passed time.Time) error {
	if now.Before(passed) {
		return fmt.Errorf("the clock of this machine is wrong: it must be after %s", passed.UTC().Format(time.RFC3339))
	}
	return nil
}

// keys reads the keys, and creates them if there are none.
func (a *Authority) keys(ctx context.Context, r Records, now time.Time) (*authorityKeys, error) {
	const record = "keys"
	text, version, err := r.Get(record)
	if err != nil {
		return nil, err
	}
	var stored storedKeys
	if version == 0 {
		// A machine without a battery starts in 1970, and an authority from then would have ended.
		if err := checkClock(now, time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)); err != nil {
			return nil, err
		}
		if stored, err = newKeys(a.o.ECDSA, now); err != nil {
			return nil, err
		}
		text, _ = json.Marshal(stored) // bytes always encode
		refused := r.Put(ctx, record, text, 0)
		if text, version, err = r.Get(record); version == 0 { // another node may have been faster
			return nil, errors.Join(refused, err)
		}
	}
	if err := json.Unmarshal(text, &stored); err != nil {
		return nil, fmt.Errorf("read the keys of the authority: %w", err)
	}
	return stored.parse()
}

func (a *Authority) use(k *authorityKeys, c *x509.Certificate) {
	a.now.Store(&issued{tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: k.server, Leaf: c}, k.root})
}

// Issued returns the server's certificate, and that of the authority as PEM. Both are empty if there are none yet.
func (a *Authority) Issued() (server *x509.Certificate, root string) {
	s := a.now.Load()
	if s == nil {
		return nil, ""
	}
	return s.server.Leaf, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.root.Raw}))
}

func (a *Authority) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if s := a.now.Load(); s != nil {
		return &s.server, nil
	}
	return nil, errNotIssued
}

func (a *Authority) list() []Certificate {
	if s := a.now.Load(); s != nil {
		return []Certificate{{Name: name(s.server.Leaf), NotAfter: s.server.Leaf.NotAfter}}
	}
	return nil
}
