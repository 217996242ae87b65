package main

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestProcessList checks that a client has removed its password from the process list by the time it connects.
func TestProcessList(t *testing.T) {
	if _, err := os.Stat("/proc/self/cmdline"); err != nil {
		need.Lack(t, "there is no /proc:", err)
	}
	for _, command := range [][]string{{"myelin", "sub"}, {"mosquitto_sub"}} {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		_, port, _ := net.SplitHostPort(ln.Addr().String())
		c := exec.Command(command[0], append(command[1:], "-h", "127.0.0.1", "-p", port, "-t", "a", "-u", "me", "-P", "hush")...)
		c.Env = append(os.Environ(), "HOME="+t.TempDir())
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		_ = ln.(*net.TCPListener).SetDeadline(time.Now().Add(wait.Patience))
		conn, err := ln.Accept()
		if err != nil {
			t.Error(err)
		} else {
			defer conn.Close() // later: without a connection the program ends
		}
		shown, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(c.Process.Pid), "cmdline"))
		if err != nil || bytes.Contains(shown, []byte("hush")) || !bytes.Contains(shown, []byte("-u\x00me\x00-P\x00****")) {
			t.Errorf("%v: %q, %v", command, shown, err)
		}
		_ = c.Process.Kill()
		_ = c.Wait()
	}
}
