// Package certs turns files of certificates, keys and revocation lists into the TLS configuration of a listener, and
// follows changes of the files.
//
// A Set contains all files of one listener. They are read and checked together (load.go): certificates with keys and
// OCSP responses (staple.go), and the authorities of clients with their revocation lists (crl.go). If there is an
// error, the previous set stays in use. watch.go notices changed files. clientnames.go creates user names and client
// identifiers from client certificates. Instead of files, acme.go or authority.go can provide certificates. peers.go
// serves the nodes of a cluster.
//
// The package does not listen and does not know MQTT. Start reading at Open.
package certs

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/follow"
)

// Clients says whether clients must send a certificate.
type Clients uint8

// Values of Clients.
const (
	None     Clients = iota // clients are not asked for a certificate
	Optional                // a certificate is optional, but must be valid
	Required                // a valid certificate is required
)

// Options configure the files of a set and the other TLS settings.
type Options struct {
	// Certificates of the server. The first is the default for clients that request no known name. At least one is
	// needed, or an Issuer.
	Certificates []Pair
	Issuer       Issuer
	// Chain is a PEM file with authorities. Missing intermediate certificates are taken from it. Optional.
	Chain string
	// ClientCA is a PEM file with the authorities for client certificates. It is required unless Clients is None.
	ClientCA string
	Clients  Clients
	// CRL lists optional files with revocation lists, in PEM or DER. Each list must be signed by an authority in
	// ClientCA, or by an intermediate authority that clients send.
	CRL []string
	// Lenient accepts clients if the revocation list of their authority is missing or outdated. Revoked certificates
	// are refused in any case.
	Lenient bool
	// MinVersion and MaxVersion limit the TLS version, as in tls.Config. They default to TLS 1.2 and the newest
	// version.
	MinVersion, MaxVersion uint16
	// Protocols are the ALPN protocols. Clients without ALPN are served. Clients that offer only other protocols are
	// refused, see OtherProtocols.
	Protocols []string
	// OtherProtocols serves clients that offer only other ALPN protocols, without selecting one.
	OtherProtocols bool
	// RSAKeyExchange enables the TLS 1.2 cipher suites with RSA key exchange, for clients that support nothing better.
	// At least one certificate must have an RSA key.
	RSAKeyExchange bool
	// Peers enables mutual TLS between peers: a single certificate acts as both server and client certificate, and
	// ClientCA holds the authorities of all peers, including this peer. Clients must be set to Required. Use Own and
	// VerifyPeer instead of Config.
	Peers bool
	// Username and ClientID are templates that derive these values from the client's certificate; see ParseTemplate. If
	// a template is empty, the client chooses the value.
	Username, ClientID string
	// Interval is the time between two checks for changed files. 0: they are read only by Reload.
	Interval time.Duration
	// Logger receives log messages, each with a "listener" attribute set to Name. The default is slog.Default().
	Logger *slog.Logger
	Name   string
}

// Issuer provides certificates in place of files: an ACME, or an Authority. Handshakes never wait for it; they use the
// certificates that it already has.
type Issuer interface {
	certificate(*tls.ClientHelloInfo) (*tls.Certificate, error)
	list() []Certificate
}

var errNotIssued = errors.New("the CA has not issued a certificate yet")

// Pair names the files of one server certificate.
type Pair struct {
	// Cert is a PEM file with the certificate, followed by any intermediate certificates. Key is a PEM file with the
	// private key. If Key is empty, the key is read from Cert.
	Cert, Key string
	// OCSP is a DER file with the OCSP response for the certificate, which is stapled. Optional.
	OCSP string
}

// Certificate describes a certificate of a set.
type Certificate struct {
	File     string
	Name     string // of its subject
	NotAfter time.Time
}

// Stats are counters and the state of a set.
type Stats struct {
	Reloads, Refused uint64        // successful and failed reloads
	Faulty           bool          // the current files have an error and are not in use
	Certificates     []Certificate // certificates of the server, in the configured order
}

// Set holds the certificates, keys and revocation lists of one listener. Its methods are safe for concurrent use.
type Set struct {
	now    atomic.Pointer[snapshot]
	config *tls.Config

	reloads, refused atomic.Uint64
	faulty           atomic.Bool

	mu         sync.Mutex // held during a reload; guards the fields below
	o          Options
	log        *slog.Logger
	seen       follow.Files // state of the files at the last attempt
	changed    bool         // they have changed since then
	lastFaults string       // the last errors that were logged
	trusted    func()       // see OnTrust
	due        time.Time    // time of the next warning; zero: never
}

// snapshot is the validated content of a Set's files at one moment. It is immutable once in use.
type snapshot struct {
	config         *tls.Config // for handshakes
	otherProtocols bool        // see Options.OtherProtocols
	user, id       *Template
	server         []Certificate
	issuer         Issuer                       // provides the certificates; if nil, server lists them
	weak           map[*x509.Certificate]string // by the first certificate of a chain, see weakSignature
	warnings       []string
	expiries       []expiry    // causes of future warnings
	until          time.Time   // when the first OCSP response expires; zero: there is none
	trust          [32]byte    // digest of what the checks of clients depend on
	clients        clientCheck // checks connected clients
	keys           [][32]byte  // session ticket keys, newest first
	keyCreated     time.Time   // when keys[0] was created
}

const (
	keyLife = 24 * time.Hour // how long a key encrypts session tickets
	maxKeys = 2              // number of keys that decrypt them
)

// Open loads the files named in o and returns a Set. On failure, the error is a fault.Faults that lists every problem.
func Open(o Options) (*Set, error) {
	s := &Set{}
	s.setOptions(o)
	p, seen, faults := load(o, time.Now())
	if len(faults) > 0 {
		return nil, faults
	}
	s.seen = seen
	p.setTicketKeys(time.Now(), nil)
	s.now.Store(p)
	s.config = &tls.Config{
		MinVersion: tls.VersionTLS12, // the configurations returned below have their own
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			p := s.now.Load()
			if acme, ok := p.issuer.(*ACME); ok && isChallenge(h.SupportedProtos) {
				return acme.challengeConfig(), nil
			}
			p.noteFlaws(h)
			known := func(protocol string) bool { return slices.Contains(p.config.NextProtos, protocol) }
			if p.otherProtocols && len(h.SupportedProtos) > 0 && !slices.ContainsFunc(h.SupportedProtos, known) {
				c := p.config.Clone()
				c.NextProtos = nil
				return c, nil
			}
			return p.config, nil
		},
	}
	s.warn(p)
	return s, nil
}

func (s *Set) setOptions(o Options) {
	s.o = o
	s.log = cmp.Or(o.Logger, slog.Default()).With("listener", o.Name)
}

// Config returns the TLS configuration for a listener. The same value stays valid across reloads, and always uses the
// current certificates.
func (s *Set) Config() *tls.Config { return s.config }

// Reload reads the files again. If one has an error, nothing changes; the failure is counted and logged, and
// returned as a fault.Faults.
func (s *Set) Reload() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reload(true, s.log)
}

// Retry reloads the files if they have changed or the last attempt failed. It returns errors without logging them.
func (s *Set) Retry() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.changed && !s.faulty.Load() && !s.seen.Differs() {
		return nil
	}
	return s.reload(true, slog.New(slog.DiscardHandler))
}

// Prepared is a pending change to the options of a Set, with the files already read and validated. Commit applies it.
type Prepared struct {
	s    *Set
	o    Options
	next *snapshot
	seen follow.Files
}

// Prepare reads the files for new options. They take effect with Commit. The error is a fault.Faults, which is
// neither logged nor counted.
func (s *Set) Prepare(o Options) (*Prepared, error) {
	next, seen, faults := load(o, time.Now())
	if len(faults) > 0 {
		return nil, faults
	}
	return &Prepared{s, o, next, seen}, nil
}

// Commit puts the files and the options into effect. Watch uses a new Interval after its next check.
func (p *Prepared) Commit() {
	p.s.mu.Lock()
	defer p.s.mu.Unlock()
	p.s.setOptions(p.o)
	p.s.apply(p.next, p.seen)
}

// reload loads the files and puts them into effect if they are valid. The parameter asked is true for an explicitly
// requested reload, whose errors are always logged. Otherwise errors are logged only if they differ from the last
// attempt. The caller holds mu.
func (s *Set) reload(asked bool, log *slog.Logger) error {
	p, seen, faults := load(s.o, time.Now())
	if len(faults) > 0 {
		s.faulty.Store(true)
		if text := faults.Error(); asked || text != s.lastFaults {
			s.lastFaults = text
			s.refused.Add(1)
			for _, f := range faults {
				log.Error("certificates not reloaded, keeping the previous ones", "err", f.String(), "hint", f.Hint)
			}
		}
		s.seen = seen
		s.changed = false
		return faults
	}
	s.apply(p, seen)
	return nil
}

func (s *Set) apply(p *snapshot, seen follow.Files) {
	now := time.Now()
	old := s.now.Load()
	p.setTicketKeys(now, old)
	s.now.Store(p)
	s.seen = seen
	s.changed = false
	s.lastFaults = ""
	s.faulty.Store(false)
	s.reloads.Add(1)
	var names []string
	for _, c := range p.certificates() {
		names = append(names, c.Name)
	}
	days := int(cmp.Or(s.NotAfter(), now).Sub(now) / (24 * time.Hour))
	s.log.Info("certificates reloaded", "names", strings.Join(names, ", "), "days_left", days, "sessions_kept", p.trust == old.trust)
	s.warn(p)
	if p.trust != old.trust && s.trusted != nil {
		s.trusted()
	}
}

// OnTrust registers f to be called when the rules for client certificates change, so that connected clients can be
// checked again with Trusts. f must not call methods of the Set.
func (s *Set) OnTrust(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trusted = f
}

// setTicketKeys sets the snapshot's TLS session ticket keys. It normally carries over the keys of the old snapshot, and
// adds a new key when a rotation is due.
//
// If the rules for client certificates have changed, the old keys are dropped. Otherwise a client could escape the new
// rules by resuming a session, which skips certificate verification. Keys and rules are kept in the same tls.Config, so
// they always change together.
func (p *snapshot) setTicketKeys(now time.Time, old *snapshot) {
	var keys [][32]byte
	if old != nil && old.trust == p.trust {
		keys = old.keys
		p.keyCreated = old.keyCreated
	}
	if len(keys) == 0 || now.Sub(p.keyCreated) >= keyLife {
		var k [32]byte
		rand.Read(k[:]) // it never fails
		keys = append([][32]byte{k}, keys[:min(len(keys), maxKeys-1)]...)
		p.keyCreated = now
	}
	p.keys = keys
	p.config.SetSessionTicketKeys(keys)
}

// rotateKeys replaces the snapshot with a copy that has a new session ticket key. The caller holds mu.
func (s *Set) rotateKeys(now time.Time) {
	old := s.now.Load()
	p := *old
	p.config = old.config.Clone()
	p.setTicketKeys(now, old)
	s.now.Store(&p)
}

// Stats returns the counters and the state.
func (s *Set) Stats() Stats {
	return Stats{Reloads: s.reloads.Load(), Refused: s.refused.Load(), Faulty: s.faulty.Load(), Certificates: s.now.Load().certificates()}
}

// NotAfter returns the earliest expiry time of the server's certificates, or the zero time if there is no certificate
// yet.
func (s *Set) NotAfter() (first time.Time) {
	for _, c := range s.now.Load().certificates() {
		first = earlier(first, c.NotAfter)
	}
	return first
}

func (p *snapshot) certificates() []Certificate {
	if p.issuer != nil {
		return p.issuer.list()
	}
	return p.server
}
