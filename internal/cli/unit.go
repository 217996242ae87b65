package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// unitSetting is a line of a systemd unit.
type unitSetting struct{ key, value string }

// readUnit returns the settings of myelin.service and of its drop-in files, in the order in which they apply.
func readUnit(root fs.FS) (settings []unitSetting) {
	dirs := []string{"etc/systemd/system", "run/systemd/system", "usr/lib/systemd/system", "lib/systemd/system"}
	read := func(name string) bool {
		text, err := fs.ReadFile(root, name)
		for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", " ")) {
			key, value, _ := strings.Cut(line, "=")
			settings = append(settings, unitSetting{strings.TrimSpace(key), strings.TrimSpace(value)})
		}
		return err == nil
	}
	for _, dir := range dirs { // only the first unit file found applies
		if read(path.Join(dir, "myelin.service")) {
			break
		}
	}
	for _, dir := range slices.Backward(dirs) { // an administrator's additions come last
		added, _ := fs.Glob(root, path.Join(dir, "myelin.service.d/*.conf")) // the pattern is valid
		for _, name := range added {
			read(name)
		}
	}
	return settings
}

// unitUser returns the user of the systemd unit myelin.service, or "" if there is no such unit or it uses another
// configuration file.
func unitUser(root fs.FS, file string) (name string) {
	usesFile := false
	for _, s := range readUnit(root) {
		switch s.key {
		case "User":
			name = s.value
		case "ExecStart", "Environment":
			usesFile = usesFile || strings.Contains(s.value+" ", file+" ") || strings.Contains(s.value, file+`"`)
		}
	}
	if !usesFile {
		return ""
	}
	return name
}

// sandboxFlags returns systemd-run flags that give a command the same view of the file system as the service. ok is
// false if the unit loads credentials, because systemd does not share them with other units.
func sandboxFlags(settings []unitSetting) (flags []string, ok bool) {
	for _, s := range settings {
		switch s.key {
		case "User", "Group", "SupplementaryGroups", "WorkingDirectory", "Environment", "EnvironmentFile",
			"ProtectSystem", "ProtectHome", "PrivateTmp", "ReadWritePaths", "BindPaths", "BindReadOnlyPaths":
			flags = append(flags, "--property="+s.key+"="+s.value)
		case "StateDirectory":
			flags = append(flags, writableFlags("/var/lib", s.value)...)
		case "LogsDirectory":
			flags = append(flags, writableFlags("/var/log", s.value)...)
		case "RuntimeDirectory":
			flags = append(flags, writableFlags("/run", s.value)...)
		case "LoadCredential", "LoadCredentialEncrypted", "ImportCredential":
			return nil, false
		}
	}
	return flags, true
}

// writableFlags returns systemd-run flags that make some subdirectories of parent writable. Their names are separated
// by spaces. The flags use ReadWritePaths rather than StateDirectory or similar settings, with which systemd itself
// might modify or delete the directories.
func writableFlags(parent, names string) (flags []string) {
	for name := range strings.FieldsSeq(names) {
		flags = append(flags, "--property=ReadWritePaths=-"+path.Join(parent, name))
	}
	return flags
}

// checkAsService runs `config check` in the same sandbox as the systemd unit, where some folders are hidden or
// read-only. It does nothing unless the caller is root, systemd is running, and file is the service's configuration.
func checkAsService(ctx context.Context, file string, stderr io.Writer) error {
	if file == "" || os.Geteuid() != 0 || !exists("/run/systemd/system") {
		return nil
	}
	file, errFile := filepath.Abs(file)
	self, errSelf := os.Executable()
	if err := errors.Join(errFile, errSelf); err != nil {
		return err
	}
	root := os.DirFS("/")
	user := unitUser(root, file)
	flags, ok := sandboxFlags(readUnit(root))
	if user == "" || !ok {
		return nil
	}
	args := slices.Concat(flags, []string{"--quiet", "--pipe", "--collect", self, "config", "check", "--config", file, "--user", user})
	var faults strings.Builder
	check := exec.CommandContext(ctx, "systemd-run", args...)
	check.Stderr = &faults
	verdict, err := check.Output()
	if err == nil {
		return nil
	}
	if len(verdict) == 0 { // the command has not run
		fmt.Fprintf(stderr, "myelin: warning: the unit's restrictions were not checked: systemd-run: %v\n%s", err, &faults)
		return nil
	}
	fmt.Fprint(stderr, &faults)
	err = errors.New("the service cannot use this configuration")
	return withCode(check.ProcessState.ExitCode(), err, "`--user "+user+"` checks without the unit's restrictions")
}
