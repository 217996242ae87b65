//go:build !linux

package main

import (
	"net"
	"syscall"
	"time"
)

// dieWithUs is for Linux only: elsewhere the broker outlives a killed siege.
func dieWithUs() *syscall.SysProcAttr { return nil }

func ownGroup() *syscall.SysProcAttr { return nil }

// yield does nothing.
func yield() {}

// from leaves the attackers' address to the system.
func from() net.Addr { return nil }

// fromMany does the same.
func fromMany(int) net.Addr { return nil }

// The broker's resource usage is only available on Linux.

func residentMemory(int) (all, anonymous int64) { return 0, 0 }
func openFiles(int) int                         { return 0 }
func processorTime(int) time.Duration           { return 0 }
