package scram

import (
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Verifier is what a server stores instead of a password. It does not allow logging in, but it allows guessing the
// password offline.
type Verifier struct {
	Iterations           int // of PBKDF2
	Salt                 []byte
	StoredKey, ServerKey []byte // 32 bytes each
}

// Constants for deriving keys, defined by RFC 5802.
const (
	clientKey = "Client Key"
	serverKey = "Server Key"
)

// DefaultIterations is the default number of iterations for New.
const DefaultIterations = 32768

const (
	saltBytes = 16      // size of a new salt
	maxSalt   = 1 << 10 // maximum size of a salt in bytes
)

// New derives a verifier from a password with a random salt.
func New(password []byte, iterations int) (Verifier, error) {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails
	return WithSalt(password, salt, iterations)
}

// WithSalt derives a verifier from a password and the given salt.
func WithSalt(password, salt []byte, iterations int) (Verifier, error) {
	v, _, err := derive(password, salt, iterations)
	return v, err
}

// derive returns the verifier and the client's key for a password. It does not normalize Unicode, so non-ASCII
// passwords must be entered with the same encoding everywhere.
func derive(password, salt []byte, iterations int) (v Verifier, key []byte, err error) {
	salted, err := pbkdf2.Key(sha256.New, string(password), salt, iterations, sha256.Size)
	if err != nil {
		return v, nil, fmt.Errorf("derive key: %w", err)
	}
	key = mac(salted, clientKey)
	stored := sha256.Sum256(key)
	return Verifier{Iterations: iterations, Salt: salt, StoredKey: stored[:], ServerKey: mac(salted, serverKey)}, key, nil
}

// Matches reports whether the verifier was derived from this password.
func (v Verifier) Matches(password []byte) bool {
	is, _, err := derive(password, v.Salt, v.Iterations)
	return err == nil && subtle.ConstantTimeCompare(is.StoredKey, v.StoredKey) == 1
}

// MadeUp returns a plausible verifier for an unknown user, so that an attacker cannot find out which users exist. The
// same key and user always give the same salt. Pass the iteration count that existing users have.
func MadeUp(key []byte, user string, iterations int) Verifier {
	seed := mac(key, user)
	return Verifier{Iterations: iterations, Salt: seed[:saltBytes], StoredKey: mac(seed, clientKey), ServerKey: mac(seed, serverKey)}
}

// prefix begins the text form of a verifier.
const prefix = "$scram-sha-256$"

// String returns the verifier as in a password file: $scram-sha-256$i=ITERATIONS,s=SALT$STORED KEY$SERVER KEY, with
// the last three in Base64.
func (v Verifier) String() string {
	b := base64.StdEncoding.EncodeToString
	return prefix + "i=" + strconv.Itoa(v.Iterations) + ",s=" + b(v.Salt) + "$" + b(v.StoredKey) + "$" + b(v.ServerKey)
}

// Parse parses the result of String. Errors never contain the input.
func Parse(text string) (Verifier, error) {
	rest, ok := strings.CutPrefix(text, prefix)
	parts := strings.Split(rest, "$")
	if !ok || len(parts) != 3 {
		return Verifier{}, errors.New("expected " + prefix + "i=…,s=…$…$…")
	}
	i, s, ok := strings.Cut(parts[0], ",s=")
	n, err := strconv.Atoi(strings.TrimPrefix(i, "i="))
	wellFormed := ok && strings.HasPrefix(i, "i=") && err == nil
	if !wellFormed || n < minIterations || n > maxIterations {
		return Verifier{}, fmt.Errorf("expected %d to %d iterations and a salt", minIterations, maxIterations)
	}
	v := Verifier{Iterations: n}
	for _, x := range []struct {
		to              *[]byte
		text            string
		lowest, highest int
	}{{&v.Salt, s, 1, maxSalt}, {&v.StoredKey, parts[1], sha256.Size, sha256.Size}, {&v.ServerKey, parts[2], sha256.Size, sha256.Size}} {
		b, err := base64.StdEncoding.DecodeString(x.text)
		if err != nil || len(b) < x.lowest || len(b) > x.highest {
			return Verifier{}, errors.New("the salt or a key is not Base64 or has the wrong length")
		}
		*x.to = b
	}
	return v, nil
}
