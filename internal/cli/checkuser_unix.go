//go:build unix

package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"
)

// ownerOf returns the numeric user ID of the owner of dir, or "" if dir does not exist.
func ownerOf(dir string) string {
	fi, err := os.Stat(dir)
	if err != nil {
		return ""
	}
	s, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return strconv.FormatUint(uint64(s.Uid), 10)
}

// runAs runs this command line again as the named user, so that the command has exactly that user's file permissions.
// If this process already runs as that user, runAs does nothing and done is false.
func runAs(c *cobra.Command, p Process, name string) (done bool, err error) {
	u, err := lookupUser(name)
	if err != nil || u.Uid == strconv.Itoa(os.Geteuid()) {
		return false, err
	}
	if os.Geteuid() != 0 {
		return false, Usage("only root can check as another user", "run the command with `sudo`")
	}
	groups, _ := u.GroupIds() // without an entry in the system there are none
	ids := make([]uint32, 0, 2+len(groups))
	for _, s := range append([]string{u.Uid, u.Gid}, groups...) {
		n, err := strconv.ParseUint(s, 10, 32)
		if err != nil {
			return false, fmt.Errorf("user %s: %w", name, err)
		}
		ids = append(ids, uint32(n))
	}
	self, err := os.Executable()
	if err != nil {
		return false, fmt.Errorf("locate the executable: %w", err)
	}
	if runtime.GOOS == "linux" {
		self = "/proc/self/exe" // works even if the user may not enter the program's folder
	}
	x := exec.CommandContext(c.Context(), self)
	x.Args = append(append([]string{os.Args[0]}, p.Args...), "--user", fmt.Sprint(ids[0]))
	x.Env = p.Env
	x.Stdout = c.OutOrStdout()
	x.Stderr = c.ErrOrStderr()
	x.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}}
	err = x.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return true, withCode(exit.ExitCode(), errSilent, "") // it has printed the error
	}
	if err != nil {
		return false, withHint(fmt.Errorf("check as the user %s: %w", name, err), "`--user root` checks as root")
	}
	return true, nil
}

// isReadOnly reports whether a folder exists, and is mounted read-only.
func isReadOnly(dir string) bool {
	const write = 2 // W_OK
	return errors.Is(syscall.Access(dir, write), syscall.EROFS)
}
