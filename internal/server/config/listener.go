package config

import (
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/resolve"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// listenerSource says where a listener was given, and holds its own sections by name.
type listenerSource struct {
	at  Fault
	own map[string]*section
}

// addListener adds a listener if its URL is valid.
func (l *loader) addListener(n Listener, from listenerSource) {
	if what, hint := checkURL(n.URL); what != "" {
		l.fault(from.at, "listeners: "+what, hint)
		return
	}
	l.cfg.Listeners = append(l.cfg.Listeners, n)
	l.listeners = append(l.listeners, from)
}

// readListeners reads the list of listeners. Each is a URL, or a mapping with `url` and further settings.
func (l *loader) readListeners(n *yaml.Node) {
	const try = "write a list of lines such as `- tcp://127.0.0.1:1883`"
	if n.Kind != yaml.SequenceNode {
		l.fault(l.at(n), "listeners: expected a list, got "+yamlfile.Describe(n), try)
		return
	}
	if len(n.Content) == 0 {
		l.fault(l.at(n), "listeners: the list is empty", try)
	}
	l.cfg.Listeners = nil
	l.listeners = nil
	for _, item := range n.Content {
		switch {
		case item.Kind == yaml.ScalarNode && item.ShortTag() == "!!str":
			l.addListener(Listener{URL: item.Value}, listenerSource{at: l.at(item)})
		case item.Kind == yaml.MappingNode:
			l.readListener(item)
		default:
			l.fault(l.at(item), "listeners: expected a URL, or `url: ...`, in each item, got "+yamlfile.Describe(item), try)
		}
	}
}

// readListener reads a listener that is written as a mapping.
func (l *loader) readListener(item *yaml.Node) {
	var n Listener
	from := listenerSource{at: l.at(yamlfile.At(item, "url")), own: map[string]*section{}}
	before := len(l.faults)
	methods, _ := setting.Find(l.keys, "authentication.methods")
	l.add(yamlfile.Walk(l.file, item, setting.Keys(reflect.TypeOf(n)), "", func(k setting.Key, key, val *yaml.Node) {
		switch {
		case k.Kind == setting.Other:
			from.own[k.Name] = l.readSection(k.Name, key, val)
		case k.Name != "authentication":
			l.add(yamlfile.Set(l.file, k, val, &n))
		case val.Kind != yaml.SequenceNode || len(val.Content) == 0:
			l.fault(l.at(val), "authentication of a listener: expected a list of methods, got "+yamlfile.Describe(val),
				"write one such as "+methods.Example()+"; each method is configured in its own section")
		default:
			methods.Index = k.Index
			l.add(yamlfile.Set(l.file, methods, val, &n))
		}
	}))
	if n.URL != "" {
		l.addListener(n, from)
	} else if len(l.faults) == before { // else the key may be misspelled, which is reported
		l.fault(from.at, "listeners: an item without `url`", "add `url: tcp://127.0.0.1:1883` to it, or remove it")
	}
}

// mergeListeners merges the general sections with each listener's own.
func (l *loader) mergeListeners() {
	for i, from := range l.listeners {
		n := &l.cfg.Listeners[i]
		l.cfg.Source.Listeners = append(l.cfg.Source.Listeners, from.at)
		if s := from.own["access"]; s != nil {
			n.Access = new(l.cfg.with(s).Access)
		}
		if s := from.own["socket"]; s != nil {
			n.Socket = new(l.cfg.with(s).Socket)
		}
		if s := from.own["quotas"]; s != nil {
			l.checkBounds(s)
			n.Quotas = new(l.cfg.with(s).Quotas)
		}
		general := l.cfg
		at := from.at
		own := from.own["tls"]
		if own != nil {
			at = own.at
			for _, key := range []string{"tls.authority", "tls.authority_key", "tls.names"} {
				if place, ok := own.places[key]; ok {
					l.fault(place, key+": all listeners share one CA", "move it to the top-level tls section")
				}
			}
			if _, ok := own.places["tls.cert"]; ok { // its own certificate does not inherit the general key
				general.TLS.Key = nil
				general.TLS.OCSP = nil
			}
		}
		if n.secure() {
			n.TLS = new(general.with(own).TLS)
			l.checkTLS(at, n)
		} else if own != nil {
			l.fault(at, fmt.Sprintf("listeners: %s has a tls section but does not use TLS", fault.Quote(n.URL)),
				"write tls:// instead of tcp://, or wss:// instead of ws://")
		}
	}
}

// String returns the URL.
func (n Listener) String() string { return n.URL }

// Local reports whether only this machine can reach the listener.
func (n Listener) Local() bool {
	u, err := url.Parse(n.URL)
	return err == nil && (u.Scheme == "unix" || resolve.IsLoopback(u.Hostname()))
}

// NamesUsers reports whether the listener takes user names from certificates.
func (n Listener) NamesUsers() bool { return n.TLS != nil && n.TLS.UsernameFrom != "" }

// AllowsAnonymous reports whether the listener's methods accept clients without credentials.
func (n Listener) AllowsAnonymous(c Config) bool {
	methods := n.Settings(c).Authentication.Methods
	return len(methods) == 0 || slices.Contains(methods, auth.Anonymous)
}

// Unguarded reports whether no setting says which clients the listener accepts: it has no authentication method, not
// even `anonymous`, and requires no certificate.
func (n Listener) Unguarded(c Config) bool {
	return !c.StoredUsers && len(n.Settings(c).Authentication.Methods) == 0 && !n.requiresCertificate()
}

func (n Listener) requiresCertificate() bool { return n.TLS != nil && n.TLS.ClientCerts == "required" }

// Authenticates reports whether any listener checks credentials.
func (c Config) Authenticates() bool {
	checking := slices.DeleteFunc(auth.Names(), func(method string) bool { return method == auth.Anonymous })
	usesCertificates := func(n Listener) bool { return n.requiresCertificate() || n.NamesUsers() }
	return c.StoredUsers || c.UsesMethod(checking...) || slices.ContainsFunc(c.Listeners, usesCertificates)
}

// UsesMethod reports whether one of the methods of authentication is configured, in general or for a listener.
func (c Config) UsesMethod(names ...string) bool {
	all := slices.Clone(c.Authentication.Methods)
	for _, l := range c.Listeners {
		all = append(all, l.Authentication...)
	}
	return slices.ContainsFunc(all, func(m string) bool { return slices.Contains(names, m) })
}

func (n Listener) secure() bool {
	return strings.HasPrefix(n.URL, "tls:") || strings.HasPrefix(n.URL, "wss:")
}

// checkTLS reports TLS settings that are incomplete or contradict each other.
func (l *loader) checkTLS(o Fault, n *Listener) {
	t := n.TLS
	bad := func(what, hint string) { l.fault(o, "listeners: "+fault.Quote(n.URL)+" "+what, hint) }
	certs := len(t.Cert)
	keys := len(t.Key)
	responses := len(t.OCSP)
	switch {
	case certs == 0 && (len(l.cfg.ACME.Domains) > 0 || t.Authority): // an issuer provides the certificates
	case certs == 0:
		bad("has no certificate",
			"set `cert` and `key` in the listener's or the top-level `tls` section, or use --tls-cert and --tls-key; "+
				"or set `domains` in the `acme` section; or let the broker issue one with --tls-authority")
	case slices.Contains(t.Cert, "") || slices.Contains(t.Key, ""):
		bad("has a certificate or key with an empty file name", "name the file")
	case keys > 0 && keys != certs:
		bad(fmt.Sprintf("has %d certificates and %d keys", certs, keys),
			"give one key for each certificate, in the same order, or none if the keys are in the certificate files")
	case responses > 0 && responses != certs:
		bad(fmt.Sprintf("has %d certificates and %d OCSP responses", certs, responses),
			`give one response for each certificate, in the same order; use "" for a certificate without one`)
	}
	hasClientSettings := t.ClientCA != "" || len(t.CRL) > 0 || t.UsernameFrom != "" || t.ClientIDFrom != ""
	switch {
	case t.ClientCerts != "none" && t.ClientCA == "":
		bad("requests client certificates but trusts no CA", "set `client_ca` to the CA file")
	case t.ClientCerts == "none" && hasClientSettings:
		bad("has client certificate settings but does not request a certificate", "write required or optional for `client_certs`")
	case len(t.Roles) > 0 && t.UsernameFrom == "":
		bad("assigns roles to certificate users but does not take user names from certificates", "write `username_from: cn`")
	case t.ClientCerts == "optional" && t.ClientIDFrom != "":
		bad("takes client IDs from optional certificates: a client without one could use a device's ID",
			"write `client_certs: required`, and add another listener for clients without a certificate")
	}
	if t.MaxVersion < t.MinVersion {
		bad("has a max_version below its min_version", "")
	}
	if t.RSAKeyExchange && t.MinVersion == "1.3" {
		bad("allows RSA key exchange, which TLS 1.3 does not support", "write 1.2 for `min_version`")
	}
}
