package cli

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/myelin-mqtt/myelin/internal/mosquitto/mosquittotools"
)

// Arguments returns a copy of the program's arguments, and overwrites any passwords in the originals to hide them from
// the process list. original must be os.Args, whose strings are in writable memory.
func Arguments(original []string) []string {
	args := make([]string, len(original))
	for i, a := range original {
		args[i] = strings.Clone(a)
	}
	for _, s := range secretsIn(args) {
		shown := unsafe.Slice(unsafe.StringData(original[s.arg]), len(original[s.arg]))
		for i := s.from; i < s.to; i++ {
			shown[i] = '*'
		}
	}
	return args
}

// warnOfSecrets warns that other users may see a password on the command line. It does so only on a terminal, so that
// scripts stay quiet.
func warnOfSecrets(p Process) {
	if !isTerminal(p.Stderr) || slices.Contains(p.Args, "--quiet") {
		return
	}
	if len(secretsIn(append([]string{p.Name}, p.Args...))) > 0 {
		fmt.Fprintln(p.Stderr,
			"myelin: warning: a password on the command line stays in the shell history, and other users may have seen it briefly; see "+
				"`myelin help client-config`")
	}
}

// secretArg is the position of a password on the command line: args[arg][from:to].
type secretArg struct{ arg, from, to int }

// secretsIn finds the passwords in a command line, which begins with the program's name. It may return false matches,
// such as the value of a message that begins with -P.
func secretsIn(args []string) (found []secretArg) {
	if len(args) < 2 {
		return nil
	}
	passwd := args[1] == "passwd" || mosquittotools.Name(args[0]) == "mosquitto_passwd"
	if passwd {
		return passwdSecrets(args)
	}
	for i, a := range args {
		end := len(a)
		switch at := passwordFlag(a); {
		case i == 0:
		case at == end && i+1 < len(args):
			found = append(found, secretArg{i + 1, 0, len(args[i+1])})
		case at > 0 && at < end:
			found = append(found, secretArg{i, at, end})
		default:
			if from, to := urlPassword(a); from < to {
				found = append(found, secretArg{i, from, to})
			}
		}
	}
	return found
}

// passwordFlag returns the offset of the password in the argument a. It returns len(a) if the password is in the next
// argument, and -1 if a is not a password flag.
func passwordFlag(a string) int {
	if name, _, ok := strings.Cut(a, "="); slices.Contains([]string{"--pw", "--password", "--key-password", "--psk"}, name) {
		if ok {
			return len(name) + 1
		}
		return len(a)
	}
	if len(a) < 2 || a[0] != '-' || a[1] == '-' {
		return -1
	}
	// Flags without a value may precede it, as in -dP.
	if rest := strings.TrimLeft(a[1:], "46cdElnNrRsv"); strings.HasPrefix(rest, "P") {
		return len(a) - len(rest) + 1
	}
	return -1
}

// urlPassword returns the position of the password in a URL.
func urlPassword(a string) (from, to int) {
	_, rest, ok := strings.Cut(a, "://")
	at := strings.LastIndexByte(rest, '@')
	colon := strings.IndexByte(rest, ':')
	if !ok || colon < 0 || at < colon {
		return 0, 0
	}
	start := len(a) - len(rest)
	return start + colon + 1, start + at
}

// passwdSecrets finds the passwords on a passwd command line: every positional argument after the file and the user.
func passwdSecrets(args []string) (found []secretArg) {
	first := 1
	if args[1] == "passwd" {
		first = 2
	}
	words := 0
	for i := first; i < len(args); i++ {
		switch a := args[i]; {
		case a == "-H" || a == "--hash" || a == "--password-file":
			i++
		case len(a) == 2 && a[0] == '-', strings.HasPrefix(a, "--"):
		default:
			words++
			if words > 2 {
				found = append(found, secretArg{i, 0, len(a)})
			}
		}
	}
	return found
}
