package interop

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestOwnAuthority checks that strict and small TLS libraries accept the broker of `serve --init` under its address,
// and log in with the answer of `ctl user add`. Under another address they must refuse it.
func TestOwnAuthority(t *testing.T) {
	if os.Getenv("MYELIN_TCP") != "" {
		t.Skip("a broker that runs already has certificates of its own")
	}
	t.Parallel()
	bearssl := compile(t, "bearssl", "-lbearssl")
	mbedtls := compile(t, "mbedtls", "-lmbedtls", "-lmbedx509", "-lmbedcrypto")
	for _, key := range []string{"rsa", "ecdsa"} {
		t.Run(key, func(t *testing.T) {
			dir := t.TempDir()
			ca := filepath.Join(dir, "ca.pem")
			der := filepath.Join(dir, "ca.der")
			b, add := firstStart(t, key)
			addr, login := b.tcp, add("lamp", "other")
			root, _ := pem.Decode([]byte(login.CA))
			if root == nil {
				t.Fatalf("the authority is %q", login.CA)
			}
			if err := errors.Join(os.WriteFile(ca, []byte(login.CA), 0o600), os.WriteFile(der, root.Bytes, 0o600)); err != nil {
				t.Fatal(err)
			}
			text := func(s string) string { return "\x00" + string(rune(len(s))) + s }
			body := text("MQTT") + "\x04\xc2\x00\x3c" + text("lamp") + text(login.User) + text(login.Password)
			connect := "\x10" + string(rune(len(body))) + body

			for host, valid := range map[string]bool{"127.0.0.1": true, "203.0.113.9": false} {
				for _, args := range [][]string{
					{bearssl, "4", host, der}, {mbedtls, host, ca}, {"python3", "testdata/strict.py", host, ca},
				} {
					if got, err := overSocket(t, addr, connect, args...); (got == welcome) != valid {
						t.Errorf("%v: got %q: %v", args, got, err)
					}
				}
				out, err := exec.Command("openssl", "s_client", "-connect", addr, "-CAfile", ca, "-verify_ip", host,
					"-x509_strict", "-purpose", "sslserver", "-verify_return_error").CombinedOutput()
				if (err == nil) != valid {
					t.Errorf("openssl with %s: %v\n%s", host, err, out)
				}
			}
		})
	}
}

// device is the answer of `ctl user add`.
type device struct{ User, Password, CA, Settings string }

// firstStart runs `serve --init` with a listener for TLS until the end of the test. add adds a user to it.
func firstStart(t *testing.T, key string) (b *broker, add func(name, kind string) device) {
	t.Helper()
	addr, err := port.Free()
	if err != nil {
		t.Fatal(err)
	}
	b = &broker{tcp: addr}
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	b.config = file
	err = b.serve([]string{addr}, "--init", "--config", file, "--key", key, "--listen", "tls://"+addr, "--http-listen", "off",
		"--limits-connect-timeout", "2m") // overSocket connects before its program starts
	if err != nil {
		t.Fatal(err, b.log)
	}
	t.Cleanup(func() { _ = b.stop() }) // other tests check how it ends
	return b, func(name, kind string) (d device) {
		t.Helper()
		c := exec.Command(program(), "ctl", "user", "add", name, "--kind", kind, "--json", "--config", file)
		c.Env = environment()
		answer, err := c.CombinedOutput()
		if err = errors.Join(err, json.Unmarshal(answer, &d)); err != nil {
			t.Fatalf("%v: %s", err, answer)
		}
		return d
	}
}

// compile returns the program for a C file in testdata.
func compile(t *testing.T, name string, libraries ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), name)
	args := append([]string{"-o", program, "testdata/" + name + ".c"}, libraries...)
	if out, err := exec.Command("cc", args...).CombinedOutput(); err != nil {
		t.Fatalf("cc: %v; deps.sh installs the libraries\n%s", err, out)
	}
	return program
}

// overSocket runs a program whose file descriptor 3 is connected to an address, and returns its output.
func overSocket(t *testing.T, addr, input string, args ...string) (string, error) {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, wait.Patience)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	socket, err := nc.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	var problem strings.Builder
	c := exec.CommandContext(ctx, args[0], args[1:]...)
	c.Stdin, c.Stderr, c.ExtraFiles = strings.NewReader(input), &problem, []*os.File{socket}
	out, err := c.Output()
	if err != nil {
		err = errors.Join(err, errors.New(problem.String()))
	}
	return string(out), err
}
