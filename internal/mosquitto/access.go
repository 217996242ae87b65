package mosquitto

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// implicit reports whether l is the default listener that Mosquitto opens when the file defines no listener.
func (c *conversion) implicit(l *listener) bool {
	return l == c.first && l.own["port"].key == "" && l.own["bind_address"].key == "" && len(c.listeners) == 0
}

// empty reports whether a line names an empty file.
func (c *conversion) empty(l line) bool {
	text, err := readable.File(c.path(l.text()), maxFile)
	return err == nil && len(bytes.TrimSpace(text)) == 0
}

// anonymous reports whether a listener accepts clients without a user name.
func (c *conversion) anonymous(l *listener) bool {
	said := l.applied["allow_anonymous"]
	implicit := c.implicit(l)
	if said.key != "" {
		if implicit && !said.yes() {
			c.note(said, "Mosquitto ignores this line without a `listener` in version 2.0; Myelin does not")
		}
		return said.yes()
	}
	if l == c.first && c.perListener && !implicit {
		c.note(l.at, "anonymous clients are refused, as in Mosquitto 2.1. Version 2.0 accepts them here: "+
			"add `allow_anonymous true` for that")
	}
	return implicit
}

// access translates the authentication of a listener.
func (c *conversion) access(l *listener) *obstacle {
	s, o := c.securityFor(l)
	if o != nil {
		return o
	}
	l.applied = s
	users := s["password_file"]
	anonymous := c.anonymous(l)
	switch subject := l.own["use_subject_as_username"]; {
	case s[dynamicPlugin].key != "":
		return c.dynamicAccess(l, anonymous)
	case l.namesFromCertificates() && subject.yes() && !l.own.is("use_identity_as_username") && s["acl_file"].key != "":
		return &obstacle{subject, "its ACL uses whole certificate subjects as user names, but Myelin uses only part of them. See " +
			"`username_from` in docs/tasks/tls.md, and adapt the rules"}
	case l.namesFromCertificates():
		l.methods = []string{"certificate"}
	case users.key != "":
		file := scalar(c.file(users))
		if c.empty(users) {
			c.note(users, "Myelin does not start with an empty password file: add a user with `myelin passwd`, or remove the line")
		}
		if before, other := c.settings["authentication.password_file"]; other && before.value != file {
			return &obstacle{users, "Myelin has only one password file, " + before.value + ". " +
				"Add this file's users to it with `myelin passwd`"}
		}
		c.set("authentication.password_file", file, users)
		l.methods = []string{"password_file"}
		if anonymous {
			l.methods = append(l.methods, "anonymous")
		}
	case !anonymous:
		return &obstacle{l.at, "Mosquitto accepts no client on it, because there is neither a password_file nor `allow_anonymous true`. " +
			"Set in `authentication` who may connect"}
	}
	return nil
}

// finishMethods sets the authentication methods globally if all listeners use the same methods, and per listener
// otherwise.
func (c *conversion) finishMethods() {
	if !slices.ContainsFunc(c.open, func(l *listener) bool { return slices.Contains(l.methods, "password_file") }) {
		delete(c.settings, "authentication.password_file")
	}
	same := !slices.ContainsFunc(c.open, func(l *listener) bool { return !slices.Equal(l.methods, c.open[0].methods) })
	if m := c.open[0].methods; same && len(m) > 0 {
		c.set("authentication.methods", "["+strings.Join(m, ", ")+"]", line{})
	}
	if i := slices.IndexFunc(c.open, (*listener).admitsStrangers); same && i >= 0 {
		c.set("allow_unauthenticated", "true", c.open[i].applied["allow_anonymous"])
	}
	for _, l := range c.open {
		c.admitsAnonymous = c.admitsAnonymous || len(l.methods) == 0 || slices.Contains(l.methods, "anonymous")
		switch {
		case same:
			l.methods = nil
		case len(l.methods) == 0:
			l.methods = []string{"anonymous"}
			why := "other listeners check user names, so a client that sends one is refused here"
			if c.settings["authentication.password_file"].value != "" {
				l.methods = []string{"password_file", "anonymous"}
				why = "other listeners check passwords, so a client that sends a user name needs the right password here, too"
			}
			c.note(l.at, "%s", why)
		}
	}
}

// admitsStrangers reports whether a listener accepts clients from other machines without any credentials.
func (l *listener) admitsStrangers() bool {
	isLocal := l.port == "0" || l.host == "localhost" || net.ParseIP(l.host).IsLoopback()
	needsCertificate := l.secure() && l.own.is("require_certificate")
	return len(l.methods) == 0 && !isLocal && !needsCertificate
}

// finishShared translates options that are global in Myelin, but belong to a listener in Mosquitto.
func (c *conversion) finishShared() {
	c.finishAliases("max_topic_alias", "limits.topic_alias_maximum", 10)
	c.finishAliases("max_topic_alias_broker", "limits.topic_alias_outbound", 0) // version 2.0 sets none
	for _, l := range c.open {
		s := l.applied
		c.noteEach(s, "Go's TLS does not support pre-shared keys. Use client certificates (docs/tasks/tls.md)", "psk_file")
		c.noteEach(s, ownIdentifiers, "auto_id_prefix")
		z, ok := s["allow_zero_length_clientid"]
		if !ok {
			continue
		}
		if before, other := c.settings["allow_empty_client_id"]; other && before.value != fmt.Sprint(z.yes()) {
			c.note(z, "`allow_empty_client_id` applies to all listeners and is false because one listener disabled it")
			c.set("allow_empty_client_id", "false", before.from)
			continue
		}
		c.set("allow_empty_client_id", fmt.Sprint(z.yes()), z)
	}
}

// finishAliases translates a limit on topic aliases, which is per listener in Mosquitto but global in Myelin. It uses
// the lowest value of any listener. The arguments are the name of Mosquitto's option, the name of Myelin's setting, and
// Mosquitto's default value.
func (c *conversion) finishAliases(option, key string, usual int64) {
	of := func(l *listener) int64 {
		if at, ok := l.own[option]; ok {
			return at.number64()
		}
		return usual
	}
	lowest := slices.MinFunc(c.open, func(a, b *listener) int { return cmp.Compare(of(a), of(b)) })
	c.set(key, fmt.Sprint(of(lowest)), lowest.own[option])
	for _, l := range c.open {
		if of(l) != of(lowest) {
			c.noteEach(l.own, "`"+key+"` applies to all listeners and uses the lowest of their values", option)
		}
	}
}

// lacksIntermediate reports whether the server's certificate chain must be completed with an intermediate certificate
// from the CA file. The arguments are the paths of the certificate file and the CA file. The result is also true if the
// certificate file cannot be read.
func lacksIntermediate(certificate, authorities string) bool {
	chain := certificatesOf(certificate)
	return len(chain) == 0 || (len(chain) == 1 && slices.ContainsFunc(certificatesOf(authorities), func(a *x509.Certificate) bool {
		return !bytes.Equal(a.RawSubject, a.RawIssuer) && chain[0].CheckSignatureFrom(a) == nil
	}))
}

// certificatesOf returns the readable certificates of a PEM file.
func certificatesOf(file string) (all []*x509.Certificate) {
	text, err := readable.File(file, readable.MaxList)
	if err != nil {
		return nil
	}
	for b, rest := pem.Decode(text); b != nil; b, rest = pem.Decode(rest) {
		if a, err := x509.ParseCertificate(b.Bytes); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// noteUnreadAuthorities adds a note if a file of authorities exists and cannot be read.
func (c *conversion) noteUnreadAuthorities(l line, file string) {
	if _, err := readable.File(file, readable.MaxList); err != nil && exists(file) {
		c.note(l, "the file cannot be read (%v), so its CAs are not checked, and Myelin may accept certificates "+
			"that Mosquitto refuses. Import again as a user who can read it", readable.Cause(err))
	}
}

// unrooted returns an explanation if a CA file contains an authority without its issuer. Mosquitto rejects certificates
// from such an authority, because it requires a self-signed root, whereas Go would accept them. The result is "" if the
// file is complete or cannot be read.
func unrooted(file string) string {
	all := certificatesOf(file)
	for _, a := range all {
		if !slices.ContainsFunc(all, func(issuer *x509.Certificate) bool { return a.CheckSignatureFrom(issuer) == nil }) {
			return fmt.Sprintf("%s lacks the CA that signed another CA in the file (%s), so Mosquitto accepts no "+
				"certificate from the latter. Add the missing CA to the file",
				phrase.Printable(file), phrase.Printable(a.Issuer.String()))
		}
	}
	return ""
}
