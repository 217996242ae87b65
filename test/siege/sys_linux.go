package main

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// dieWithUs ends the broker with this program, whatever ends it.
func dieWithUs() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// ownGroup is dieWithUs for the attackers, in a process group of their own.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

// yield lowers the priority of the process group. For a single process, Linux would change only one thread.
func yield() { _ = syscall.Setpriority(syscall.PRIO_PGRP, 0, 19) }

// from is the attackers' address: all of 127.0.0.0/8 is this machine.
func from() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 66)} }

// fromMany is the address with the number i, for attackers that have up to 254.
func fromMany(i int) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 66, 0, byte(1+i))} }

// residentMemory returns the resident bytes of a process, and those of them that no file backs.
func residentMemory(pid int) (all, anonymous int64) {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if f := strings.Fields(string(b)); len(f) > 2 {
		pages, _ := strconv.ParseInt(f[1], 10, 64)
		shared, _ := strconv.ParseInt(f[2], 10, 64)
		size := int64(os.Getpagesize())
		return pages * size, (pages - shared) * size
	}
	return 0, 0
}

func openFiles(pid int) int {
	d, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return 0
	}
	defer d.Close()
	names, _ := d.Readdirnames(0)
	return len(names)
}

// processorTime returns the processor time of a process, which Linux counts in hundredths of a second.
func processorTime(pid int) time.Duration {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(b), ") ")
	f := strings.Fields(rest)
	if len(f) < 13 {
		return 0
	}
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}
