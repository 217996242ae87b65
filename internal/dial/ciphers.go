package dial

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// cipherSuites parses a list in the syntax of `openssl ciphers`: suite names such as ECDHE-RSA-AES128-GCM-SHA256
// and keywords such as HIGH, ECDHE+AESGCM or !SHA1, separated by colons. Keywords select only secure suites; an
// insecure one must be named. TLS 1.3 has a fixed set of suites, which the list does not affect.
func cipherSuites(list string) ([]uint16, error) {
	var chosen, banned []uint16
	for _, item := range strings.FieldsFunc(list, func(r rune) bool { return r == ':' || r == ',' || r == ' ' }) {
		item, _, _ = strings.Cut(item, "@") // ignore @SECLEVEL and @STRENGTH
		if item == "" {
			continue
		}
		words := strings.TrimLeft(item, "!-+")
		found := suitesOf(words)
		switch item[0] {
		case '!':
			banned = append(banned, found...)
			fallthrough
		case '-':
			chosen = slices.DeleteFunc(chosen, func(id uint16) bool { return slices.Contains(found, id) })
		case '+': // moves suites to the end of the list, but Go chooses the order itself
		default:
			for _, id := range found {
				if !slices.Contains(banned, id) && !slices.Contains(chosen, id) {
					chosen = append(chosen, id)
				}
			}
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("cipher suites %q: no supported suite matches", shorten(list))
	}
	return chosen, nil
}

// suitesOf returns the suite with this name, or the secure suites that match all keywords, which are joined by +.
func suitesOf(words string) (ids []uint16) {
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if forTLS12(s) && (opensslName(s) == words || s.Name == words) {
			return []uint16{s.ID}
		}
	}
	for _, s := range tls.CipherSuites() {
		if forTLS12(s) && !slices.ContainsFunc(strings.Split(words, "+"), func(w string) bool { return !applies(w, opensslName(s)) }) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// forTLS12 reports whether a suite can be used with TLS 1.2 and older.
func forTLS12(s *tls.CipherSuite) bool { return slices.Contains(s.SupportedVersions, tls.VersionTLS12) }

// opensslName returns OpenSSL's name of a suite.
func opensslName(s *tls.CipherSuite) string {
	return strings.NewReplacer("TLS_RSA_WITH_", "", "TLS_", "", "_WITH_", "-", "3DES_EDE_CBC", "DES-CBC3", "_CBC", "",
		"AES_", "AES", "_POLY1305_SHA256", "-POLY1305", "RC4_128", "RC4", "_", "-").Replace(s.Name)
}

// applies reports whether an OpenSSL keyword matches a suite.
func applies(word, suite string) bool {
	parts := strings.Split(suite, "-")
	switch word {
	case "ALL", "DEFAULT", "HIGH":
		return true
	case "AESGCM":
		return slices.Contains(parts, "GCM")
	case "AES":
		return strings.Contains(suite, "AES")
	case "SHA1":
		return slices.Contains(parts, "SHA")
	case "kECDHE", "EECDH", "kEECDH", "ECDHE":
		return parts[0] == "ECDHE"
	case "aRSA":
		return slices.Contains(parts, "RSA")
	case "aECDSA":
		return slices.Contains(parts, "ECDSA")
	}
	return slices.Contains(parts, word)
}
