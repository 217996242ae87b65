//go:build unix

package cli

import (
	"os/exec"
	"syscall"
)

// endWithChildren runs cmd in its own process group, so that cancelling cmd also kills its children.
func endWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}
