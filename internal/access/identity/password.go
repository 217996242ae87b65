package identity

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strings"
)

// A generated password has 128 random bits. It cannot be guessed, so a slow hash would add nothing.
const (
	generatedPrefix = "myl"
	generatedLength = len(generatedPrefix) + 26 // Tasmota takes 32 characters

	fastPrefix = "$sha256$" // the salt, a $ and the sum of salt and password follow
	saltLength = 12
	fastLength = len(fastPrefix) + saltLength + 1 + 43
)

// NewPassword generates a password, and returns it with its hash.
func NewPassword() (password, hash string) { return NewPasswordOf("") }

// batchLength is the length of a batch name, which is stored at the start of a password's salt.
const batchLength = 8

// NewBatch returns a random name that identifies a batch of passwords generated together.
func NewBatch() string { return rand.Text()[:batchLength] }

// NewPasswordOf generates a password that belongs to batch, and returns it with its hash. The batch name is stored at
// the start of the salt.
func NewPasswordOf(batch string) (password, hash string) {
	password = (generatedPrefix + rand.Text())[:generatedLength]
	return password, string(appendFastHash(nil, (batch + rand.Text())[:saltLength], []byte(password)))
}

// BatchOf returns the batch of a generated password's hash, and "" for other hashes.
func BatchOf(hash string) string {
	if !IsFastHash(hash) {
		return ""
	}
	return hash[len(fastPrefix):][:batchLength]
}

func appendFastHash(b []byte, salt string, password []byte) []byte {
	sum := sha256.Sum256(append(append(make([]byte, 0, 64), salt...), password...))
	b = append(append(append(b, fastPrefix...), salt...), '$')
	return base64.RawStdEncoding.AppendEncode(b, sum[:])
}

// IsGenerated reports whether password has the format that NewPassword generates.
func IsGenerated(password []byte) bool {
	rest, ok := bytes.CutPrefix(password, []byte(generatedPrefix))
	return ok && len(password) == generatedLength && len(bytes.Trim(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567")) == 0
}

// IsFastHash reports whether hash has the salted SHA-256 format that is used for generated passwords.
func IsFastHash(hash string) bool {
	return len(hash) == fastLength && strings.HasPrefix(hash, fastPrefix) &&
		!strings.ContainsFunc(hash, func(r rune) bool { return r <= ' ' })
}

// MatchesFast reports whether a generated password matches hash. It takes the same time even if hash is empty or
// invalid.
func MatchesFast(hash string, password []byte) bool {
	if len(hash) != fastLength {
		hash = noHash
	}
	is := appendFastHash(make([]byte, 0, fastLength), hash[len(fastPrefix):][:saltLength], password)
	return subtle.ConstantTimeCompare(is, []byte(hash)) == 1
}

// noHash has the length of a fast hash, and matches no password.
const noHash = "----------------------------------------------------------------"
