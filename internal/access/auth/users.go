package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
)

// maxFile bounds the files that are read, in bytes.
const maxFile = 64 << 20

// maxFaults bounds the errors that are reported for a password file.
const maxFaults = 50

// users are the users of a password file.
type users struct {
	byName map[string]*hash
	all    []*hash      // sorted by name
	bad    fault.Faults // invalid lines, and lines overridden by a later line
	key    []byte       // selects the stand-in for a user who does not exist

	lines   map[string]int             // by user
	invalid map[string]bool            // the users of invalid lines
	deleted map[string][][idBytes]byte // the identifiers of deleted users, by name
}

// hasLine reports whether the file has a line for the user, valid or not.
func (u *users) hasLine(name string) bool { return u.byName[name] != nil || u.invalid[name] }

// parseUsers parses a password file, which consists of USER:HASH lines, empty lines and # comments. An invalid line
// disables only its own user, even if that user also has a valid line. If a user has several valid lines, the last
// wins, as in Mosquitto. The faults list up to maxFaults invalid or overridden lines.
func parseUsers(name string, file, key []byte) (*users, fault.Faults) {
	u := &users{byName: map[string]*hash{}, key: key, invalid: map[string]bool{}, deleted: map[string][][idBytes]byte{}}
	var faults fault.Faults
	note := func(line int, err error) {
		if len(faults) == maxFaults {
			return
		}
		faults = append(faults, fault.Fault{Where: name, Line: line, What: err.Error(), Hint: fault.Of(err)[0].Hint})
	}
	text, _ := readable.Text(file) // a name that is not UTF-8 makes its line invalid
	lines := map[string]int{}
	u.lines = lines
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		user, h, err := parseLine(strings.TrimRight(line, "\r\n"))
		switch first, twice := lines[user]; {
		case err != nil:
			note(n, err)
			u.byName[user] = nil
			if before, _, ok := strings.Cut(line, "$"); ok && user == "" { // only the colon may be lost
				u.invalid[strings.TrimRight(before, " \t;=,")] = true
			}
		case h == nil:
			if gone, ok := parseDeleted(line); ok {
				u.deleted[gone.name] = append(u.deleted[gone.name], gone.id)
			}
			continue
		case twice && u.byName[user] == nil:
			note(n, fault.New("user "+quote(user)+" also has an invalid line", fmt.Sprintf("correct or delete line %d", first)))
		case twice:
			note(first, fault.New("user "+quote(user)+" is listed twice", fmt.Sprintf("line %d is used; delete this one", n)))
			u.byName[user] = h
		default:
			u.byName[user] = h
		}
		lines[user] = n
	}
	for _, user := range slices.Sorted(maps.Keys(u.byName)) {
		if h := u.byName[user]; h != nil {
			u.all = append(u.all, h)
		} else {
			delete(u.byName, user)
			u.invalid[user] = true
		}
	}
	return u, faults
}

// parseLine parses one line of a password file. For an empty line or a comment, both h and err are nil. For an invalid
// line, it still returns the user name if possible.
func parseLine(line string) (user string, h *hash, err error) {
	if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
		return "", nil, nil
	}
	user, text, ok := strings.Cut(line, ":")
	if !ok {
		return "", nil, fault.New("expected USER:HASH, but there is no colon", "`myelin passwd` writes such lines")
	}
	if err := checkUser(user); err != nil {
		return user, nil, err
	}
	h, err = parseHash(strings.TrimRight(text, " \t"))
	return user, h, err
}

// maxUser is the length of the longest user name, in bytes.
const maxUser = 1 << 10

// checkName returns an error if the text cannot be a user name.
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("the user name is empty")
	case len(name) > maxUser:
		return fmt.Errorf("the user name is longer than %d bytes", maxUser)
	case !utf8.ValidString(name):
		return errors.New("the user name is not UTF-8")
	case strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("the user name contains a control character")
	}
	return nil
}

// checkUser returns an error if the name is not possible in a password file.
func checkUser(name string) error {
	if err := checkName(name); err != nil {
		return err
	}
	switch {
	case strings.ContainsRune(name, ':'):
		return errors.New("a user name cannot contain a colon")
	case strings.HasPrefix(name, "#"):
		return errors.New("a user name cannot begin with #, which starts a comment")
	case strings.TrimSpace(name) != name:
		return errors.New("the user name begins or ends with white space")
	}
	return nil
}

// find returns the hash to check a password against. For an unknown user it returns another user's hash, always the
// same for a given name, so that timing does not reveal which users exist. h is nil only if the file has no users.
func (u *users) find(name string) (h *hash, known bool) {
	if h := u.byName[name]; h != nil {
		return h, true
	}
	if len(u.all) == 0 {
		return nil, false
	}
	m := hmac.New(sha256.New, u.key)
	m.Write([]byte(name))
	return u.all[binary.BigEndian.Uint64(m.Sum(nil))%uint64(len(u.all))], false
}

// readFault returns the fault for a file that cannot be read.
func readFault(file, what string, err error) fault.Faults {
	err = readable.Cause(err)
	return fault.Faults{{Where: file, What: "cannot read " + what + ": " + err.Error(), Hint: readable.Hint(file, err)}}
}

// loadUsers reads a password file. An empty file is an error, because it was probably truncated. A file that is meant
// to refuse everybody must contain a comment.
func loadUsers(name string, key []byte) (*users, error) {
	text, err := readable.File(name, maxFile)
	if err != nil {
		faults := readFault(name, "the password file", err)
		if errors.Is(err, fs.ErrNotExist) {
			faults[0].Hint = "`myelin passwd " + name + " USER` creates it; or " + faults[0].Hint
		}
		return nil, faults
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return nil, fault.Faults{{
			Where: name,
			What:  "the password file is empty",
			Hint:  "`myelin passwd` adds users; a line `" + noUsers + "` marks the file as intentionally empty",
		}}
	}
	u, faults := parseUsers(name, text, key)
	if len(faults) > 0 && len(u.all) == 0 {
		return nil, faults
	}
	u.bad = faults
	return u, nil
}

// BadLines returns a fault for each line of a password file that is invalid or is overridden by a later line for the
// same user. It returns nil if the file cannot be used at all.
func BadLines(file string) fault.Faults {
	u, err := loadUsers(file, nil)
	if err != nil {
		return nil
	}
	return u.bad
}

// InFile returns a function that reports whether a password file has a user. It returns nil if the file cannot be used.
func InFile(file string) func(user string) bool {
	u, err := loadUsers(file, nil)
	if err != nil {
		return nil
	}
	return func(user string) bool { return u.byName[user] != nil }
}

// noUsers is the only line of a password file without users.
const noUsers = "# no users"

// quote quotes a name for a message, and shortens a long one.
func quote(name string) string { return fmt.Sprintf("%q", clip(name)) }

func clip(name string) string { return phrase.Shorten(name, 64) }
