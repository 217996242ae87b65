package accounts

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// emqxFields has the cells that only EMQX's files of users have.
type emqxFields struct {
	isFromEMQX bool // the user's name is in the column user_id
	sum        string
	salt       *string
	superuser  *bool
}

func (f *emqxFields) isSuperuser() bool { return f.superuser != nil && *f.superuser }

// hashMethod says how EMQX has made the hashes of a file. The file itself does not tell.
type hashMethod struct {
	name   string
	digest *auth.Digest // nil for bcrypt and plain, and without a name
}

const hashHint = "give --hash with the name and salt_position of EMQX's password_hash_algorithm, such as sha256:suffix: " +
	"md5, sha, sha256 or sha512 with :prefix, :suffix or :disable; or bcrypt, plain, or pbkdf2:MAC_FUN:ITERATIONS"

func parseHashMethod(name string) (m hashMethod, err error) {
	m.name = strings.ToLower(name)
	if slices.Contains([]string{"", "bcrypt", "plain"}, m.name) {
		return m, nil
	}
	if m.digest, err = auth.ParseDigest(m.name); err != nil {
		return m, refuse(ErrInvalid, hashHint, "hash: %s: %w", fault.Quote(name), err)
	}
	return m, nil
}

var errNoMethod = errors.New("the file does not specify the hash algorithm")

// convert turns the sum and the salt of an item into its hash or its password.
func (m hashMethod) convert(x *item) error {
	salt := *cmp.Or(x.salt, new(""))
	switch {
	case x.sum == "" && salt != "":
		return errors.New("the user has a salt, but no password_hash")
	case x.sum == "":
	case x.hash != "" || x.chosen != "":
		return errors.New("the user has password_hash as well as a password or a hash")
	case m.name == "plain" && salt != "":
		return errors.New("the user has a salt, so password_hash is not a plain password")
	case m.name == "plain":
		x.chosen = x.sum
	case strings.HasPrefix(x.sum, "$2"): // bcrypt names itself, and contains its salt
		x.hash = x.sum
	case m.name == "bcrypt":
		return errors.New("password_hash is not a bcrypt hash")
	case m.digest == nil:
		return errNoMethod
	case x.salt == nil && m.digest.UsesSalt():
		return errors.New("there is no salt; hashes without one need a method such as sha256:disable")
	default:
		x.hash = m.digest.Hash(x.sum, salt)
	}
	return nil
}

const (
	superuserKind = "app"
	usualKind     = "other"

	emqxTopicsHint = "EMQX's file names no topics, so new users other than superusers have the role other, which by default allows only " +
		"devices/NAME/#; change that role with `myelin ctl role set other`, or add the column kind or roles"
)

// takeEMQX applies is_superuser to the kind of an item. old is nil for a new user. The column never promotes an
// existing user, whom the owner may have limited since an earlier import.
func (m *importer) takeEMQX(x *item, old *identity.User) error {
	isNew := x.isFromEMQX && old == nil
	switch {
	case isNew && x.hash+x.chosen == "":
		return errors.New("the user has neither password nor password_hash")
	case x.isSuperuser() && x.kind != "" && !strings.EqualFold(x.kind, superuserKind):
		return errors.New("a superuser has the kind app: clear is_superuser or kind")
	case x.isSuperuser():
		if old == nil || old.Kind == superuserKind {
			x.kind = superuserKind
		}
	case x.superuser != nil && old != nil && old.Kind == superuserKind && slices.Contains(old.Roles, superuserKind):
		x.kind = cmp.Or(x.kind, usualKind)
	case isNew && x.kind == "" && strings.Join(x.Roles, "") == "":
		m.warn(emqxTopicsHint)
	}
	return nil
}

// isList reports whether a file begins like a JSON list.
func isList(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimLeft(text, "\ufeff \t\r\n"), []byte("["))
}

// parseList reads a JSON list of objects, whose keys are the titles of a table.
func parseList(text []byte, take func(*item)) (faults fault.Faults) {
	var syntax *json.SyntaxError
	if !json.Valid(text) && errors.As(json.Unmarshal(text, new(struct{})), &syntax) { // its text may quote a password
		return fault.Faults{atLine(1+bytes.Count(text[:syntax.Offset], []byte("\n")), "this is not valid JSON", "")}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	_, _ = d.Token() // the bracket
	var lastTitles []string
	var columns []column
	line := 1
	counted := int64(0)
	for entry := 1; d.More() && !faults.Enough(); entry++ {
		first, _ := d.Token()
		line += bytes.Count(text[counted:d.InputOffset()], []byte("\n"))
		counted = d.InputOffset()
		x := item{line: line, entry: entry, kindGivesRole: true}
		titles, row, err := readEntry(d, first)
		if err == nil && (columns == nil || !slices.Equal(titles, lastTitles)) {
			lastTitles = titles
			columns, err = parseTitles(titles)
		}
		if err != nil {
			return append(faults, x.fault(err.Error(), "an entry has "+knownTitles))
		}
		if err := x.fill(columns, row); err != nil {
			faults = append(faults, x.fault(err.Error(), ""))
		} else {
			take(&x)
		}
	}
	return faults
}

// readEntry reads the rest of an object from valid JSON, after its first token.
func readEntry(d *json.Decoder, first json.Token) (titles, row []string, _ error) {
	if first != json.Delim('{') {
		return nil, nil, errors.New("expected an object")
	}
	for d.More() {
		key, _ := d.Token()
		value, _ := d.Token()
		if _, isNested := value.(json.Delim); isNested {
			return nil, nil, fmt.Errorf("%s must not be a list or an object", fault.Quote(fmt.Sprint(key)))
		}
		titles = append(titles, fmt.Sprint(key))
		row = append(row, fmt.Sprint(cmp.Or[any](value, "")))
	}
	_, err := d.Token()
	return titles, row, err
}
