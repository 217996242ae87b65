package api

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Token is an API token. Its secret has 256 random bits, and the file contains only its SHA-256. It cannot be
// guessed, so failed attempts are not delayed.
type Token struct {
	Name string
	Role Role
	hash [sha256.Size]byte
}

// ErrNoToken means that the file has no token with this name.
var ErrNoToken = errors.New("no such token")

// ReadTokens reads a file with lines NAME:ROLE:SHA256. A missing file has no tokens.
func ReadTokens(file string) ([]Token, error) {
	text, err := readable.File(file, readable.MaxList)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read tokens: %w", err)
	}
	return parseTokens(file, text)
}

func parseTokens(file string, text []byte) (all []Token, err error) {
	n := 0
	for line := range bytes.Lines(text) {
		n++
		s := strings.TrimSpace(string(line))
		if s == "" || s[0] == '#' {
			continue
		}
		parts := strings.Split(s, ":")
		if len(parts) != 3 {
			return nil, fmt.Errorf("%s:%d: expected NAME:ROLE:HASH", file, n)
		}
		t := Token{Name: parts[0]}
		if t.Role, err = ParseRole(parts[1]); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, n, err)
		}
		if b, err := hex.DecodeString(parts[2]); err != nil || copy(t.hash[:], b) != len(t.hash) || len(b) != len(t.hash) {
			return nil, fmt.Errorf("%s:%d: expected a SHA-256 hash of 64 hex digits", file, n)
		}
		all = append(all, t)
	}
	return all, nil
}

// AddToken adds a token to a file, which is created with mode 0600 if necessary. It returns the secret, which is not
// stored anywhere.
func AddToken(file, name string, role Role) (secret string, err error) {
	if !regexp.MustCompile(`^[\w.@-]{1,64}$`).MatchString(name) {
		return "", fmt.Errorf("%q is not a valid token name: use letters, digits and ._@-", name)
	}
	all, err := ReadTokens(file)
	if err != nil {
		return "", err
	}
	if slices.ContainsFunc(all, func(t Token) bool { return t.Name == name }) {
		return "", fmt.Errorf("a token %q already exists", name)
	}
	secret = NewSecret()
	return secret, writeTokens(file, append(all, Token{name, role, sha256.Sum256([]byte(secret))}))
}

// NewSecret returns the secret of a new token.
func NewSecret() string { return "myelin_" + rand.Text() + rand.Text() }

// RemoveToken removes a token from a file.
func RemoveToken(file, name string) error {
	all, err := ReadTokens(file)
	if err != nil {
		return err
	}
	rest := slices.DeleteFunc(slices.Clone(all), func(t Token) bool { return t.Name == name })
	if len(rest) == len(all) {
		return ErrNoToken
	}
	return writeTokens(file, rest)
}

// noTokens is the only line of a file whose last token was removed.
const noTokens = "# no tokens"

// writeTokens replaces the file.
func writeTokens(file string, all []Token) error {
	var b strings.Builder
	for _, t := range all {
		fmt.Fprintf(&b, "%s:%s:%x\n", t.Name, t.Role, t.hash)
	}
	if len(all) == 0 {
		b.WriteString(noTokens + "\n")
	}
	err := atomicfile.ReplaceLines(file, []byte(b.String()), func(f *os.File) error {
		// If root edits the file of a service, the service must be able to read it.
		control.MatchOwner(f.Name(), filepath.Dir(file))
		if old, err := os.Stat(file); err == nil {
			control.MatchOwner(f.Name(), file)
			return f.Chmod(old.Mode().Perm())
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("write tokens: %w", err)
	}
	return nil
}

// tokens are the tokens of a file, which is read again when it changes.
type tokens struct {
	file string // "": no tokens
	log  *slog.Logger

	mu   sync.Mutex
	mod  time.Time // modification time of the file that all comes from
	size int64
	all  []Token
	told string // the last error that was logged
}

// find returns the token whose secret has this hash.
func (t *tokens) find(hash [sha256.Size]byte) (Token, bool) {
	all := t.list()
	// The time of this comparison reveals only hashes.
	i := slices.IndexFunc(all, func(x Token) bool { return x.hash == hash })
	if i < 0 {
		return Token{}, false
	}
	return all[i], true
}

// list returns the tokens, which must not be changed.
func (t *tokens) list() []Token {
	if t.file == "" {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.follow()
	return t.all
}

// follow reads the file if it has changed. A file with an error changes nothing, and is tried again at the next
// call. The caller holds mu.
func (t *tokens) follow() {
	fi, err := os.Stat(t.file)
	switch {
	case errors.Is(err, fs.ErrNotExist) && t.mod.IsZero():
		return // the file does not exist yet
	case err == nil && fi.ModTime().Equal(t.mod) && fi.Size() == t.size:
		return
	}
	var all []Token
	if err == nil {
		all, err = ReadTokens(t.file)
	}
	if err == nil && len(t.all) > 0 && fi.Size() == 0 { // probably truncated, and not meant to revoke all
		err = fmt.Errorf("%s is empty; a line %q revokes all tokens", t.file, noTokens)
	}
	if err != nil {
		if err.Error() != t.told {
			t.log.Error("tokens of the HTTP API not reloaded, keeping the previous ones", "err", err)
		}
		t.told = err.Error()
		return
	}
	t.mod = fi.ModTime()
	t.size = fi.Size()
	t.all = all
	t.told = ""
}

// ListedToken is a token of the API, without its secret.
type ListedToken struct {
	Name   string   `json:"name"`
	Role   string   `json:"role"`
	Stored bool     `json:"stored" doc:"The token is in the store. Otherwise it is in the token file and can only be removed there."`
	Users  []string `json:"users,omitempty" doc:"For the provision role: the users the token manages."`
	Grants []string `json:"grants,omitempty" doc:"For the provision role: the roles the token may grant."`
	User   string   `json:"user,omitempty" doc:"For the user role: the user whose topic rights the token has."`
}

// NewToken is a token that was just created.
type NewToken struct {
	Token string `json:"token" doc:"The token's secret. It is not stored and cannot be shown again."`
}
