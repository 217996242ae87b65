package auth

import (
	"bytes"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"

	"github.com/myelin-mqtt/myelin/internal/access/scram"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// scheme is the kind of a hash.
type scheme uint8

const (
	schemeArgon2id scheme = iota // $argon2id$v=19$m=…,t=…,p=…$SALT$HASH
	schemeBcrypt                 // $2a$, $2b$, $2y$
	schemeSHA512                 // Mosquitto's $6$SALT$HASH
	schemePBKDF2                 // Mosquitto's $7$ITERATIONS$SALT$HASH
	schemeSCRAM                  // $scram-sha-256$i=…,s=…$STORED KEY$SERVER KEY
	schemeDigest                 // see digestPrefix
)

// Cost parameters for new password hashes. Computing one hash takes only 19 MiB and about 20 ms, so that many clients
// can reconnect at once.
const (
	argonMemory = 19 << 10 // KiB
	argonPasses = 2
	argonLanes  = 1
	saltBytes   = 16
	sumBytes    = 32

	// pbkdf2Iterations is kept low because Mosquitto blocks while it hashes. This count costs it a few milliseconds per
	// connecting client.
	pbkdf2Iterations = 10_000
)

// cheapHashes is empty, except in the test programs of `make test` and `make test-race`. There, the linker sets it, so
// that adding a user or logging in takes no time.
var cheapHashes string

// Limits on the cost of a hash in a file, so that one line cannot stop the broker.
const (
	maxArgonMemory = 256 << 10 // KiB
	maxArgonWork   = 4 << 20   // KiB, all passes together
	maxArgonLanes  = 64
	maxBcryptCost  = 15
	maxIterations  = 10_000_000
	maxSaltBytes   = 1 << 10
	maxHashText    = 4 << 10
)

// maxPassword is the length of the longest password that is checked, in bytes.
const maxPassword = 4 << 10

// hash is one hashed password.
type hash struct {
	scheme scheme
	text   string // as it is written
	salt   []byte
	sum    []byte
	n      int // iterations, or passes
	memory int // KiB
	lanes  int
	scram  scram.Verifier
	digest *Digest
}

// matches reports whether the password is correct. Correct and wrong passwords take the same time.
func (h *hash) matches(password []byte) bool {
	var is []byte
	switch h.scheme {
	case schemeArgon2id:
		is = argon2.IDKey(password, h.salt, uint32(h.n), uint32(h.memory), uint8(h.lanes), uint32(len(h.sum)))
	case schemeBcrypt:
		return bcrypt.CompareHashAndPassword([]byte(h.text), password) == nil
	case schemeSHA512:
		s := sha512.New()
		s.Write(password)
		s.Write(h.salt)
		is = s.Sum(nil)
	case schemePBKDF2:
		var err error
		if is, err = pbkdf2.Key(sha512.New, string(password), h.salt, h.n, len(h.sum)); err != nil {
			return false
		}
	case schemeDigest:
		is = h.digest.sum(password, h.salt, len(h.sum))
	case schemeSCRAM:
		return h.scram.Matches(password)
	}
	return subtle.ConstantTimeCompare(is, h.sum) == 1
}

// hashFor hashes a password. kind is Argon2id (the default), PBKDF2 or SHA512. The salt begins with id, which may be
// nil.
func hashFor(kind string, password, id []byte) (string, error) {
	if kind == "" || kind == Argon2id {
		return hashArgon2id(password, newSalt(saltBytes, id), cheapHashes != ""), nil
	}
	salt := newSalt(12, id) // Mosquitto reads no other length
	b := base64.StdEncoding.EncodeToString
	switch kind {
	case SHA512:
		sum := sha512.Sum512(append(bytes.Clone(password), salt...))
		return fmt.Sprintf("$6$%s$%s", b(salt), b(sum[:])), nil
	case PBKDF2:
		sum, err := pbkdf2.Key(sha512.New, string(password), salt, pbkdf2Iterations, sha512.Size)
		return fmt.Sprintf("$7$%d$%s$%s", pbkdf2Iterations, b(salt), b(sum)), err
	}
	return "", fmt.Errorf("unknown kind of hash %q: use %s, %s or %s", kind, Argon2id, PBKDF2, SHA512)
}

// hashArgon2id hashes a password with the usual cost, or with the lowest possible one if cheap is set.
func hashArgon2id(password, salt []byte, cheap bool) string {
	memory := uint32(argonMemory)
	if cheap {
		memory = 8 * argonLanes
	}
	sum := argon2.IDKey(password, salt, argonPasses, memory, argonLanes, sumBytes)
	b := base64.RawStdEncoding.EncodeToString
	return fmt.Sprintf("$argon2id$v=%d$m=%d,t=%d,p=%d$%s$%s", argon2.Version, memory, argonPasses, argonLanes, b(salt), b(sum))
}

// newSalt returns a salt of n bytes: prefix followed by random bytes.
func newSalt(n int, prefix []byte) []byte {
	salt := make([]byte, n)
	_, _ = rand.Read(salt[copy(salt, prefix):]) // it never fails
	return salt
}

// parseHash parses a hash. Its errors do not contain the text.
func parseHash(text string) (*hash, error) {
	if len(text) > maxHashText {
		return nil, errors.New("the hash is too long")
	}
	h := &hash{text: text}
	var err error
	switch {
	case strings.HasPrefix(text, "$argon2id$"):
		err = h.parseArgon2(strings.Split(text, "$"))
	case strings.HasPrefix(text, "$2a$"), strings.HasPrefix(text, "$2b$"), strings.HasPrefix(text, "$2y$"):
		err = h.parseBcrypt()
	case strings.HasPrefix(text, "$6$"):
		err = h.parseSHA512(strings.Split(text, "$"))
	case strings.HasPrefix(text, "$7$"):
		err = h.parsePBKDF2(strings.Split(text, "$"))
	case strings.HasPrefix(text, "$scram-sha-256$"):
		h.scheme = schemeSCRAM
		h.scram, err = scram.Parse(text)
	case strings.HasPrefix(text, "$"):
		err = fault.New("unknown kind of hash",
			"supported: argon2id, bcrypt, scram-sha-256, and Mosquitto's $6$ and $7$; create one with `myelin passwd`")
	default:
		err = fault.New("no hash after the user name", "the file stores hashes, not passwords: use `myelin passwd`")
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

// parseArgon2 parses the string format of the Password Hashing Competition.
func (h *hash) parseArgon2(parts []string) error {
	const malformed = "argon2id: expected $argon2id$v=19$m=…,t=…,p=…$SALT$HASH"
	h.scheme = schemeArgon2id
	if len(parts) != 6 {
		return errors.New(malformed)
	}
	if parts[2] != "v="+strconv.Itoa(argon2.Version) {
		return errors.New("argon2id: only version 19 is supported")
	}
	costs := strings.Split(parts[3], ",")
	if len(costs) != 3 {
		return errors.New(malformed)
	}
	for i, c := range []struct {
		name  string
		to    *int
		limit int
	}{{"m=", &h.memory, maxArgonMemory}, {"t=", &h.n, maxArgonWork}, {"p=", &h.lanes, maxArgonLanes}} {
		n, err := strconv.Atoi(strings.TrimPrefix(costs[i], c.name))
		if err != nil || !strings.HasPrefix(costs[i], c.name) || n < 1 {
			return errors.New(malformed)
		}
		if n > c.limit {
			return fmt.Errorf("argon2id: %s must be at most %d", strings.TrimSuffix(c.name, "="), c.limit)
		}
		*c.to = n
	}
	if h.memory < 8*h.lanes {
		return errors.New("argon2id: m must be at least 8 times p")
	}
	if h.n > maxArgonWork/h.memory {
		return fmt.Errorf("argon2id: m times t must be at most %d", maxArgonWork)
	}
	return h.decodeSaltAndSum(base64.RawStdEncoding, parts[4], parts[5], 4, 64)
}

func (h *hash) parseBcrypt() error {
	h.scheme = schemeBcrypt
	cost, err := bcrypt.Cost([]byte(h.text))
	if err != nil || len(h.text) != 60 {
		return errors.New("bcrypt: expected $2b$COST$ and 53 characters")
	}
	if cost > maxBcryptCost {
		return fmt.Errorf("bcrypt: the cost is %d; at most %d is allowed", cost, maxBcryptCost)
	}
	return nil
}

// parseSHA512 parses Mosquitto's $6$: one round of SHA-512 over password and salt. It is not the $6$ of crypt(3).
func (h *hash) parseSHA512(parts []string) error {
	h.scheme = schemeSHA512
	if (len(parts) == 4 && len(parts[3]) == 86) || (len(parts) == 5 && strings.HasPrefix(parts[2], "rounds=")) {
		return fault.New("this $6$ is a crypt(3) hash, as written by `openssl passwd -6`, not a Mosquitto hash",
			"use `myelin passwd` to hash the password")
	}
	if len(parts) != 4 {
		return errors.New("expected $6$SALT$HASH")
	}
	return h.decodeSaltAndSum(base64.StdEncoding, parts[2], parts[3], sha512.Size, sha512.Size)
}

func (h *hash) parsePBKDF2(parts []string) error {
	h.scheme = schemePBKDF2
	if len(parts) != 5 {
		return errors.New("expected $7$ITERATIONS$SALT$HASH")
	}
	n, err := strconv.Atoi(parts[2])
	if err != nil || n < 1 || n > maxIterations {
		return fmt.Errorf("expected 1 to %d iterations after $7$", maxIterations)
	}
	h.n = n
	return h.decodeSaltAndSum(base64.StdEncoding, parts[3], parts[4], 16, sha512.Size)
}

// decodeSaltAndSum decodes salt and sum into h. The decoded sum must be between lowest and highest bytes long.
func (h *hash) decodeSaltAndSum(enc *base64.Encoding, salt, sum string, lowest, highest int) (err error) {
	if h.salt, err = enc.DecodeString(salt); err != nil || len(h.salt) == 0 || len(h.salt) > maxSaltBytes {
		return fmt.Errorf("the salt is not Base64 of 1 to %d bytes", maxSaltBytes)
	}
	if h.sum, err = enc.DecodeString(sum); err != nil || len(h.sum) < lowest || len(h.sum) > highest {
		return fmt.Errorf("the hash is not Base64 of %d to %d bytes", lowest, highest)
	}
	return nil
}
