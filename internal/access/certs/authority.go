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
	// Put replaces a record. It fails unless the record's current version equals version.
	Put(ctx context.Context, name string, value []byte, version uint64) error
	// HasUsers reports whether the same store also holds users. If so, their devices were told to trust the authority's
	// keys.
	HasUsers() (bool, error)
}

// RecordPrefix precedes the names of the Records in the catalog.
const RecordPrefix = "authority/"

const keysRecord = "keys"

var errNotStored = errors.New("certificate not stored")

// AuthorityOptions configure an Authority.
type AuthorityOptions struct {
	ECDSA  bool            // new keys are for ECDSA, and not for RSA
	Node   string          // the name of the broker in its cluster; each node has a certificate of its own
	Names  func() []string // the host names and addresses that the server has now, at least one; see CheckName
	Logger *slog.Logger
}

// Authority is an Issuer that signs the server's certificate itself. Devices either trust the authority's certificate
// or pin the server's public key, so both stay fixed. Only JoinAuthority can replace them.
type Authority struct {
	o       AuthorityOptions
	now     atomic.Pointer[issued]
	first   atomic.Pointer[[]string] // see FirstAddresses
	failure string                   // the last one that was logged
}

// issued holds the server's certificate and the root certificate that signed it.
type issued struct {
	server tls.Certificate
	root   *x509.Certificate
}

const (
	renewAfter = 245 * 24 * time.Hour // since the beginning of the server's certificate, which lasts a year
	renewCheck = 30 * time.Second     // time between two looks at the names and the clock
	renewAgain = 2 * time.Second      // after a failure
)

// NewAuthority returns an Authority that has no certificate before Start.
func NewAuthority(o AuthorityOptions) *Authority { return &Authority{o: o} }

// Start loads or creates the keys and the server's certificate. It returns a task for the caller to run. The task keeps
// renewing the certificate until its context is done, and logs and retries any failures. Send on the channel changed to
// make the task read the records again.
func (a *Authority) Start(ctx context.Context, r Records, changed <-chan struct{}) (task func(context.Context)) {
	wait := a.check(ctx, r)
	if s := a.now.Load(); s != nil && hasRSA(s.server) == a.o.ECDSA {
		a.o.Logger.Warn("the authority keeps its keys, although tls.authority_key names another kind", "hint", "devices rely on them")
	}
	return func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			case <-time.After(wait):
			}
			wait = a.check(ctx, r)
		}
	}
}

// check renews the certificate if necessary, and returns the delay until the next check.
func (a *Authority) check(ctx context.Context, r Records) time.Duration {
	err := a.renew(ctx, r, time.Now())
	if err == nil {
		a.failure = ""
		return renewCheck
	}
	if ctx.Err() == nil && err.Error() != a.failure {
		a.failure = err.Error()
		if errors.Is(err, errNotStored) {
			a.o.Logger.Warn("the new certificate is in use, and will be stored later", "err", err)
		} else {
			a.o.Logger.Error("certificate not issued", "err", err)
		}
	}
	return renewAgain
}

// renew activates the stored certificate, and replaces it if it expires soon or lacks one of the server's names. The
// new certificate takes effect even if it cannot be stored, so that a full disk does not lock devices out. A later call
// stores it.
func (a *Authority) renew(ctx context.Context, r Records, now time.Time) error {
	k, err := a.keys(ctx, r, now)
	if err != nil {
		return err
	}
	record := "servers/" + a.o.Node
	stored, version, err := r.Get(record)
	if err != nil {
		return err
	}
	c := a.current(k, stored)
	names := a.o.Names()
	if until, due := renewal(c, names, now); due {
		c, err = k.sign(names, plausible(now), until)
		if err != nil {
			return err
		}
		a.use(k, c)
		a.o.Logger.Info("certificate issued", "names", strings.Join(names, ","), "until", c.NotAfter)
	}
	if slices.Equal(c.Raw, stored) {
		return nil
	}
	if err := put(ctx, r, record, c.Raw, version); err != nil {
		return fmt.Errorf("%w: %w", errNotStored, err)
	}
	return nil
}

// put stores a record, with a timeout. The timeout deliberately excludes key generation, which can take a minute on a
// slow processor.
func put(ctx context.Context, r Records, name string, value []byte, version uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return r.Put(ctx, name, value, version)
}

// current returns an existing server certificate that was signed by the authority k, or nil if there is none. It
// prefers the certificate that is already in use. Failing that, it tries the DER certificate in the parameter stored,
// and puts that certificate into use.
func (a *Authority) current(k *authorityKeys, stored []byte) *x509.Certificate {
	if s := a.now.Load(); s != nil && s.root.Equal(k.root) {
		return s.server.Leaf
	}
	c, err := x509.ParseCertificate(stored)
	if err != nil || c.CheckSignatureFrom(k.root) != nil {
		return nil
	}
	a.use(k, c)
	return c
}

// renewal reports whether the server's certificate is due for renewal, and returns the expiry time to give the new
// certificate. The parameter old is the current certificate, or nil if there is none.
func renewal(old *x509.Certificate, names []string, now time.Time) (until time.Time, due bool) {
	lacksName := old == nil || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(old.DNSNames, name) })
	if now.Before(earliest()) {
		// The clock is not set, so the certificate must be valid at any time. It is renewed when the clock is set.
		return earliest().AddDate(authorityYears, 0, 0), lacksName
	}
	if old != nil && now.Before(old.NotBefore) {
		// The clock is wrong now, or it was wrong then. The new certificate is valid in both cases.
		return old.NotAfter, true
	}
	until = now.AddDate(1, 0, 0)
	if old == nil || !now.Before(old.NotBefore.Add(renewAfter)) {
		return until, true
	}
	// The clock may still be behind, so a new name must not shorten the certificate.
	until = clock.Later(until, old.NotAfter)
	return until, lacksName
}

// CreateKeys creates the keys if there are none. Start does that, too.
func (a *Authority) CreateKeys(ctx context.Context, r Records) error {
	_, err := a.keys(ctx, r, time.Now())
	return err
}

// keys reads the keys, and creates them if there are none.
func (a *Authority) keys(ctx context.Context, r Records, now time.Time) (*authorityKeys, error) {
	text, version, err := r.Get(keysRecord)
	if err != nil {
		return nil, err
	}
	if version == 0 {
		stored, err := newKeys(a.o.ECDSA, plausible(now))
		if err != nil {
			return nil, err
		}
		text, _ = json.Marshal(stored) // bytes always encode
		refused := put(ctx, r, keysRecord, text, 0)
		if text, version, err = r.Get(keysRecord); version == 0 { // another node may have been faster
			return nil, errors.Join(refused, err)
		}
	}
	return parseKeys(text)
}

// KeysKey is the catalog key under which the authority's private keys are stored.
const KeysKey = RecordPrefix + keysRecord

// JoinAuthority copies the authority keys of a standalone broker to the cluster that the broker joins. The cluster
// keeps its own keys if devices already rely on them. Unused cluster keys may be overwritten, since an empty node may
// have just generated them.
func JoinAuthority(ctx context.Context, broker, cluster Records) error {
	ours, version, err := broker.Get(keysRecord)
	if version == 0 {
		return err
	}
	var refused error
	for tried := uint64(0); ; tried = version {
		var theirs []byte
		switch theirs, version, err = cluster.Get(keysRecord); {
		case err != nil || slices.Equal(ours, theirs):
			return err
		case refused != nil && version == tried: // no other node was the reason
			return refused
		case version != 0:
			if wins, err := displaces(broker, cluster, ours, theirs); !wins {
				return err
			}
		}
		if refused = cluster.Put(ctx, keysRecord, ours, version); refused == nil {
			return nil
		}
	}
}

// displaces reports whether the broker's authority keys should replace the cluster's keys. The last two arguments are
// the encoded keys of the broker and of the cluster.
//
// A cluster with users keeps its keys. If only the broker has users, the broker's keys win. If neither has users, the
// older keys win, because a device may have pinned them.
func displaces(broker, cluster Records, ours, theirs []byte) (bool, error) {
	oursUsed, errOurs := broker.HasUsers()
	theirsUsed, errTheirs := cluster.HasUsers()
	a, errA := parseKeys(ours)
	b, errB := parseKeys(theirs)
	switch err := errors.Join(errOurs, errTheirs, errA, errB); {
	case err != nil:
		return false, err
	case oursUsed || theirsUsed:
		return !theirsUsed, nil
	}
	return a.root.NotAfter.Before(b.root.NotAfter), nil
}

func (a *Authority) use(k *authorityKeys, c *x509.Certificate) {
	a.now.Store(&issued{tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: k.server, Leaf: c}, k.root})
	var addresses []string
	for _, ip := range c.IPAddresses {
		if !ip.IsLoopback() {
			addresses = append(addresses, ip.String())
		}
	}
	if len(addresses) > 0 {
		a.first.CompareAndSwap(nil, &addresses)
	}
}

// FirstAddresses returns the server's initial IP addresses, excluding loopback. They come from the certificate stored
// before Start or, failing that, from the first new certificate that had an address.
func (a *Authority) FirstAddresses() []string {
	if first := a.first.Load(); first != nil {
		return *first
	}
	return nil
}

// Issued returns the server's certificate, and the authority's certificate as PEM. It returns nil and "" if nothing has
// been issued yet.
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
