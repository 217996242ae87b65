// Package ws implements the WebSocket protocol (RFC 6455) on byte slices: it decodes frames in place, encodes frames
// and answers upgrade requests. It does no I/O, keeps no payload and supports only binary messages.
//
// Start with Reader.Open (decode frames), AppendHeader (frames of a server), AppendMasked (frames of a client) and
// Upgrade (handshake).
package ws

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"unicode/utf8"
)

// Opcodes of frames. [RFC 6455 5.2]
const (
	opContinuation = 0x0
	opText         = 0x1
	opBinary       = 0x2
	opClose        = 0x8
	opPing         = 0x9
	opPong         = 0xA
)

// Status codes of close frames. [RFC 6455 7.4.1]
const (
	StatusNormal      = 1000
	StatusGoingAway   = 1001
	StatusProtocol    = 1002
	StatusUnsupported = 1003
	StatusNoCode      = 1005 // never sent; means that the peer's close frame had no status
	StatusInvalidData = 1007
	StatusPolicy      = 1008
)

// Error is a protocol violation by the peer. Code is the status for the close frame.
type Error struct {
	Code uint16
	Text string
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("websocket: %s (%d)", e.Text, e.Code) }

// CloseError means that the peer has closed the connection with this status and reason.
type CloseError struct {
	Code   uint16
	Reason string
}

// Error implements error.
func (e *CloseError) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("websocket: closed by the client (%d)", e.Code)
	}
	return fmt.Sprintf("websocket: closed by the client (%d): %q", e.Code, e.Reason)
}

var (
	errReserved     = &Error{StatusProtocol, "reserved bit is set"}
	errOpcode       = &Error{StatusProtocol, "unknown opcode"}
	errUnmasked     = &Error{StatusProtocol, "frame is not masked"}
	errMasked       = &Error{StatusProtocol, "frame of a server is masked"}
	errText         = &Error{StatusUnsupported, "text message instead of binary"}
	errContinuation = &Error{StatusProtocol, "continuation of nothing"}
	errInterrupted  = &Error{StatusProtocol, "message begins inside of another"}
	errControlSize  = &Error{StatusProtocol, "control frame is too long"}
	errControlFin   = &Error{StatusProtocol, "control frame is fragmented"}
	errLength       = &Error{StatusProtocol, "length is not in its shortest form"}
	errLengthRange  = &Error{StatusProtocol, "length is out of range"}
	errCloseLength  = &Error{StatusProtocol, "close frame of one byte"}
	errCloseCode    = &Error{StatusProtocol, "invalid status in close frame"}
	errCloseReason  = &Error{StatusInvalidData, "reason in close frame is not UTF-8"}
	errEnded        = errors.New("websocket: reader used after its end")
)

// Reader decodes the frames of a client, or of a server if Server is set. The zero value is ready to use.
type Reader struct {
	left    uint64 // remaining bytes of the payload
	mask    [4]byte
	pos     uint8 // position of the next payload byte in mask
	op      uint8 // opcode of the current frame
	open    bool  // inside a frame
	partial bool  // inside a message whose last frame had no FIN

	// Server means that the frames are sent by a server and not masked, and that pongs must be masked.
	Server bool

	n    uint8 // number of bytes in head
	head [14]byte
	ctl  []byte // payload of a control frame
}

// ended is a pseudo-opcode that marks a Reader as unusable after an error.
const ended = 0x10

// maxControl is the maximum payload of a control frame. [RFC 6455 5.5]
const maxControl = 125

// Open unmasks the payload of the binary messages in b, moves it to the start of b and returns its size n. Frames may
// be split anywhere. Replies to pings are appended to *out. After an error, b[:n] is still valid; the error is an
// *Error for a protocol violation, or a *CloseError if the peer has closed the connection.
func (r *Reader) Open(b []byte, out *[]byte) (n int, err error) {
	if r.op == ended {
		return 0, errEnded
	}
	for i := 0; ; {
		if !r.open {
			used, err := r.header(b[i:])
			if err != nil {
				r.op = ended
				return n, err
			}
			i += used
			if !r.open {
				return n, nil
			}
		}
		k := len(b) - i
		if uint64(k) > r.left {
			k = int(r.left)
		}
		p := b[i : i+k]
		r.unmask(p)
		if r.op >= opClose {
			r.ctl = append(r.ctl, p...)
		} else {
			n += copy(b[n:], p)
		}
		i += k
		r.left -= uint64(k)
		if r.left > 0 {
			return n, nil
		}
		r.open = false
		if r.op >= opClose {
			if err = r.control(out); err != nil {
				r.op = ended
				return n, err
			}
		}
	}
}

// header reads as much as possible of a frame's header from b. When the header is complete, it starts the frame.
func (r *Reader) header(b []byte) (used int, err error) {
	for {
		want := r.want()
		if int(r.n) == want {
			break
		}
		m := copy(r.head[r.n:want], b[used:])
		if m == 0 {
			return used, nil
		}
		r.n += uint8(m)
		used += m
		if r.n == 2 {
			if err = r.check(); err != nil {
				return used, err
			}
		}
	}
	switch l := r.head[1] & 0x7F; l {
	case 126:
		if r.left = uint64(binary.BigEndian.Uint16(r.head[2:])); r.left < 126 {
			return used, errLength
		}
	case 127:
		switch r.left = binary.BigEndian.Uint64(r.head[2:]); {
		case r.left < 1<<16:
			return used, errLength
		case r.left >= 1<<63: // [RFC 6455 5.2] the most significant bit MUST be 0
			return used, errLengthRange
		}
	default:
		r.left = uint64(l)
	}
	if !r.Server {
		copy(r.mask[:], r.head[r.n-4:r.n])
	}
	r.n = 0
	r.pos = 0
	r.open = true
	return used, nil
}

// want returns how many bytes of the current frame header are needed. That is 2 at first. Once those two bytes have
// arrived, they determine the full size of the header.
func (r *Reader) want() int {
	if r.n < 2 {
		return 2
	}
	n := 2
	if !r.Server {
		n += len(r.mask)
	}
	switch r.head[1] & 0x7F {
	case 126:
		return n + 2
	case 127:
		return n + 8
	}
	return n
}

// check checks the first two bytes of a header.
func (r *Reader) check() error {
	fin := r.head[0]&0x80 != 0
	op := r.head[0] & 0x0F
	l := r.head[1] & 0x7F
	switch {
	case r.head[0]&0x70 != 0:
		return errReserved
	case r.Server && r.head[1]&0x80 != 0: // [RFC 6455 5.1] a server MUST NOT mask
		return errMasked
	case !r.Server && r.head[1]&0x80 == 0: // [RFC 6455 5.1] a client MUST mask
		return errUnmasked
	}
	r.op = op
	switch op {
	case opContinuation:
		if !r.partial {
			return errContinuation
		}
		r.partial = !fin
	case opText, opBinary:
		if r.partial {
			return errInterrupted
		}
		if op == opText { // [MQTT-6.0.0-1] only binary frames
			return errText
		}
		r.partial = !fin
	case opClose, opPing, opPong:
		if !fin {
			return errControlFin
		}
		if l > maxControl {
			return errControlSize
		}
	default:
		return errOpcode
	}
	return nil
}

// control handles a complete control frame.
func (r *Reader) control(out *[]byte) error {
	p := r.ctl
	r.ctl = r.ctl[:0]
	switch r.op {
	case opPing:
		if r.Server {
			*out = AppendMasked(*out, 0x80|opPong, p)
		} else {
			*out = append(append(*out, 0x80|opPong, byte(len(p))), p...)
		}
	case opClose:
		return closeError(p)
	}
	return nil
}

// closeError returns the error for a close frame with payload p.
func closeError(p []byte) error {
	switch len(p) {
	case 0:
		return &CloseError{Code: StatusNoCode}
	case 1:
		return errCloseLength
	}
	code := binary.BigEndian.Uint16(p)
	if !validStatus(code) {
		return errCloseCode
	}
	if !utf8.Valid(p[2:]) {
		return errCloseReason
	}
	return &CloseError{Code: code, Reason: string(p[2:])}
}

// validStatus reports whether a close frame may contain this status. [RFC 6455 7.4]
func validStatus(code uint16) bool {
	switch {
	case code >= 3000 && code < 5000:
		return true
	case code < 1000 || code > 1014:
		return false
	}
	return code != 1004 && code != 1005 && code != 1006
}

// Skip advances the Reader past n bytes that are missing from the input. It succeeds only if all of them belong to the
// payload of the current data frame; otherwise it does nothing and returns false.
func (r *Reader) Skip(n int) bool {
	if !r.open || r.op >= opClose || uint64(n) > r.left {
		return false
	}
	r.left -= uint64(n)
	r.pos = uint8((int(r.pos) + n) & 3)
	r.open = r.left > 0
	return true
}

// Within reports whether the input ends inside a frame or message.
func (r *Reader) Within() bool { return r.open || r.partial || r.n > 0 }

// unmask unmasks p, the next bytes of the payload.
func (r *Reader) unmask(p []byte) {
	if r.Server || len(p) == 0 {
		return
	}
	mask(p, r.mask, int(r.pos))
	r.pos = uint8((int(r.pos) + len(p)) & 3)
}

// mask masks or unmasks p, which starts at position pos of the payload.
func mask(p []byte, key [4]byte, pos int) {
	var m [8]byte
	for i := range m {
		m[i] = key[(pos+i)&3]
	}
	w := binary.LittleEndian.Uint64(m[:])
	for len(p) >= 8 {
		binary.LittleEndian.PutUint64(p, binary.LittleEndian.Uint64(p)^w)
		p = p[8:]
	}
	for i := range p {
		p[i] ^= m[i]
	}
}

// AppendHeader appends the header of an unmasked, final binary frame with n bytes, as sent by a server.
func AppendHeader(dst []byte, n int) []byte {
	dst = append(dst, 0x80|opBinary)
	switch {
	case n < 126:
		return append(dst, byte(n))
	case n < 1<<16:
		return append(dst, 126, byte(n>>8), byte(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, 127), uint64(n))
}

// Values for the first header byte of a binary WebSocket frame. Pass them to AppendMasked.
const (
	Binary = 0x80 | opBinary       // a complete message
	Begin  = opBinary              // the first of several frames
	More   = opContinuation        // a frame in the middle
	End    = 0x80 | opContinuation // the last frame
)

// AppendMasked appends a client's frame with payload p. [RFC 6455 5.3]
func AppendMasked(dst []byte, first byte, p []byte) []byte {
	at := len(dst)
	dst = AppendHeader(dst, len(p))
	dst[at] = first
	dst[at+1] |= 0x80
	var key [4]byte
	binary.LittleEndian.PutUint32(key[:], rand.Uint32())
	dst = append(dst, key[:]...)
	at = len(dst)
	dst = append(dst, p...)
	mask(dst[at:], key, 0)
	return dst
}

// AppendMaskedClose appends a client's close frame with a status.
func AppendMaskedClose(dst []byte, code uint16) []byte {
	return AppendMasked(dst, 0x80|opClose, []byte{byte(code >> 8), byte(code)})
}

// AppendClose appends a close frame with a status. For StatusNoCode, the frame is empty.
func AppendClose(dst []byte, code uint16) []byte {
	if code == StatusNoCode {
		return append(dst, 0x80|opClose, 0)
	}
	return append(dst, 0x80|opClose, 2, byte(code>>8), byte(code))
}
