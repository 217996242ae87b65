package scram

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/xdg-go/scram"
)

// Verifier is what a server stores instead of a password. It does not allow logging in, but it allows guessing the
// password offline.
type Verifier struct {
	Iterations           int // of PBKDF2
	Salt                 []byte
	StoredKey, ServerKey []byte // 32 bytes each
}

// DefaultIterations is the number of iterations for a new verifier.
const DefaultIterations = 32768

const (
	saltBytes = 16      // size of a made-up salt
	maxSalt   = 1 << 10 // maximum size of a salt in bytes
)

// WithSalt derives a verifier from a password and the given salt.
func WithSalt(password, salt []byte, iterations int) (Verifier, error) {
	keys, err := newClient("", password).GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: iterations})
	if err != nil {
		return Verifier{}, fmt.Errorf("derive key: %w", err)
	}
	return Verifier{Iterations: iterations, Salt: salt, StoredKey: keys.StoredKey, ServerKey: keys.ServerKey}, nil
}

// Matches reports whether the verifier was derived from this password.
func (v Verifier) Matches(password []byte) bool {
	is, err := WithSalt(password, v.Salt, v.Iterations)
	return err == nil && subtle.ConstantTimeCompare(is.StoredKey, v.StoredKey) == 1
}

// MadeUp returns a plausible verifier for an unknown user, so that an attacker cannot find out which users exist. The
// same key and user always give the same salt. Pass the iteration count that existing users have.
func MadeUp(key []byte, user string, iterations int) Verifier {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(user))
	zero := make([]byte, sha256.Size) // no known proof has this hash
	return Verifier{Iterations: iterations, Salt: h.Sum(nil)[:saltBytes], StoredKey: zero, ServerKey: zero}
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
