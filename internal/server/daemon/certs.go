package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/certs"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// listenerCerts holds the certificates of one listener.
type listenerCerts struct {
	url  string
	set  *certs.Set
	stop func() // ends the watching of its files; nil: not watched yet
}

// openCerts reads the certificates of the listeners and of the HTTP server.
func (d *daemon) openCerts() (stop func(), err error) {
	if d.issuer, err = openIssuer(d.Started, d.Log); err == nil {
		d.certs, d.web, err = openCerts(d.Started, d.issuer, d.Log)
	}
	return func() {}, err
}

// openIssuer returns the source of certificates for listeners without a certificate file: ACME, the broker's own
// authority, or nil.
func openIssuer(c config.Config, log *slog.Logger) (certs.Issuer, error) {
	switch acme := len(c.ACME.Domains) > 0; {
	case acme && c.TLS.Authority:
		return nil, fault.New("tls.authority and acme.domains both provide listener certificates", "remove one of them")
	case acme:
		return openACME(c, log)
	case !c.TLS.Authority:
		return nil, nil
	case c.Durability == "memory":
		return nil, fault.New("tls.authority needs a data directory for its keys", "choose a `durability` other than memory")
	}
	return newAuthority(c, log), nil
}

// issued reports whether a listener's certificates come from the issuer.
func issued(l config.Listener) bool { return l.TLS != nil && len(l.TLS.Cert) == 0 }

// openCerts reads the certificates of all listeners and of the HTTP server. A set is nil if there is no TLS. The error
// is a fault.Faults.
func openCerts(cfg config.Config, issuer certs.Issuer, log *slog.Logger) (all []listenerCerts, web *certs.Set, err error) {
	var faults fault.Faults
	open := func(name string, o certs.Options) *certs.Set {
		set, err := certs.Open(o)
		faults = append(faults, certFaults(name, err)...)
		return set
	}
	for _, l := range cfg.Listeners {
		if l.TLS != nil {
			all = append(all, listenerCerts{url: l.URL, set: open("listener "+l.URL, certOptions(l, issuer, log))})
		}
	}
	switch o := webCerts(cfg, log); {
	case cfg.HTTP.Cert != "":
		web = open("http", o)
	case cfg.HTTP.Key != "":
		faults = append(faults, fault.Fault{
			Where: "http.key",
			What:  "the key has no certificate",
			Hint:  "set `cert` in the http section",
		})
	case cfg.HTTP.Authority && cfg.TLS.Authority:
		o.Certificates = nil
		o.Issuer = issuer
		if a, ok := issuer.(*certs.Authority); ok && cfg.Node != "" {
			o.Issuer = a.WithStandIn()
		}
		web = open("http", o)
	case cfg.HTTP.Authority:
		faults = append(faults, fault.Fault{
			Where: "http.authority",
			What:  "there is no built-in CA",
			Hint:  "set `cert` and `key` in the http section, or enable a broker's built-in CA with `authority: true` in the tls section",
		})
	}
	return all, web, faults.Err()
}

// certFaults converts an error from loading certificates to a list of faults. The parameter name is used as the
// location of any fault that does not mention a file.
func certFaults(name string, err error) (all fault.Faults) {
	fs, _ := errors.AsType[fault.Faults](err)
	for _, f := range fs {
		f.Where = cmp.Or(f.Where, name)
		all = append(all, f)
	}
	return all
}

func certOptions(l config.Listener, issuer certs.Issuer, log *slog.Logger) certs.Options {
	t := l.TLS
	o := certs.Options{
		Chain:          t.Chain,
		ClientCA:       t.ClientCA,
		Clients:        clientCerts()[t.ClientCerts],
		CRL:            t.CRL,
		Lenient:        t.CRLMode == "lenient",
		MinVersion:     tlsVersions()[t.MinVersion],
		MaxVersion:     tlsVersions()[t.MaxVersion],
		RSAKeyExchange: t.RSAKeyExchange,
		Protocols:      []string{"mqtt"},
		OtherProtocols: true,
		Username:       t.UsernameFrom,
		ClientID:       t.ClientIDFrom,
		Interval:       t.Reload,
		Logger:         log,
		Name:           l.URL,
	}
	if l.URL[0] == 'w' {
		o.Protocols = []string{"http/1.1"} // the WebSocket handshake needs it
		o.OtherProtocols = false
	}
	if issued(l) {
		o.Issuer = issuer
	}
	for i, c := range t.Cert {
		p := certs.Pair{Cert: c}
		if i < len(t.Key) {
			p.Key = t.Key[i]
		}
		if i < len(t.OCSP) {
			p.OCSP = t.OCSP[i]
		}
		o.Certificates = append(o.Certificates, p)
	}
	return o
}

func clientCerts() map[string]certs.Clients {
	return map[string]certs.Clients{"none": certs.None, "optional": certs.Optional, "required": certs.Required}
}

func tlsVersions() map[string]uint16 {
	return map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}
}

// addCertificates sets up TLS on the broker's listeners ls. The last argument holds the certificates: one entry for
// each listener that uses TLS, in the order of the listeners.
func addCertificates(ls []broker.Listener, c config.Config, all []listenerCerts) {
	for i, l := range c.Listeners {
		if l.TLS == nil {
			continue
		}
		set := all[0].set
		all = all[1:]
		ls[i].TLS = set.Config()
		ls[i].Identify = set.Identify
		ls[i].CertificateEnd = set.NotAfter
		ls[i].RevocationEnd = set.ListsEnd
		ls[i].Trusts = set.Trusts // even without client certificates, because a reload may require them
		ls[i].CertificateFault = func() bool { return set.Stats().Faulty }
	}
}

// prepareCerts reads the certificates of the listeners in a new configuration. An existing listener keeps its
// certs.Set. Calling commit puts the new certificates into effect.
func (d *daemon) prepareCerts(next config.Config) (all []listenerCerts, commit func(), err error) {
	var faults fault.Faults
	var prepared []*certs.Prepared
	unused := slices.Clone(d.certs)
	for _, l := range next.Listeners {
		if l.TLS == nil {
			continue
		}
		s := listenerCerts{url: l.URL}
		o := certOptions(l, d.issuer, d.Log)
		if i := slices.IndexFunc(unused, func(x listenerCerts) bool { return x.url == l.URL }); i < 0 {
			s.set, err = certs.Open(o)
		} else {
			var p *certs.Prepared
			s = unused[i]
			unused = slices.Delete(unused, i, i+1)
			p, err = s.set.Prepare(o)
			prepared = append(prepared, p)
		}
		all = append(all, s)
		faults = append(faults, certFaults("listener "+l.URL, err)...)
	}
	return all, func() {
		for _, s := range unused {
			s.stop()
		}
		for _, p := range prepared {
			p.Commit()
		}
		d.certsMu.Lock()
		d.certs = all
		d.certsMu.Unlock()
		d.watchNewCerts()
	}, faults.Err()
}

// currentCerts returns the certificates of the listeners. Any goroutine may call it, and read their url and set.
func (d *daemon) currentCerts() []listenerCerts {
	d.certsMu.Lock()
	defer d.certsMu.Unlock()
	return d.certs
}

// refreshCerts reloads the changed certificates of each listener separately.
func (d *daemon) refreshCerts() error {
	var faults fault.Faults
	for _, s := range d.certs {
		faults = append(faults, certFaults("listener "+s.url, s.set.Retry())...)
	}
	if d.web != nil {
		faults = append(faults, certFaults("http", d.web.Retry())...)
	}
	return faults.Err()
}

// watchCerts reads certificates again when their files change.
func (d *daemon) watchCerts() (stop func(), err error) {
	d.watchNewCerts()
	stopWeb := func() {}
	if d.web != nil {
		stopWeb = background.Start(context.Background(), d.web.Watch)
	}
	return func() {
		stopWeb()
		for _, s := range d.certs {
			s.stop()
		}
	}, nil
}

// watchNewCerts watches the files of the listeners' certificates that are not watched yet.
func (d *daemon) watchNewCerts() {
	for i, s := range d.certs {
		if s.stop == nil {
			s.set.OnTrust(d.Broker.RevalidateClients)
			d.certs[i].stop = background.Start(context.Background(), s.set.Watch)
		}
	}
}
