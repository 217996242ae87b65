package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/fault"
	"github.com/myelin-mqtt/myelin/internal/yamlfile"
	"go.yaml.in/yaml/v3"
)

// listeners reads the list of listeners. Each is a URL, or a mapping with `url` and further settings.
func (f file) listeners(k Key, n *yaml.Node) {
	const try = "write a list of lines such as `- tcp://127.0.0.1:1883`"
	if n.Kind != yaml.SequenceNode {
		f.fault(n, "listeners: expected a list, got "+yamlfile.Describe(n), try)
		return
	}
	if len(n.Content) == 0 {
		f.fault(n, "listeners: the list is empty", try)
		return
	}
	f.begin(k, fromFile)
	for _, item := range n.Content {
		switch {
		case item.Kind == yaml.ScalarNode && item.ShortTag() == "!!str":
			f.put(k, item.Value, f.at(item))
		case item.Kind == yaml.MappingNode:
			f.listener(k, item)
		default:
			f.fault(item, "listeners: expected a URL, or `url: ...`, in each item, got "+yamlfile.Describe(item), try)
		}
	}
}

// listener reads a listener that is written as a mapping.
func (f file) listener(k Key, item *yaml.Node) {
	own := map[string]*section{}
	var methods []string
	var systemd string
	before, urls := len(f.cfg.Listeners), 0
	f.pairs(item, "a listener", func(key, val *yaml.Node) {
		switch {
		case slices.Contains(ownSections(), key.Value):
			own[key.Value] = f.ownSection(key.Value, key, val)
		case key.Value == "authentication":
			methods = f.methods(val)
		case key.Value == "systemd" && val.Kind == yaml.ScalarNode && !isNull(val):
			systemd = val.Value
		case key.Value != "url":
			urls++ // it may be a misspelled url
			f.fault(key, "unknown key "+fault.Quote(key.Value)+" of a listener",
				fault.Suggest(key.Value, append(ownSections(), "url", "authentication", "systemd"),
					"a listener has `url`, `authentication`, `systemd`, `"+strings.Join(ownSections(), "`, `")+"`"))
		case val.Kind != yaml.ScalarNode || val.ShortTag() != "!!str":
			urls++
			f.fault(val, "listeners: expected text for url, got "+yamlfile.Describe(val), "write a URL such as tcp://127.0.0.1:1883")
		default:
			urls++
			f.put(k, val.Value, f.at(val))
		}
	})
	if urls == 0 {
		f.fault(item, "listeners: an item without `url`", "add `url: tcp://127.0.0.1:1883` to it, or remove it")
	}
	if len(f.cfg.Listeners) > before {
		f.own[len(f.own)-1] = own
		f.cfg.Listeners[before].Authentication = methods
		f.cfg.Listeners[before].Systemd = systemd
	}
}

// methods reads a listener's own authentication methods.
func (f file) methods(n *yaml.Node) []string {
	k, _ := f.key("authentication.methods")
	var all []string
	if n.Kind == yaml.SequenceNode {
		for _, x := range n.Content {
			all = append(all, x.Value)
		}
	}
	if len(all) == 0 {
		f.fault(n, "authentication of a listener: expected a list of methods, got "+yamlfile.Describe(n),
			"write one such as "+k.sample()+"; each method is configured in its own section")
		return nil
	}
	words, what, hint := k.words(strings.Join(all, ","))
	if what != "" {
		f.fault(n, what, hint)
	}
	return words
}

// ownSections returns the sections that a listener can override.
func ownSections() []string { return []string{"tls", "access", "socket", "quotas"} }

// ownSection reads a section of a listener or user. It has the same keys as the general section.
func (f file) ownSection(name string, key, val *yaml.Node) *section {
	s := &section{at: f.at(key), places: map[string]origin{}}
	if isNull(val) {
		return s // all its keys are commented out
	}
	f.pairs(val, "section "+name+" of a listener", func(key, val *yaml.Node) {
		k, ok := f.key(name + "." + key.Value)
		if !ok {
			f.unknown(key, name)
			return
		}
		k.clear(&s.cfg)
		for _, v := range f.values(k, val) {
			if what, hint := k.set(&s.cfg, v); what != "" {
				f.fault(val, what, hint)
			}
		}
		s.keys = append(s.keys, k)
		s.places[k.Name] = f.at(key)
	})
	return s
}

// mergeListeners merges the sections access and socket with each listener's own.
func (l *loader) mergeListeners() {
	for i, own := range l.own {
		if s := own["access"]; s != nil {
			l.cfg.Listeners[i].Access = new(l.with(s).Access)
		}
		if s := own["socket"]; s != nil {
			l.cfg.Listeners[i].Socket = new(l.with(s).Socket)
		}
	}
}

// ParsePrefix reads an address, or a network with the length of its prefix.
func ParsePrefix(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, err
	}
	return p.Masked(), nil
}

// mergeTLS merges section tls with each TLS listener's own section. A listener with its own certificate does not
// inherit the general key.
func (l *loader) mergeTLS() {
	for i := range l.cfg.Listeners {
		n := &l.cfg.Listeners[i]
		var own *section
		o := origin{where: "listeners"}
		if i < len(l.own) {
			own, o = l.own[i]["tls"], l.origin[i]
		}
		if !n.secure() {
			if own != nil {
				l.fault(own.at, fmt.Sprintf("listeners: %s has a section tls, but does not use TLS", fault.Quote(n.URL)),
					"write tls:// instead of tcp://, or wss:// instead of ws://")
			}
			continue
		}
		merged := l.cfg
		if own != nil {
			if slices.ContainsFunc(own.keys, func(k Key) bool { return k.Name == "tls.cert" }) {
				merged.TLS.Key, merged.TLS.OCSP = nil, nil
			}
			for _, k := range own.keys {
				k.Value(&merged).Set(k.Value(&own.cfg))
			}
			o = own.at
		}
		t := merged.TLS
		n.TLS = &t
		l.checkTLS(o, n)
	}
}

func (n Listener) secure() bool {
	return strings.HasPrefix(n.URL, "tls:") || strings.HasPrefix(n.URL, "wss:")
}

// checkTLS reports TLS settings that are incomplete or contradict each other.
func (l *loader) checkTLS(o origin, n *Listener) {
	t := n.TLS
	bad := func(what, hint string) { l.fault(o, "listeners: "+fault.Quote(n.URL)+" "+what, hint) }
	switch k, c, s := len(t.Key), len(t.Cert), len(t.OCSP); {
	case c == 0 && len(l.cfg.ACME.Domains) > 0: // ACME provides the certificates
	case c == 0:
		bad("has no certificate",
			"give `cert` and `key` in a section `tls`, of the listener or for all, or with --tls-cert and --tls-key; "+
				"or name `domains` in section `acme`")
	case slices.Contains(t.Cert, "") || slices.Contains(t.Key, ""):
		bad("has a certificate or a key without a name", "name the file")
	case k > 0 && k != c:
		bad(fmt.Sprintf("has %d certificates and %d keys", c, k),
			"give one key for each certificate, in the same order, or none if the keys are in the certificate files")
	case s > 0 && s != c:
		bad(fmt.Sprintf("has %d certificates and %d OCSP responses", c, s),
			`give one for each certificate, in the same order, "" where there is none`)
	}
	switch {
	case t.ClientCerts != "none" && t.ClientCA == "":
		bad("asks clients for certificates, but trusts no authority", "name its file as `client_ca`")
	case t.ClientCerts == "none" && (t.ClientCA != "" || len(t.CRL) > 0 || t.UsernameFrom != "" || t.ClientIDFrom != ""):
		bad("has settings for client certificates, but does not ask for one", "write required or optional for `client_certs`")
	case t.ClientCerts == "optional" && t.ClientIDFrom != "":
		bad("takes client identifiers from optional certificates: a client without one could use a device's identifier",
			"write `client_certs: required`, and another listener for clients without a certificate")
	}
	if t.MaxVersion < t.MinVersion {
		bad("has a max_version below its min_version", "")
	}
	if t.RSAKeyExchange && t.MinVersion == "1.3" {
		bad("allows RSA key exchange, which TLS 1.3 does not have", "write 1.2 for `min_version`")
	}
}
