package auth

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/scram"
	"github.com/myelin-mqtt/myelin/internal/base/atomicfile"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// Change is a change of one user in a password file.
type Change struct {
	User     string
	Password []byte
	Delete   bool
	SCRAM    bool // store a SCRAM-SHA-256 verifier, which works with and without SCRAM
	// Hash is the kind of hash if SCRAM is not set: Argon2id, or PBKDF2 or SHA512, which Mosquitto can read.
	// Default: Argon2id.
	Hash string
}

// The supported kinds of password hash. The values of PBKDF2 and SHA512 are the names that `mosquitto_passwd -H` uses.
const (
	Argon2id = "argon2id"
	PBKDF2   = "sha512-pbkdf2"
	SHA512   = "sha512"
)

// ErrNoUser means that the user to delete is not in the file.
var ErrNoUser = errors.New("no such user")

// Edit applies all changes to a password file, or none if there is an error. A new file gets mode 0600; an existing
// file keeps its mode, comments and order. Concurrent calls wait for each other. The file is replaced atomically,
// unless it is itself a mount point.
func Edit(file string, changes []Change) (created bool, err error) {
	return edit(file, changes, func(old []byte) ([]byte, error) {
		if u, faults := parseUsers(file, old, nil); len(faults) > 0 && len(u.all) == 0 {
			return nil, faults // it may be another kind of file
		}
		text, _ := readable.Text(old) // a bad line stays as it is
		return text, nil
	})
}

// Create writes a password file that contains only the given users, replacing any existing content. The file may
// be a pipe or a device, such as /dev/stdout.
func Create(file string, changes []Change) error {
	if isStream(file) {
		return writeStream(file, changes)
	}
	_, err := edit(file, changes, func([]byte) ([]byte, error) { return nil, nil })
	return err
}

// HashPlain replaces the plain-text passwords in a file by hashes. Existing hashes stay.
func HashPlain(file, hash string) error {
	if _, err := os.Stat(file); err != nil {
		return err
	}
	_, err := edit(file, nil, func(old []byte) ([]byte, error) {
		text, err := readable.Text(old)
		if err != nil {
			return nil, err
		}
		lines := strings.SplitAfter(string(text), "\n")
		for i, l := range lines {
			l = strings.TrimRight(l, "\r\n")
			if strings.TrimSpace(l) == "" || strings.HasPrefix(l, "#") {
				continue
			}
			user, password, ok := strings.Cut(l, ":")
			if !ok {
				return nil, fault.Faults{{Where: file, Line: i + 1, What: "expected USER:PASSWORD, but there is no colon"}}
			}
			if _, err := parseHash(password); err == nil {
				continue
			}
			hashed, err := Change{User: user, Password: []byte(password), Hash: hash}.line(nil)
			if err != nil {
				return nil, fault.Faults{{Where: file, Line: i + 1, What: err.Error()}}
			}
			lines[i] = hashed
		}
		return []byte(strings.Join(lines, "")), nil
	})
	return err
}

// isStream reports whether a file is a pipe or a device, which can be neither read back nor replaced.
func isStream(file string) bool {
	fi, err := os.Stat(file)
	return err == nil && !fi.Mode().IsRegular() && !fi.IsDir()
}

// writeStream writes a new password file to a pipe or a device.
func writeStream(file string, changes []Change) error {
	var text []string
	for _, c := range changes {
		line, err := c.line(nil)
		if err == nil {
			text, err = replace(text, c, line)
		}
		if err != nil {
			return fmt.Errorf("user %s: %w", quote(c.User), err)
		}
	}
	return os.WriteFile(file, []byte(strings.Join(text, "")), 0o600)
}

// edit locks the file, passes its text through prepare, applies the changes to the result and writes it back.
func edit(file string, changes []Change, prepare func(old []byte) ([]byte, error)) (created bool, err error) {
	if isStream(file) {
		return false, fmt.Errorf("%s is not a regular file, so it cannot be edited; -c writes new content to it", file)
	}
	lines := make([]string, len(changes))   // hash before the file is locked: it takes time
	seen, _ := readable.File(file, maxFile) // an error is reported below
	before, _ := parseUsers(file, seen, nil)
	for i, c := range changes {
		if lines[i], err = c.line(before.byName[c.User]); err != nil {
			return false, fmt.Errorf("user %s: %w", quote(c.User), err)
		}
	}
	if real, err := filepath.EvalSymlinks(file); err == nil {
		file = real // keep a symbolic link
	}
	f, created, err := atomicfile.Lock(file)
	if err != nil {
		return false, fmt.Errorf("lock password file: %w", err)
	}
	defer f.Close() //nolint:errcheck // it was only read, and held the lock
	fi, err := f.Stat()
	if err != nil {
		return created, err
	}
	old, err := readable.File(file, maxFile)
	if err != nil {
		return created, fmt.Errorf("read password file: %w", err)
	}
	prepared, err := prepare(old)
	if err != nil {
		return created, err
	}
	text := strings.SplitAfter(string(prepared), "\n")
	now := before
	if !bytes.Equal(old, seen) { // another caller was faster
		now, _ = parseUsers(file, old, nil)
	}
	for i, c := range changes {
		h := now.byName[c.User]
		was := before.byName[c.User]
		addedOrRemoved := (h == nil) != (was == nil)
		if addedOrRemoved || (h != nil && h.userID() != was.userID()) {
			lines[i], err = c.line(h)
		}
		if err == nil {
			text, err = replace(text, c, lines[i])
		}
		if err != nil {
			return created, fmt.Errorf("user %s: %w", quote(c.User), err)
		}
	}
	next := []byte(strings.Join(forgetOldDeletions(text), ""))
	if len(bytes.TrimSpace(next)) == 0 { // an empty file would be refused, and the last user would stay
		next = []byte(noUsers + "\n")
	}
	if bytes.Equal(next, old) {
		return created, nil
	}
	return created, replaceFile(file, next, fi)
}

// line returns the user's new line in the password file. old is the user's current hash, or nil for a new user. The
// line keeps the user's identifier; see deleted.go.
func (c Change) line(old *hash) (string, error) {
	if err := checkUser(c.User); err != nil {
		return "", err
	}
	var id []byte
	if old != nil {
		id = new(old.userID())[:]
	}
	switch {
	case c.Delete && old == nil:
		return "", nil
	case c.Delete:
		return fileUser{c.User, old.userID()}.deletedLine(), nil
	case len(c.Password) == 0:
		return "", errors.New("the password is empty")
	case len(c.Password) > maxPassword:
		return "", fmt.Errorf("the password is longer than %d bytes", maxPassword)
	}
	if !c.SCRAM {
		text, err := hashFor(c.Hash, c.Password, id)
		return c.User + ":" + text + "\n", err
	}
	v, err := scram.WithSalt(c.Password, newSalt(saltBytes, id), scram.DefaultIterations)
	if err != nil {
		return "", err
	}
	return c.User + ":" + v.String() + "\n", nil
}

// replace replaces the user's lines in text with line, or appends line for a new user. A deletion marker is always
// appended, so that the markers stay in chronological order.
func replace(text []string, c Change, line string) ([]string, error) {
	found := false
	for i, l := range text {
		if user, _, ok := strings.Cut(l, ":"); ok && user == c.User {
			text[i] = ""
			found = true
			if !c.Delete {
				text[i] = line
				line = ""
			}
		}
	}
	switch {
	case c.Delete && !found:
		return nil, ErrNoUser
	case line == "":
		return text, nil
	}
	if n := len(text); n > 0 && text[n-1] != "" && !strings.HasSuffix(text[n-1], "\n") {
		text[n-1] += "\n"
	}
	return append(text, line), nil
}

// maxDeletions is the number of deleted users that a file remembers.
const maxDeletions = 1000

// forgetOldDeletions blanks out all but the newest maxDeletions deletion markers.
func forgetOldDeletions(text []string) []string {
	n := 0
	for i, l := range slices.Backward(text) {
		if _, ok := parseDeleted(l); ok {
			n++
			if n > maxDeletions {
				text[i] = ""
			}
		}
	}
	return text
}

// replaceFile replaces a file. The new one has the mode and the owner of the old one.
func replaceFile(file string, text []byte, old fs.FileInfo) error {
	err := atomicfile.ReplaceLines(file, text, func(f *os.File) error {
		atomicfile.KeepOwner(f, old)
		return f.Chmod(old.Mode().Perm())
	})
	if err != nil {
		return fmt.Errorf("write password file: %w", err)
	}
	return nil
}
