package decrypt

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
)

// Types of records.
const (
	recordCipher    = 20
	recordAlert     = 21
	recordHandshake = 22
	recordData      = 23
)

const (
	headerSize = 5
	maxBody    = 16_384 + 2_048
	// maxWaiting is how many bytes of a direction wait for their keys.
	maxWaiting = 64 << 10
	// maxSkipped is how many lost records are tried after a gap.
	maxSkipped = 1_024
)

// ErrNoKeys means that the key log has no keys for a connection.
var ErrNoKeys = errors.New("the key log has no keys for this connection")

var (
	errRecord  = errors.New("not a TLS record")
	errMidway  = errors.New("the capture lacks a part of the TLS handshake")
	errDecrypt = errors.New("a TLS record cannot be decrypted with the keys of this connection")
)

// IsTLS reports whether a stream that begins with b, at least three bytes, is TLS.
func IsTLS(b []byte) bool {
	return b[0] >= recordCipher && b[0] <= recordData && b[1] == 3 && b[2] <= 4
}

// Session decrypts a connection.
type Session struct {
	// ServerName is the name in the ClientHello, if any.
	ServerName string
	// Version is "TLS 1.3" or "TLS 1.2" as soon as the server has chosen it.
	Version string

	keys   *Keys
	client hello
	server hello
	chosen bool // the ServerHello has arrived
	sides  [2]side
}

// side is one direction of the connection.
type side struct {
	buf     []byte // records that are incomplete, or wait for their keys
	hello   []byte // handshake messages up to the hello
	greeted bool   // the hello has arrived
	on      bool   // records are encrypted
	now     *direction
	next    *direction // the key after the handshake of TLS 1.3
	seq     uint64
	opened  bool // a record was decrypted
	lost    int  // bytes since the last decrypted record, if the capture lacks some; otherwise 0
}

// NewSession returns a Session that takes its keys from k.
func NewSession(k *Keys) *Session { return &Session{keys: k} }

// Feed adds captured bytes of one side, and appends the decrypted ones of that side to plain. After an error the
// Session must not be used.
//
// Data may wait for keys: call Feed for the other side without bytes afterwards.
func (s *Session) Feed(plain []byte, fromClient bool, b []byte) ([]byte, error) {
	d := s.side(fromClient)
	d.buf = append(d.buf, b...)
	used := 0
	for {
		rest := d.buf[used:]
		if d.lost > 0 {
			skip, text, ok := d.resume(rest)
			used += skip
			if !ok {
				break
			}
			plain = append(plain, text...)
			continue
		}
		if len(rest) < headerSize {
			break
		}
		size := headerSize + int(binary.BigEndian.Uint16(rest[3:]))
		if !IsTLS(rest) || size > headerSize+maxBody {
			return plain, errRecord
		}
		if len(rest) < size {
			break
		}
		text, ready, err := s.record(d, fromClient, rest[:size])
		if err != nil {
			return plain, err
		}
		if !ready {
			if len(d.buf) > maxWaiting {
				return plain, ErrNoKeys
			}
			break
		}
		plain = append(plain, text...)
		used += size
	}
	d.buf = append(d.buf[:0], d.buf[used:]...)
	return plain, nil
}

// Skip reports n bytes of one side that the capture lacks. Decryption continues at a later record. It returns an error
// if that is impossible.
func (s *Session) Skip(fromClient bool, n int) error {
	d := s.side(fromClient)
	if !d.opened {
		return errMidway
	}
	d.lost += n + len(d.buf)
	d.buf = d.buf[:0]
	return nil
}

// Waiting returns ErrNoKeys if the Session has encrypted data whose keys are missing.
func (s *Session) Waiting() error {
	for i := range s.sides {
		if d := &s.sides[i]; d.on && d.now == nil && len(d.buf) > 0 {
			return ErrNoKeys
		}
	}
	return nil
}

func (s *Session) side(client bool) *side {
	if client {
		return &s.sides[0]
	}
	return &s.sides[1]
}

// record processes a record. text is its application data, if any. ready is false while the keys are missing.
func (s *Session) record(d *side, client bool, b []byte) (text []byte, ready bool, err error) {
	switch {
	case b[0] == recordCipher:
		if s.chosen && s.server.version == tls.VersionTLS12 {
			d.on, d.seq = true, 0
		}
		return nil, true, nil
	case b[0] == recordAlert && !d.on:
		return nil, true, nil
	case b[0] == recordHandshake && !d.greeted:
		return nil, true, s.greet(d, client, b[headerSize:])
	case !d.greeted:
		return nil, true, errMidway
	case !s.chosen:
		return nil, false, nil // early data waits for the ServerHello
	case s.server.version == tls.VersionTLS13 && b[0] == recordData:
		d.on = true
	}
	if !d.on {
		return nil, true, nil // the rest of the handshake of TLS 1.2
	}
	if d.now == nil {
		ok, err := s.deriveKeys()
		if err == nil && !ok && s.keys.More == nil {
			err = ErrNoKeys
		}
		if !ok || err != nil {
			return nil, false, err
		}
	}
	text, ok := d.open(b, d.seq)
	if !ok && !d.opened && client {
		return nil, true, nil // early data, which has other keys
	}
	if !ok {
		return nil, false, errDecrypt
	}
	return d.now.content(b[0], text), true, nil
}

// greet reads the first handshake message of a side.
func (s *Session) greet(d *side, client bool, b []byte) error {
	d.hello = append(d.hello, b...)
	for len(d.hello) >= 4 {
		kind, size := d.hello[0], 4+int(d.hello[1])<<16+int(d.hello[2])<<8+int(d.hello[3])
		if size > 64<<10 || kind != clientHello && kind != serverHello || client != (kind == clientHello) {
			return errMidway
		}
		if len(d.hello) < size {
			return nil
		}
		h, ok := parseHello(kind, d.hello[4:size])
		if !ok {
			return errRecord
		}
		d.hello = d.hello[size:]
		if client {
			s.client, s.ServerName = h, h.name
			d.greeted, d.hello = true, nil
			return nil
		}
		if h.retry() {
			s.side(true).greeted = false // a second ClientHello follows
			continue
		}
		s.server, s.chosen = h, true
		d.greeted, d.hello = true, nil
		s.Version = tls.VersionName(h.version)
		return s.supported()
	}
	return nil
}

// supported returns an error that names what cannot be decrypted.
func (s *Session) supported() error {
	if v := s.server.version; v != tls.VersionTLS12 && v != tls.VersionTLS13 {
		return fmt.Errorf("%s cannot be decrypted, only TLS 1.2 and 1.3", s.Version)
	}
	if _, ok := suiteOf(s.server.suite); !ok {
		return fmt.Errorf("the cipher suite %s cannot be decrypted", tls.CipherSuiteName(s.server.suite))
	}
	return nil
}

// deriveKeys sets the keys of both sides. ok is false while the key log lacks them.
func (s *Session) deriveKeys() (ok bool, err error) {
	c, _ := suiteOf(s.server.suite)
	if s.server.version == tls.VersionTLS12 {
		master := s.keys.find(masterSecret, s.client.random)
		if master == nil {
			return false, nil
		}
		s.sides[0].now, s.sides[1].now, err = directionsOf12(c, master, s.client.random[:], s.server.random[:])
		return err == nil, err
	}
	for i, labels := range [][2]label{{clientHandshake, clientTraffic}, {serverHandshake, serverTraffic}} {
		var keys []*direction
		for _, l := range labels {
			secret := s.keys.find(l, s.client.random)
			if secret == nil {
				if l == clientTraffic || l == serverTraffic {
					return false, nil
				}
				continue // some programs log only the keys after the handshake
			}
			d, err := directionOf13(c, secret)
			if err != nil {
				return false, err
			}
			keys = append(keys, d)
		}
		s.sides[i].now, s.sides[i].next = keys[0], keys[len(keys)-1]
	}
	return true, nil
}

// open decrypts the record with a number. If the current key fails, it tries the next one, whose records are numbered
// from 0.
func (d *side) open(record []byte, seq uint64) (text []byte, ok bool) {
	if text, ok = d.now.open(record, seq); ok {
		d.seq, d.opened = seq+1, true
		return text, true
	}
	if d.now.secret == nil {
		return nil, false
	}
	next := d.next
	if next == d.now {
		var err error
		if next, err = d.now.updated(); err != nil {
			return nil, false
		}
	}
	if text, ok = next.open(record, 0); ok {
		d.now, d.next, d.seq, d.opened = next, next, 1, true
	}
	return text, ok
}

// resume looks for the next record after a gap. skip is how many bytes are done.
func (d *side) resume(b []byte) (skip int, text []byte, ok bool) {
	for ; len(b)-skip >= headerSize; skip++ {
		r := b[skip:]
		size := headerSize + int(binary.BigEndian.Uint16(r[3:]))
		if r[0] != recordData || r[1] != 3 || r[2] != 3 || size > headerSize+maxBody {
			continue
		}
		if len(r) < size {
			return skip, nil, false
		}
		// Each lost record had a header and an authentication tag.
		most := min(uint64((d.lost+skip)/(headerSize+16)), maxSkipped)
		for n := uint64(0); n < most && !ok; n++ {
			if text, ok = d.now.open(r[:size], d.seq+n); ok {
				d.seq += n + 1
			}
		}
		if !ok {
			text, ok = d.open(r[:size], d.seq+most)
		}
		if ok {
			d.lost = 0
			return skip + size, d.now.content(recordData, text), true
		}
	}
	d.lost += skip
	return skip, nil, false
}
