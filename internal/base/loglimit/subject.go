package loglimit

import (
	"hash/maphash"
	"log/slog"
	"net/netip"
	"strings"
)

// subject says which client a log line is about, and why the line was logged. Both are taken from the line's
// attributes.
type subject struct {
	client bool // the line is about a client
	source source
	reason uint64 // hash of the attributes with the reason, or 0
	err    slog.Value
}

// source identifies a client. Both fields may be empty.
type source struct {
	network netip.Addr // an IPv4 address, or the first 64 bits of an IPv6 address
	id      uint64     // hash of the client identifier
}

// seed makes the hashes unpredictable for clients.
var seed = maphash.MakeSeed()

// unspecified is the text of a reason code that says nothing about the cause. The "err" attribute is used instead.
const unspecified = "Unspecified error"

// add updates the subject from one attribute of a log line.
func (s *subject) add(a slog.Attr) {
	switch a.Key {
	case "client":
		s.client = true
		if id := text(a.Value); id != "" {
			s.source.id = maphash.String(seed, id)
		}
	case "address":
		s.client = true
		s.source.network = network(text(a.Value))
	case "kid":
		s.client = true
	case "code", "why", "quota":
		if why := text(a.Value); why != "" && !strings.HasPrefix(why, unspecified) {
			s.reason = s.reason*31 + maphash.String(seed, why)
		}
	case "err":
		s.err = a.Value
	}
}

// class returns the hash of the reason.
func (s *subject) class() uint64 {
	if s.reason == 0 {
		return hashErrorText(text(s.err))
	}
	return s.reason
}

func text(v slog.Value) string {
	if v.Kind() == slog.KindAny {
		if err, ok := v.Any().(error); ok {
			return err.Error()
		}
	}
	return v.String()
}

// network returns the IP address without its port. An IPv6 address is reduced to its /64 prefix, because a client
// usually controls that whole network.
func network(address string) netip.Addr {
	ip := netip.Addr{}
	if at, err := netip.ParseAddrPort(address); err == nil {
		ip = at.Addr()
	} else if ip, err = netip.ParseAddr(address); err != nil {
		return ip // a Unix socket
	}
	if ip = ip.Unmap().WithZone(""); ip.Is6() {
		p, _ := ip.Prefix(64) // never fails
		ip = p.Addr()
	}
	return ip
}

// hashErrorText returns a hash of an error's text. It ignores parts that may differ each time: quoted text, and words
// with digits, such as addresses, times and numbers.
func hashErrorText(s string) uint64 {
	const prime = 1099511628211 // of FNV
	all := uint64(1)
	word := uint64(0)
	number := false
	quoted := false
	for i := 0; i <= len(s); i++ {
		switch {
		case i == len(s), s[i] == ' ' && !quoted:
			if !number {
				all = (all ^ word) * prime
			}
			word = 0
			number = false
		case s[i] == '"':
			quoted = !quoted
		case quoted:
		case '0' <= s[i] && s[i] <= '9':
			number = true
		default:
			word = (word ^ uint64(s[i])) * prime
		}
	}
	return all
}
