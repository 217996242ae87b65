//go:build !linux

package main

import (
	"errors"
	"os"
	"syscall"
)

// Other systems have no namespaces, so the command fails before it uses any of this.
const (
	stopSignal     = syscall.Signal(0)
	continueSignal = syscall.Signal(0)
)

func dieWithParent() *syscall.SysProcAttr { return nil }

func freeSpace(string) (int64, error) { return 0, errors.ErrUnsupported }

func openTUN(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func dropCache(string) error { return errors.ErrUnsupported }
