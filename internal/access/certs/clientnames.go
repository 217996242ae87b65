package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/acme"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// maxNameBytes is the length of the longest user name or client identifier from a certificate, in bytes.
const maxNameBytes = 1024

// Template builds a string, such as a user name, from the fields of a certificate.
type Template struct {
	parts      []part
	separators string // characters between fields, which no field may contain
}

// part is one piece of a Template: a certificate field, or literal text if field is "".
type part struct{ field, text string }

// Fields returns the field names that a template can use:
//   - from the subject: cn, o, ou, uid and sn (serialNumber)
//   - from the alternative names: san.dns, san.email, san.uri and san.ip
//   - from the certificate itself, in hexadecimal: serial and fingerprint (SHA-256)
func Fields() []string {
	return []string{"cn", "o", "ou", "uid", "sn", "san.dns", "san.email", "san.uri", "san.ip", "serial", "fingerprint"}
}

// ParseTemplate parses a template: a single field, or a text with fields in braces, such as "{ou}-{cn}". There must
// be text between two fields.
func ParseTemplate(s string) (*Template, error) {
	known := func(f string) bool { return slices.Contains(Fields(), f) }
	if known(s) {
		return &Template{parts: []part{{field: s}}}, nil
	}
	t := &Template{}
	fields := 0
	for rest := s; rest != ""; {
		text, after, open := strings.Cut(rest, "{")
		if strings.Contains(text, "}") {
			return nil, errors.New("a } without {")
		}
		if fields > 0 && open {
			signs := strings.Map(func(r rune) rune {
				if unicode.IsLetter(r) || unicode.IsDigit(r) {
					return -1
				}
				return r
			}, text)
			if signs == "" {
				return nil, errors.New("there must be a character such as - or / between two fields")
			}
			t.separators += signs
		}
		if text != "" {
			t.parts = append(t.parts, part{text: text})
		}
		if !open {
			break
		}
		f, more, closed := strings.Cut(after, "}")
		switch {
		case !closed:
			return nil, errors.New("a { without }")
		case !known(f):
			return nil, fmt.Errorf("unknown field %q: use one of %s", f, strings.Join(Fields(), ", "))
		}
		fields++
		t.parts = append(t.parts, part{field: f})
		rest = more
	}
	if fields == 0 {
		return nil, fmt.Errorf("%q contains no field: use one of %s, or a template with fields in braces", s, strings.Join(Fields(), ", "))
	}
	return t, nil
}

// Of expands the template with the fields of certificate c. It returns an error if a field is missing, is not printable
// text, or contains a character that the template uses to separate fields.
func (t *Template) Of(c *x509.Certificate) (string, error) {
	var b strings.Builder
	for _, p := range t.parts {
		if p.field == "" {
			b.WriteString(p.text)
			continue
		}
		v, err := value(c, p.field)
		switch {
		case err != nil:
			return "", err
		case v == "":
			return "", fmt.Errorf("the certificate has no %s", p.field)
		case !utf8.ValidString(v) || strings.ContainsFunc(v, func(r rune) bool { return unicode.IsControl(r) || r == utf8.RuneError }):
			return "", fmt.Errorf("%s of the certificate is not plain text: %q", p.field, phrase.Cut(v, 60))
		case strings.ContainsAny(v, t.separators):
			return "", fmt.Errorf("%s of the certificate contains a separator of the template: %q", p.field, phrase.Cut(v, 60))
		}
		b.WriteString(v)
	}
	if b.Len() > maxNameBytes {
		return "", fmt.Errorf("it would be longer than %d bytes: %q", maxNameBytes, phrase.Cut(b.String(), 60))
	}
	return b.String(), nil
}

// value returns the first value of a field, or "" if there is none.
func value(c *x509.Certificate, field string) (string, error) {
	switch field {
	case "cn":
		return subject(c, asn1.ObjectIdentifier{2, 5, 4, 3})
	case "o":
		return subject(c, asn1.ObjectIdentifier{2, 5, 4, 10})
	case "ou":
		return subject(c, asn1.ObjectIdentifier{2, 5, 4, 11})
	case "sn":
		return subject(c, asn1.ObjectIdentifier{2, 5, 4, 5})
	case "uid":
		return subject(c, asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 1})
	case "serial":
		return c.SerialNumber.Text(16), nil
	case "fingerprint":
		sum := sha256.Sum256(c.Raw)
		return hex.EncodeToString(sum[:]), nil
	case "san.dns":
		return first(c.DNSNames), nil
	case "san.email":
		return first(c.EmailAddresses), nil
	case "san.uri":
		return first(c.URIs), nil
	case "san.ip":
		return first(c.IPAddresses), nil
	}
	return "", nil
}

func first[T any](all []T) string {
	if len(all) == 0 {
		return ""
	}
	return fmt.Sprint(all[0])
}

// subject returns the value of an attribute in the certificate's subject. A repeated attribute is an error, because
// programs disagree on which value counts.
func subject(c *x509.Certificate, oid asn1.ObjectIdentifier) (string, error) {
	found := ""
	for _, a := range c.Subject.Names {
		if !a.Type.Equal(oid) {
			continue
		}
		v, ok := a.Value.(string)
		switch {
		case !ok:
			return "", fmt.Errorf("attribute %v of the subject is not text", oid)
		case found != "":
			return "", fmt.Errorf("the subject has two attributes %v", oid)
		}
		found = v
	}
	return found, nil
}

// Identify derives a user name and a client identifier from the client's certificate, using the configured templates.
// An empty result means that the client chooses that value itself. Both are empty if the client sent no certificate.
func (s *Set) Identify(cs *tls.ConnectionState) (username, clientID string, err error) {
	p := s.now.Load()
	if cs != nil && cs.NegotiatedProtocol == acme.ALPNProto {
		return "", "", errors.New("this is a connection from an ACME CA validating the domain")
	}
	if (p.user == nil && p.id == nil) || cs == nil || len(cs.VerifiedChains) == 0 {
		return "", "", nil
	}
	leaf := cs.PeerCertificates[0]
	if p.user != nil {
		if username, err = p.user.Of(leaf); err != nil {
			return "", "", fmt.Errorf("user name: %w", err)
		}
	}
	if p.id != nil {
		if clientID, err = p.id.Of(leaf); err != nil {
			return "", "", fmt.Errorf("client identifier: %w", err)
		}
	}
	return username, clientID, nil
}
