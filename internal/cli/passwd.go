package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/tools/prompt"
)

// passwdFlags are the flags of `myelin passwd`.
type passwdFlags struct {
	remove, batch, scram      bool
	argument, create, upgrade bool
	file, hash                string
}

func passwdCommand(p Process) *cobra.Command {
	var f passwdFlags
	c := &cobra.Command{
		Use:   "passwd FILE USER",
		Short: "Add, update and delete users in a password file",
		Long: "Create, change or delete a user in a password file. A new file has mode 0600.\n\n" +
			"The password is read twice from the terminal, from a file, or from the first line of standard input if that is not a\n" +
			"terminal. With -b it is the last argument, which is removed from the process list immediately.\n" +
			"The file is replaced atomically, and a running broker reloads it within seconds.",
		Example: "  myelin passwd users kitchen\n" +
			"  myelin passwd users kitchen --password-file secret\n" +
			"  myelin passwd users kitchen --delete\n" +
			"  myelin passwd users --batch < users-and-passwords\n" +
			"  myelin passwd -c -b users kitchen \"$PASSWORD\"\n" +
			"  myelin passwd -U users -H sha512-pbkdf2",
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(args); err != nil {
				return err
			}
			warnOfSecrets(p)
			WarnIgnored(c, f.scram || f.remove, "with --scram or --delete", "hash")
			if f.upgrade {
				return auth.HashPlain(args[0], f.hash)
			}
			changes, err := f.changes(c, args)
			if err != nil {
				return err
			}
			if f.create {
				return createPasswords(args[0], changes, c.ErrOrStderr())
			}
			created, err := auth.Edit(args[0], changes)
			if errors.Is(err, auth.ErrNoUser) {
				return withHint(fmt.Errorf("%s: %w", args[0], err), "enter the name as it appears in the file, up to the colon")
			}
			if err == nil && created {
				_, err = fmt.Fprintf(c.ErrOrStderr(), "myelin: created %s\n", args[0])
			}
			return err
		},
	}
	c.Flags().BoolVarP(&f.remove, "delete", "D", false, "delete the user; the broker ends the user's sessions")
	c.Flags().BoolVar(&f.batch, "batch", false, "read USER:PASSWORD lines from standard input and apply them atomically")
	c.Flags().BoolVar(&f.scram, "scram", false, "allow SCRAM-SHA-256 in addition to the password")
	c.Flags().BoolVarP(&f.argument, "password-argument", "b", false,
		"take the password as an argument after the user; it stays in the shell history")
	c.Flags().BoolVarP(&f.create, "create", "c", false, "create a new file; existing users are deleted")
	c.Flags().BoolVarP(&f.upgrade, "upgrade", "U", false, "hash the plain-text passwords in a file")
	c.Flags().StringVarP(&f.hash, "hash", "H", auth.Argon2id,
		"`hash` for passwords: argon2id, or sha512-pbkdf2 or sha512, which Mosquitto also reads")
	c.Flags().StringVar(&f.file, "password-file", "", "read the password from this `file`; - is standard input")
	return c
}

// createPasswords writes a new password file, and warns if the old one was not empty.
func createPasswords(file string, changes []auth.Change, warnings io.Writer) error {
	old, err := os.Stat(file)
	replaces := err == nil && old.Size() > 0
	err = auth.Create(file, changes)
	if err == nil && replaces {
		fmt.Fprintf(warnings, "myelin: warning: -c replaced all users in %s; omit -c to add a user\n", file)
	}
	return err
}

func (f passwdFlags) check(args []string) error {
	const hint = "`myelin passwd --help` shows usage"
	editsUsers := f.remove || f.batch || f.create
	setsPassword := f.scram || f.argument || f.file != ""
	switch {
	case !slices.Contains([]string{auth.Argon2id, auth.PBKDF2, auth.SHA512}, f.hash):
		return Usage(fmt.Sprintf("--hash: unknown hash %q", f.hash), "use argon2id, sha512-pbkdf2 or sha512")
	case f.upgrade && (editsUsers || setsPassword || len(args) != 1):
		return Usage("--upgrade accepts only the file and --hash", hint)
	case f.upgrade:
		return nil
	case f.create && f.remove:
		return Usage("--create starts with an empty file, so there is no user to delete", hint)
	case f.argument && (f.remove || f.batch || f.file != ""):
		return Usage("-b takes the password from the command line, so it cannot be used with --delete, --batch and --password-file", hint)
	case f.argument && len(args) != 3:
		return Usage("passwd -b needs a file, a user and a password", hint)
	case f.argument:
		return nil
	case f.batch && (f.remove || f.file != ""):
		return Usage("--batch reads users and passwords from standard input, so it cannot be used with --delete and --password-file", hint)
	case f.remove && (f.file != "" || f.scram):
		return Usage("--delete needs no password", hint)
	case f.batch && len(args) != 1:
		return Usage("--batch accepts only the file", hint)
	case !f.batch && len(args) > 2:
		return Usage("passwd accepts only a file and a user",
			"with -b the password is the third argument; otherwise you are prompted for it")
	case !f.batch && len(args) != 2:
		return Usage("passwd needs a file and a user", hint)
	}
	return nil
}

func (f passwdFlags) changes(c *cobra.Command, args []string) ([]auth.Change, error) {
	switch {
	case f.batch:
		return f.lines(stdin(c))
	case f.remove:
		return []auth.Change{{User: args[1], Delete: true}}, nil
	case f.argument:
		return []auth.Change{{User: args[1], Password: []byte(args[2]), SCRAM: f.scram, Hash: f.hash}}, nil
	}
	password, err := f.password(c)
	if err != nil {
		return nil, err
	}
	return []auth.Change{{User: args[1], Password: password, SCRAM: f.scram, Hash: f.hash}}, nil
}

// Limits of --batch. A password file could not hold more.
const (
	maxBatch      = 64 << 20 // bytes
	maxBatchUsers = 1_000_000
)

// lines reads USER:PASSWORD from each line.
func (f passwdFlags) lines(r io.Reader) ([]auth.Change, error) {
	text, err := readAll(r, maxBatch)
	if err != nil {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	if bytes.Count(text, []byte("\n")) > maxBatchUsers {
		return nil, withCode(exitLimit, fmt.Errorf("standard input has more than %d lines", maxBatchUsers), "is it the right file?")
	}
	var changes []auth.Change
	s := bufio.NewScanner(bytes.NewReader(text))
	s.Buffer(nil, maxSecret)
	for n := 1; s.Scan(); n++ {
		line := strings.TrimSuffix(s.Text(), "\r")
		if line == "" {
			continue
		}
		user, password, ok := strings.Cut(line, ":")
		if !ok {
			return nil, fmt.Errorf("line %d of standard input: expected USER:PASSWORD, but there is no colon", n)
		}
		changes = append(changes, auth.Change{User: user, Password: []byte(password), SCRAM: f.scram, Hash: f.hash})
	}
	if err := s.Err(); err != nil {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	if len(changes) == 0 {
		return nil, errors.New("no users on standard input")
	}
	return changes, nil
}

// password reads the password of one user.
func (f passwdFlags) password(c *cobra.Command) ([]byte, error) {
	if f.file != "" && f.file != "-" {
		s, err := readSecret(f.file)
		return []byte(s), err
	}
	if t, ok := c.InOrStdin().(*os.File); ok && f.file == "" && term.IsTerminal(int(t.Fd())) {
		return askTwice(c.Context(), t, c.ErrOrStderr())
	}
	line, err := readable.Lines(stdin(c), maxSecret)()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read standard input: %w", err)
	}
	return bytes.TrimSuffix(line, []byte("\r")), nil
}

// askTwice reads a password from the terminal without showing it.
func askTwice(ctx context.Context, t *os.File, w io.Writer) ([]byte, error) {
	var read [2][]byte
	for i, question := range []string{"Password: ", "Again: "} {
		fmt.Fprint(w, question)
		b, err := prompt.Password(ctx, t)
		fmt.Fprintln(w)
		if err != nil {
			return nil, fmt.Errorf("read password: %w", err)
		}
		read[i] = b
	}
	if string(read[0]) != string(read[1]) {
		return nil, errors.New("the passwords do not match")
	}
	return read[0], nil
}
