package mosquittotools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/tools/prompt"
)

// errPasswdUsage is returned for an invalid command line of mosquitto_passwd.
var errPasswdUsage = errors.New("usage")

const passwdHelp = `mosquitto_passwd changes the users of a password file.

Usage: mosquitto_passwd [-H hash] [-c | -D] file user
       mosquitto_passwd [-H hash] [-c] -b file user password
       mosquitto_passwd [-H hash] -U file

 -b  take the password from the command line
 -c  make a new file; the users of one that is there are gone
 -D  delete the user
 -H  sha512-pbkdf2 (default) or sha512
 -U  hash the passwords of a file that has them as plain text

` + "`myelin passwd --help` shows more.\n"

// passwdOptions are the options of mosquitto_passwd.
type passwdOptions struct {
	batch, create, remove, upgrade bool
	hash                           string
	words                          []string // file, user, password
}

func passwd(ctx context.Context, p Process) int {
	o, err := readPasswdOptions(p.Args)
	if err == nil {
		err = o.run(ctx, p)
	}
	var failed *failure
	switch {
	case err == nil:
		return 0
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	case errors.Is(err, errPasswdUsage):
		fmt.Fprint(p.Stdout, passwdHelp)
	default:
		fmt.Fprintf(p.Stderr, "Error: %v\n", err)
		if errors.As(err, &failed) {
			return failed.code
		}
	}
	return exitFailure
}

// readPasswdOptions parses options up to the first other argument, like mosquitto_passwd.
func readPasswdOptions(args []string) (o passwdOptions, err error) {
	o.hash = auth.PBKDF2
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		switch args[0] {
		case "-b":
			o.batch = true
		case "-c":
			o.create = true
		case "-D":
			o.remove = true
		case "-U":
			o.upgrade = true
		case "-H":
			if len(args) < 2 {
				return o, errors.New("-H needs a kind of hash")
			}
			args = args[1:]
			if o.hash = args[0]; !slices.Contains([]string{auth.PBKDF2, auth.SHA512}, o.hash) {
				return o, fmt.Errorf("unknown kind of hash '%s': it is %s or %s", o.hash, auth.PBKDF2, auth.SHA512)
			}
		default:
			return o, errPasswdUsage
		}
		args = args[1:]
	}
	o.words = args
	want := 2
	switch {
	case o.create && o.remove:
		return o, errors.New("-c and -D cannot be used together")
	case o.create && o.upgrade:
		return o, errors.New("-c and -U cannot be used together")
	case o.remove && o.upgrade:
		return o, errors.New("-D and -U cannot be used together")
	case o.upgrade:
		want = 1
	case o.batch && !o.remove:
		want = 3
	}
	if len(args) != want {
		return o, errPasswdUsage
	}
	return o, nil
}

func (o passwdOptions) run(ctx context.Context, p Process) error {
	file := o.words[0]
	if o.upgrade {
		return auth.HashPlain(file, o.hash)
	}
	if !o.create {
		if _, err := os.Stat(file); err != nil {
			return fmt.Errorf("open the password file: %w; -c makes a new one", err)
		}
	}
	c := auth.Change{User: o.words[1], Delete: o.remove, Hash: o.hash}
	switch {
	case o.remove:
	case o.batch:
		c.Password = []byte(o.words[2])
	default:
		var err error
		if c.Password, err = askPassword(ctx, p); err != nil {
			return err
		}
	}
	if o.create {
		return auth.Create(file, []auth.Change{c})
	}
	_, err := auth.Edit(file, []auth.Change{c})
	return err
}

// askPassword reads a password twice, from the terminal or from two lines of standard input.
func askPassword(ctx context.Context, p Process) ([]byte, error) {
	var read [2]string
	next := readable.Lines(background.Reader(ctx, p.Stdin), readable.MaxSmall)
	for i, question := range []string{"Password: ", "Reenter password: "} {
		fmt.Fprint(p.Stdout, question)
		if t, ok := p.Stdin.(*os.File); ok && term.IsTerminal(int(t.Fd())) {
			b, err := prompt.Password(ctx, t)
			if err != nil {
				return nil, fmt.Errorf("read the password: %w", err)
			}
			read[i] = string(b)
		} else {
			line, err := next()
			if err != nil && !errors.Is(err, io.EOF) {
				return nil, fmt.Errorf("read the password: %w", err)
			}
			read[i] = strings.TrimRight(string(line), "\r")
		}
		if read[i] == "" {
			return nil, errors.New("the password is empty")
		}
		fmt.Fprintln(p.Stdout)
	}
	if read[0] != read[1] {
		return nil, failuref(exitProtocol, "the passwords do not match")
	}
	return []byte(read[0]), nil
}
