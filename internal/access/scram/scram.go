// Package scram implements SCRAM-SHA-256 (RFC 5802, RFC 7677) for clients and servers, without channel binding.
// Each side proves that it knows the password, or a verifier derived from it, without sending it.
//
// Server and Client are the two sides of one exchange of four messages. A server stores a Verifier for each user;
// see verifier.go. The package does no I/O.
package scram

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Method is the name of the mechanism, used as MQTT's Authentication Method.
const Method = "SCRAM-SHA-256"

// Limits for received messages.
const (
	maxMessage = 8 << 10 // bytes
	maxNonce   = 1 << 10 // bytes of both nonces together
)

var (
	// ErrMalformed is returned for a message that violates the protocol.
	ErrMalformed = errors.New("invalid SCRAM message")
	// ErrProof is returned when the other side does not know the password or its verifier.
	ErrProof = errors.New("the proof is wrong")
	// ErrBinding is returned when the client requests channel binding.
	ErrBinding = errors.New("channel binding is not supported")
)

// nonceBytes is the number of random bytes in a nonce, 24 characters in Base64.
const nonceBytes = 18

func newNonce() string {
	b := make([]byte, nonceBytes)
	_, _ = rand.Read(b) // never fails
	return base64.StdEncoding.EncodeToString(b)
}

// gs2 is the header of the client's first message: no channel binding.
const gs2 = "n,,"

// Server is the server's side of one exchange. Call First, Challenge and Final in this order.
type Server struct {
	// User is the user name sent by the client, set by First.
	User string

	head   string // header of the client's first message
	nonce  string // client nonce, then with the server's appended
	signed string // the messages covered by the proof
	want   string // expected beginning of the client's final message
	v      Verifier
	known  bool
}

// First parses the client's first message and sets User.
func (s *Server) First(message []byte) error {
	text, err := plain(message)
	if err != nil {
		return err
	}
	head, rest, ok := strings.Cut(text, ",")
	authzid, bare, ok2 := strings.Cut(rest, ",")
	switch {
	case !ok || !ok2:
		return ErrMalformed
	case strings.HasPrefix(head, "p="):
		return ErrBinding
	case head != "n" && head != "y":
		return ErrMalformed
	case authzid != "":
		return fmt.Errorf("%w: authorization identities are not supported", ErrMalformed)
	}
	user, nonce, ok := strings.Cut(bare, ",")
	if !ok || !strings.HasPrefix(user, "n=") || !strings.HasPrefix(nonce, "r=") {
		return ErrMalformed // m= introduces a mandatory extension
	}
	nonce, _, _ = strings.Cut(nonce[2:], ",") // optional extensions may follow
	if s.User, ok = unescape(user[2:]); !ok || s.User == "" {
		return fmt.Errorf("%w: invalid user name", ErrMalformed)
	}
	if !printable(nonce) || len(nonce) > maxNonce {
		return fmt.Errorf("%w: invalid nonce", ErrMalformed)
	}
	s.head = head + ",,"
	s.nonce = nonce
	s.signed = bare
	return nil
}

// Challenge returns the server's first message. For an unknown user, pass a verifier from MadeUp and known = false;
// Final then fails as for a wrong password.
func (s *Server) Challenge(v Verifier, known bool) []byte {
	s.v = v
	s.known = known
	s.nonce += newNonce()
	first := "r=" + s.nonce + ",s=" + base64.StdEncoding.EncodeToString(v.Salt) + ",i=" + strconv.Itoa(v.Iterations)
	s.signed += "," + first + ","
	s.want = "c=" + base64.StdEncoding.EncodeToString([]byte(s.head)) + ",r=" + s.nonce
	return []byte(first)
}

// Final checks the client's final message and returns the server's, which proves that the server has the verifier.
func (s *Server) Final(message []byte) ([]byte, error) {
	text, err := plain(message)
	if err != nil {
		return nil, err
	}
	without, proof, ok := cutLast(text, ",p=")
	if !ok || s.want == "" || (without != s.want && !strings.HasPrefix(without, s.want+",")) {
		return nil, fmt.Errorf("%w: invalid final message from the client", ErrMalformed)
	}
	signed := s.signed + without
	p, err := base64.StdEncoding.DecodeString(proof)
	if err != nil || len(p) != sha256.Size {
		return nil, fmt.Errorf("%w: invalid proof", ErrMalformed)
	}
	key := make([]byte, sha256.Size)
	subtle.XORBytes(key, p, mac(s.v.StoredKey, signed))
	stored := sha256.Sum256(key)
	if subtle.ConstantTimeCompare(stored[:], s.v.StoredKey) != 1 || !s.known {
		return nil, ErrProof
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(mac(s.v.ServerKey, signed))), nil
}

// Client is the client's side of one exchange. Call First, Final and Finish in this order.
type Client struct {
	User     string
	Password []byte
	// MaxIterations limits the iterations that the server may request. 0 means 10,000,000.
	MaxIterations int

	bare, nonce string
	signature   []byte // expected from the server
}

const (
	minIterations = 4096 // RFC 7677
	maxIterations = 10_000_000
)

// First returns the client's first message.
func (c *Client) First() []byte {
	c.nonce = newNonce()
	c.bare = "n=" + escape(c.User) + ",r=" + c.nonce
	c.signature = nil
	return []byte(gs2 + c.bare)
}

// Final returns the answer to the server's first message.
func (c *Client) Final(message []byte) ([]byte, error) {
	text, err := plain(message)
	if err != nil {
		return nil, err
	}
	parts := strings.SplitN(text, ",", 4)
	if len(parts) < 3 || !strings.HasPrefix(parts[0], "r=") || !strings.HasPrefix(parts[1], "s=") || !strings.HasPrefix(parts[2], "i=") {
		return nil, fmt.Errorf("%w: invalid first message from the server", ErrMalformed)
	}
	nonce := parts[0][2:]
	if c.nonce == "" || !strings.HasPrefix(nonce, c.nonce) || len(nonce) == len(c.nonce) || !printable(nonce) {
		return nil, fmt.Errorf("%w: the server's nonce does not extend the client's", ErrMalformed)
	}
	salt, err := base64.StdEncoding.DecodeString(parts[1][2:])
	if err != nil || len(salt) == 0 {
		return nil, fmt.Errorf("%w: invalid salt", ErrMalformed)
	}
	limit := cmp.Or(c.MaxIterations, maxIterations)
	n, err := strconv.Atoi(parts[2][2:])
	if err != nil || n < minIterations || n > limit {
		return nil, fmt.Errorf("%w: the server requests %q iterations, but the allowed range is %d to %d", ErrMalformed, parts[2][2:],
			minIterations, limit)
	}
	v, key, err := derive(c.Password, salt, n)
	if err != nil {
		return nil, err
	}
	without := "c=" + base64.StdEncoding.EncodeToString([]byte(gs2)) + ",r=" + nonce
	signed := c.bare + "," + text + "," + without
	proof := make([]byte, sha256.Size)
	subtle.XORBytes(proof, key, mac(v.StoredKey, signed))
	c.signature = mac(v.ServerKey, signed)
	c.nonce = "" // use each nonce only once
	return []byte(without + ",p=" + base64.StdEncoding.EncodeToString(proof)), nil
}

// Finish checks the server's final message.
func (c *Client) Finish(message []byte) error {
	text, err := plain(message)
	if err != nil {
		return err
	}
	v, ok := strings.CutPrefix(text, "v=")
	if !ok {
		return fmt.Errorf("%w: invalid final message from the server", ErrMalformed)
	}
	v, _, _ = strings.Cut(v, ",")
	sig, err := base64.StdEncoding.DecodeString(v)
	if err != nil || c.signature == nil || subtle.ConstantTimeCompare(sig, c.signature) != 1 {
		return fmt.Errorf("the server does not know the password: %w", ErrProof)
	}
	return nil
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// plain returns a received message as text.
func plain(m []byte) (string, error) {
	if len(m) == 0 || len(m) > maxMessage || bytes.IndexByte(m, 0) >= 0 {
		return "", ErrMalformed
	}
	return string(m), nil
}

// printable reports whether a nonce contains only allowed characters.
func printable(nonce string) bool {
	return nonce != "" && !strings.ContainsFunc(nonce, func(c rune) bool { return c < 0x21 || c > 0x7e || c == ',' })
}

func cutLast(s, sep string) (before, after string, ok bool) {
	if i := strings.LastIndex(s, sep); i >= 0 {
		return s[:i], s[i+len(sep):], true
	}
	return s, "", false
}

// escape encodes the characters in a user name that separate fields.
func escape(user string) string {
	return strings.NewReplacer("=", "=3D", ",", "=2C").Replace(user)
}

// unescape reverses escape. It fails for a name that escape cannot have written.
func unescape(name string) (string, bool) {
	if !strings.Contains(name, "=") { // the usual case; building the replacers costs kilobytes
		return name, true
	}
	user := strings.NewReplacer("=3D", "=", "=2C", ",").Replace(name)
	return user, escape(user) == name
}
