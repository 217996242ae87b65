package decrypt

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"fmt"
)

// Types of handshake messages.
const (
	clientHello = 1
	serverHello = 2
	certificate = 11
)

// hello holds the fields of a ClientHello or ServerHello that decryption needs.
type hello struct {
	random  [32]byte
	suite   uint16 // of a ServerHello
	version uint16 // of a ServerHello
	name    string // the server's name in a ClientHello
}

// retry reports whether a ServerHello is a HelloRetryRequest, in which case a second ServerHello follows. [RFC 8446
// 4.1.3]
func (h hello) retry() bool { return h.random == sha256.Sum256([]byte("HelloRetryRequest")) }

// readHello reads the first handshake message of a side.
func (s *Session) readHello(d *side, client bool, b []byte) error {
	d.hello = append(d.hello, b...)
	for len(d.hello) >= 4 {
		kind := d.hello[0]
		size := 4 + int(d.hello[1])<<16 + int(d.hello[2])<<8 + int(d.hello[3])
		if size > 64<<10 || (kind != clientHello && kind != serverHello) || client != (kind == clientHello) {
			return ErrHandshake
		}
		if len(d.hello) < size {
			return nil
		}
		h, ok := parseHello(kind, d.hello[4:size])
		if !ok {
			return ErrRecord
		}
		d.hello = d.hello[size:]
		if client {
			s.client = h
			s.ServerName = h.name
			d.greeted = true
			d.hello = nil
			return nil
		}
		if h.retry() {
			s.side(true).greeted = false // a second ClientHello follows
			continue
		}
		s.server = h
		s.chosen = true
		rest := d.hello
		d.greeted = true
		d.hello = nil
		d.expectCertificate = h.version < tls.VersionTLS13
		s.readCertificate(d, rest)
		s.Version = tls.VersionName(h.version)
		return s.supported()
	}
	return nil
}

// readCertificate reads the message that follows the ServerHello, up to its first certificate. [RFC 5246 7.4.2]
func (s *Session) readCertificate(d *side, b []byte) {
	if !d.expectCertificate {
		return
	}
	if d.hello = append(d.hello, b...); len(d.hello) < 10 {
		return
	}
	f := fields{d.hello[7:]} // behind the type, and the lengths of message and list
	if size := f.number(3); d.hello[0] == certificate && size <= maxBody {
		if s.Certificate = bytes.Clone(f.take(size)); s.Certificate == nil {
			return
		}
	}
	d.hello = nil
	d.expectCertificate = false
}

// supported returns an error if the negotiated TLS version or cipher suite cannot be decrypted.
func (s *Session) supported() error {
	if v := s.server.version; v != tls.VersionTLS12 && v != tls.VersionTLS13 {
		return fmt.Errorf("%s cannot be decrypted, only TLS 1.2 and 1.3", s.Version)
	}
	if _, ok := suiteOf(s.server.suite); !ok {
		return fmt.Errorf("the cipher suite %s cannot be decrypted", suiteName(s.server.suite))
	}
	return nil
}

// fields reads length-prefixed fields. After an error it returns nothing.
type fields struct{ b []byte }

func (f *fields) take(n int) []byte {
	if n > len(f.b) {
		f.b = nil
		return nil
	}
	b := f.b[:n]
	f.b = f.b[n:]
	return b
}

// number reads a number of n bytes.
func (f *fields) number(n int) (v int) {
	for _, b := range f.take(n) {
		v = v<<8 | int(b)
	}
	return v
}

// parseHello reads the body of a ClientHello or ServerHello.
func parseHello(kind byte, body []byte) (h hello, ok bool) {
	f := fields{body}
	h.version = uint16(f.number(2))
	if copy(h.random[:], f.take(32)) != 32 {
		return h, false
	}
	f.take(f.number(1)) // session identifier
	if kind == serverHello {
		h.suite = uint16(f.number(2))
		f.take(1) // compression
	} else {
		f.take(f.number(2)) // cipher suites
		f.take(f.number(1)) // compressions
	}
	extensions := fields{f.take(f.number(2))}
	for len(extensions.b) >= 4 {
		id := extensions.number(2)
		value := extensions.take(extensions.number(2))
		switch {
		case id == 0 && kind == clientHello: // server_name: a list with one host name
			if len(value) > 5 && int(binary.BigEndian.Uint16(value[3:])) == len(value)-5 {
				h.name = string(bytes.ToValidUTF8(value[5:], nil))
			}
		case id == 43 && kind == serverHello && len(value) == 2: // supported_versions
			h.version = binary.BigEndian.Uint16(value)
		}
	}
	return h, true
}
