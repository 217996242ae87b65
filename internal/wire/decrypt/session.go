package decrypt

import (
	"cmp"
	"crypto/tls"
	"errors"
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
	// maxWaiting is the maximum number of bytes per direction that are buffered while their keys are missing.
	maxWaiting = 64 << 10
	// maxSkipped is the maximum number of records that a gap is assumed to hide. It limits the sequence numbers that
	// are tried after the gap.
	maxSkipped = 1_024
	// effort limits the work of finding a record after a gap. Each captured byte adds this many bytes to the budget for
	// trial decryption. The initial budget pays for one full search.
	effort = 64
)

// Reasons why a Session cannot decrypt. Session.Obstacle may also be an error that names an unsupported version or
// cipher suite.
var (
	ErrNoKeys    = errors.New("the key log has no keys for this connection")
	ErrHandshake = errors.New("the capture lacks the TLS handshake, or a part of it")
	ErrRecord    = errors.New("the stream has bytes that are not a TLS record")
	ErrWrongKeys = errors.New("a TLS record cannot be decrypted with the keys of this connection")
)

// Session tracks one captured TLS connection, and decrypts it if the keys are available.
type Session struct {
	// ServerName is the name in the ClientHello, if any.
	ServerName string
	// Version is "TLS 1.3" or "TLS 1.2" as soon as the server has chosen it.
	Version string
	// Certificate is the server's certificate in DER form. It is cleared once the handshake has succeeded, and is
	// always nil with TLS 1.3, which encrypts the certificate.
	Certificate []byte
	// Obstacle says why the Session has stopped decrypting, or is nil. The Session still looks for alerts.
	Obstacle error
	// Skipped counts the bytes that were not decrypted. The caller may reset it.
	Skipped int
	// Alert is the first alert that is not known to be harmless, or nil.
	Alert *Alert

	keys   *Keys
	client hello
	server hello
	chosen bool // the ServerHello has arrived
	ended  bool // no more keys will come
	credit int  // bytes that searches may decrypt
	sides  [2]side
}

// side is one direction of the connection.
type side struct {
	buf               []byte // records that are incomplete, or wait for their keys
	hello             []byte // handshake messages up to the hello, or up to the server's certificate
	expectCertificate bool   // the server's certificate may be next
	greeted           bool   // the hello has arrived
	on                bool   // records are encrypted
	desynced          bool   // the position of records is unknown for good
	sealed            int    // encrypted records
	data              int    // encrypted records that may contain application data
	now               *direction
	next              *direction // the key after the handshake of TLS 1.3
	seq               uint64
	opened            bool // a record was decrypted
	passed            int  // bytes of encrypted records before that
	lost              int  // bytes since the last decrypted record, if the capture lacks some; otherwise 0
}

// NewSession returns a Session that takes its keys from k.
func NewSession(k *Keys) *Session { return &Session{keys: k, credit: maxSkipped * maxBody} }

// Feed processes captured bytes from one side. It appends the resulting plaintext to its first argument and returns the
// extended slice.
//
// The bytes may also make it possible to decrypt buffered records from the other side. To get that plaintext, call Feed
// for the other side afterwards, with b set to nil.
func (s *Session) Feed(plain []byte, fromClient bool, b []byte) []byte {
	d := s.side(fromClient)
	d.buf = append(d.buf, b...)
	s.credit += effort * len(b)
	rest := d.buf
	for len(rest) >= headerSize && !d.desynced {
		if d.lost > 0 {
			skip, size, text := s.resume(d, rest)
			s.Skipped += skip
			rest = rest[skip+size:]
			if size == 0 {
				break
			}
			plain = append(plain, s.content(d, recordData, text)...)
			continue
		}
		size := recordSize(rest)
		if !IsTLS(rest) || size > headerSize+maxBody {
			s.stop(ErrRecord)
			d.desynced = true
			break
		}
		if len(rest) < size {
			break
		}
		text, ready := s.record(d, rest[:size], s.ended || len(rest) > maxWaiting)
		if !ready {
			break
		}
		plain = append(plain, text...)
		rest = rest[size:]
	}
	if d.desynced || s.ended {
		s.Skipped += len(rest)
		d.buf = nil
	} else if len(rest) < len(d.buf) {
		d.buf = append([]byte(nil), rest...) // an idle connection keeps no memory
	}
	return plain
}

// Skip tells the Session that the capture lacks the next n bytes from one side. Decryption resumes at a later record if
// possible.
func (s *Session) Skip(fromClient bool, n int) {
	d := s.side(fromClient)
	s.Skipped += len(d.buf)
	d.lost += n + len(d.buf)
	d.buf = d.buf[:0]
	if !d.opened {
		s.stop(ErrHandshake)
	}
	d.desynced = d.desynced || s.Obstacle != nil
}

// End tells the Session that no more bytes or keys will arrive. Call Feed for both sides afterwards, to flush their
// buffered records.
func (s *Session) End() {
	s.ended = true
	if s.sides[0].passed+s.sides[1].passed > 0 {
		s.stop(ErrWrongKeys)
	} else if !s.side(true).greeted && !s.chosen && s.Alert == nil {
		s.stop(ErrHandshake)
	}
}

// stop ends the decryption of both sides.
func (s *Session) stop(why error) {
	s.Obstacle = cmp.Or(s.Obstacle, why)
	for i := range s.sides {
		d := &s.sides[i]
		s.Skipped += d.passed
		d.passed = 0
		d.desynced = d.desynced || d.lost > 0
	}
}

func (s *Session) side(client bool) *side {
	if client {
		return &s.sides[0]
	}
	return &s.sides[1]
}

// record processes one TLS record and returns its application data, if any. If the record's keys are not available yet,
// the second result is false and the caller must try again later. Setting the parameter urgent forbids this
// postponement.
func (s *Session) record(d *side, b []byte, urgent bool) (text []byte, ready bool) {
	switch {
	case b[0] == recordCipher:
		if d == s.side(false) {
			s.Certificate = nil
		}
		d.on = d.on || (s.server.version != tls.VersionTLS13 && s.chosen)
		return nil, true
	case b[0] == recordAlert && len(b) == headerSize+2:
		s.alert(d, b[headerSize:])
		return nil, true
	case b[0] == recordHandshake && !d.greeted && s.Obstacle == nil:
		if err := s.readHello(d, d == s.side(true), b[headerSize:]); err != nil {
			s.stop(err)
		}
		return nil, true
	case b[0] == recordHandshake && !d.on:
		s.readCertificate(d, b[headerSize:])
		return nil, true // the rest of the handshake of TLS 1.2
	case d.greeted && !s.chosen && !urgent && s.Obstacle == nil:
		return nil, false // early data waits for the ServerHello
	case !s.chosen || !s.side(true).greeted:
		s.stop(ErrHandshake)
	}
	if s.Obstacle == nil {
		text, err := s.decrypt(d, b)
		if err == nil {
			d.sealed++
			return text, true
		}
		if err == ErrNoKeys && s.keys.More != nil && !urgent {
			return nil, false
		}
		s.stop(err)
	}
	s.Skipped += len(b)
	s.detectAlert(d, b)
	return nil, true
}

// decrypt returns the application data of an encrypted record.
func (s *Session) decrypt(d *side, b []byte) ([]byte, error) {
	if d.now == nil {
		if err := s.deriveKeys(d); err != nil {
			return nil, err
		}
	}
	text, ok := d.open(b, d.seq)
	if !ok && d.next == nil { // the handshake may be over
		if err := s.deriveKeys(d); err != nil {
			return nil, err
		}
		text, ok = d.open(b, d.seq)
	}
	switch {
	case ok:
		// If the handshake key opened this record, the records passed over were early data, and count as skipped.
		// Otherwise they were part of the handshake.
		if d.now != d.next {
			s.Skipped += d.passed
		}
		d.passed = 0
		return s.content(d, b[0], text), nil
	case !d.opened && d.passed < maxWaiting:
		d.passed += len(b)
		return nil, nil
	}
	return nil, ErrWrongKeys
}

// content returns the application data in a decrypted record, or nil if the record holds something else. kind is the
// type in the record's header. An alert is recorded in s.Alert.
func (s *Session) content(d *side, kind byte, text []byte) []byte {
	kind, text = d.now.content(kind, text)
	if kind == recordAlert && len(text) == 2 {
		s.alert(d, text)
	}
	if kind != recordData {
		return nil
	}
	return text
}

// deriveKeys derives a side's next decryption keys from the key log. TLS 1.3 has a handshake secret and a traffic
// secret, and the log may lack either. After a failed handshake there is no traffic secret, and some programs never log
// the handshake secret.
func (s *Session) deriveKeys(d *side) (err error) {
	c, _ := suiteOf(s.server.suite)
	if s.server.version == tls.VersionTLS12 {
		master := s.keys.find(masterSecret, s.client.random)
		if master == nil {
			return ErrNoKeys
		}
		s.sides[0].now, s.sides[1].now, err = directionsOf12(c, master, s.client.random[:], s.server.random[:])
		s.sides[0].next = s.sides[0].now
		s.sides[1].next = s.sides[1].now
		return err
	}
	handshake := serverHandshake
	traffic := serverTraffic
	if d == s.side(true) {
		handshake = clientHandshake
		traffic = clientTraffic
	}
	if secret := s.keys.find(handshake, s.client.random); secret != nil && d.now == nil {
		d.now, err = directionOf13(c, secret)
		return err
	}
	secret := s.keys.find(traffic, s.client.random)
	if secret == nil {
		return ErrNoKeys
	}
	d.next, err = directionOf13(c, secret)
	d.now = cmp.Or(d.now, d.next)
	return err
}

// open decrypts the record with the sequence number seq. If the current key fails, it tries the next key, whose
// sequence numbers restart at 0.
func (d *side) open(record []byte, seq uint64) (text []byte, ok bool) {
	if text, ok = d.now.open(record, seq); ok {
		d.seq = seq + 1
		d.opened = true
		return text, true
	}
	if d.now.secret == nil || d.next == nil {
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
		d.now = next
		d.next = next
		d.seq = 1
		d.opened = true
	}
	return text, ok
}

// resume searches b for the first record after a gap that can be decrypted. It returns the record's offset, size and
// plaintext. If it finds no record, size is 0 and skip is the number of bytes that the caller can discard.
func (s *Session) resume(d *side, b []byte) (skip, size int, text []byte) {
	if d.next == nil {
		_ = s.deriveKeys(d) // without the keys, no record is found
	}
	for ; len(b)-skip >= headerSize; skip++ {
		r := b[skip:]
		size := recordSize(r)
		isDataHeader := r[0] == recordData && r[1] == 3 && r[2] == 3
		if !isDataHeader || size > headerSize+maxBody || s.credit < 0 {
			continue
		}
		if len(r) < size {
			break
		}
		// Each lost record had a header and an authentication tag.
		limit := min(uint64((d.lost+skip)/(headerSize+16)), maxSkipped)
		ok := false
		for n := uint64(0); n <= limit && !ok; n++ {
			s.credit -= max(size, 256) // a short record has its cost, too
			if n == limit {
				text, ok = d.open(r[:size], d.seq+n)
			} else if text, ok = d.now.open(r[:size], d.seq+n); ok {
				d.seq += n + 1
			} else if d.next != nil && d.next != d.now { // the gap may have the first records after the handshake
				if text, ok = d.next.open(r[:size], n); ok {
					d.now = d.next
					d.seq = n + 1
				}
			}
		}
		if ok {
			d.lost = 0
			return skip, size, text
		}
	}
	d.lost += skip
	return skip, 0, nil
}
