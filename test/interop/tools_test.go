package interop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/pki"
	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// toolLines are command lines that do the same with Mosquitto's tools and with links of their names to the program: the
// same standard output, the same exit code. They have
//
//	$P  a port of the broker for everybody    $A  one that asks for a password: ann has secret, and may use ok/#
//	$S  one with TLS, whose authority is $CA  $N  one where nothing listens
//	$T  a topic that no other line uses       $HOME, which is also the working directory, and empty
const toolLines = `
# Messages, and what is printed of them.
mosquitto_pub -p $P -t $T -m hello -r; mosquitto_sub -p $P -t $T -C 1; mosquitto_sub -p $P -t $T/+ -t $T -v -C 1
mosquitto_pub -p $P -t $T -m hello -r -q 2; mosquitto_sub -p $P -t $T -C 1 -N; mosquitto_sub -p $P -t $T -C 1 -v -N
mosquitto_pub -p $P -t $T -m x --repeat 3 --repeat-delay 0.01 -d
mosquitto_pub -p $P -t $T -m x -d -q 1 -V 5
mosquitto_pub -p $P -t $T -m x -d -q 2 -V 31
mosquitto_pub -p $P -t $T -n -d -i me
mosquitto_pub -p $P -t $T -m '' -d
mosquitto_pub -p $P -t $T -m x --nodelay --quiet -M 5 -k 10
printf '1\n\n3' | mosquitto_pub -p $P -t $T -l -d -q 1 -M 1
printf 'a\r\nb\r\n' | mosquitto_pub -p $P -t $T -l -d
printf 'two\nlines\n' | mosquitto_pub -p $P -t $T -s -r; mosquitto_sub -p $P -t $T -C 1 -F '%l %x'
printf '' | mosquitto_pub -p $P -t $T -s -d
printf 'in a file' > f; mosquitto_pub -p $P -t $T -f f -r; mosquitto_sub -p $P -t $T -C 1
mosquitto_pub -p $P -t $T -f gone
mosquitto_pub -p $P -t $T/1 -m 1 -r; mosquitto_pub -p $P -t $T/2 -m 2 -r; mosquitto_sub -p $P -t "$T/#" -T $T/1 -C 1 -v; mosquitto_sub -p $P -t "$T/#" -R -W 1

# Formats.
mosquitto_pub -p $P -t $T -m 'hello world' -r -q 1; mosquitto_sub -p $P -t $T -q 1 -C 1 -F '%t|%p|%q|%r|%m|%l|%x|%X|%%|@@|@%%'
mosquitto_pub -p $P -t $T -m 'hello world' -r; mosquitto_sub -p $P -t $T -C 1 -F '[%20p][%-20p][%020p][%5p][%20x][%-30x][%030X][%10x][%-8l][%08l][%1l][%05q][%05m]'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -C 1 -F '[%30t][%-30t][%030t][%.3t][%30.3t][%.0t][%.p][%3.3p][%-5%]'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -C 1 -F '\\ \a\e\n\0\r\t\v' | od -c
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -C 1 -F '@Y @m @d @j @a @b @A @B @C @D @F @g @G @h @p @u @U @V @w @W @x @y @z @Z @n @t @E @Q @1 @%'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -C 1 -F '@H:@M:@S @I @k @l @N @r @R @s @T @X @c %I %U' | tr 0-9 9
mosquitto_pub -p $P -t $T -m x -r -D publish content-type text/plain -D publish response-topic a/b -D publish correlation-data 'c d' -D publish payload-format-indicator 1 -D publish user-property k 'v w' -D publish user-property l m; mosquitto_sub -p $P -t $T -V 5 -C 1 -F '%A|%C|%D|%E|%F|%P|%R|%S|%20C|%.3R|%3F|%03S|%-5A|%05E'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -V 5 -C 1 -F '%A|%C|%D|%E|%F|%P|%R|%S|%20C|%20R|%3F|%03S|%-5A|%05E'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -D subscribe subscription-identifier 5 -C 1 -F %S
mosquitto_pub -p $P -t $T -m '{"a": 27.0, "b":[1,{"c":"ü\u00e4/<\n"}],"d":{},"e":[],"f":null,"g":1e3,"h":0.1,"i":3.141592653589793}' -r; mosquitto_sub -p $P -t $T -C 1 -F %J; mosquitto_sub -p $P -t $T -C 1 -F %J --pretty; mosquitto_sub -p $P -t $T -C 1 -F %j
mosquitto_pub -p $P -t $T -m x -r -q 1 -D publish content-type text/plain -D publish user-property k 'v w'; mosquitto_sub -p $P -t $T -q 1 -V 5 -C 1 -F %j; mosquitto_sub -p $P -t $T -q 1 -V 5 -C 1 -F %j --pretty
mosquitto_pub -p $P -t $T -m 'not JSON' -r; mosquitto_sub -p $P -t $T -C 1 -F 'a %J b %t'
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T -C 1 -v -F %p; mosquitto_sub -p $P -t $T -C 1 -F %p -v -N; mosquitto_sub -p $P -t $T -C 1 -F ''
mosquitto_sub -p $P -t $T -F %z
mosquitto_sub -p $P -t $T -F %5
mosquitto_sub -p $P -t $T -F '\z'
mosquitto_sub -p $P -t $T -F @

# How a subscriber ends.
mosquitto_sub -p $P -t $T -W 1 -d
mosquitto_sub -p $P -t $T -W 1 --quiet
mosquitto_sub -p $P -t $T -E -d -q 1 -t $T/2
mosquitto_sub -p $P -t $T -C 2 -W 1
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T --retained-only -W 1
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T --remove-retained --retained-only -W 1; mosquitto_sub -p $P -t $T -W 1
mosquitto_pub -p $P -t $T -m x -r; mosquitto_sub -p $P -t $T --remove-retained -T $T -W 1; mosquitto_sub -p $P -t $T -C 1
stdbuf -oL mosquitto_sub -p $P -t $T -d > out & while ! grep -q Subscribed out; do sleep 0.02; done; kill -TERM $!; wait $!
stdbuf -oL mosquitto_sub -p $P -t $T -d > out & while ! grep -q Subscribed out; do sleep 0.02; done; mosquitto_pub -p $P -t $T -n; mosquitto_pub -p $P -t $T -m 1; while ! grep -qx 1 out; do sleep 0.02; done; kill -INT $!; wait $!; cat out
stdbuf -oL mosquitto_sub -p $P -t $T/a -V 5 -d --will-topic $T/will --will-payload gone > out & first=$!; while ! grep -q Subscribed out; do sleep 0.02; done; stdbuf -oL mosquitto_sub -p $P -t $T/will -C 1 -d > will & while ! grep -q Subscribed will; do sleep 0.02; done; kill $first; wait; cat will
mosquitto_sub -p $P -t $T -q 1 -c -i $T -E; mosquitto_pub -p $P -t $T -m 1 -q 1; mosquitto_sub -p $P -t $T -q 1 -c -i $T -C 1; mosquitto_sub -p $P -t $T/2 -U $T -c -i $T -E; mosquitto_pub -p $P -t $T -m 2 -q 1; mosquitto_sub -p $P -t $T/2 -c -i $T -W 1
mosquitto_sub -p $P -t $T -q 1 -x 60 -i $T -V 5 -E; mosquitto_pub -p $P -t $T -m 1 -q 1; mosquitto_sub -p $P -t $T -q 1 -c -i $T -V 5 -C 1

# Requests.
mosquitto_rr -p $P -t $T -e $T -m x -W 5
mosquitto_rr -p $P -t $T -e $T -m x -W 5 -V 311 -v -q 1
mosquitto_rr -p $P -t $T -e $T -m x -W 5 -D publish correlation-data foo -F '%t %p %D %R'
mosquitto_rr -p $P -t $T -e $T/2 -m x -W 1
mosquitto_rr -p $P -t $T -m x
mosquitto_rr -p $P -t $T -e '$T/#' -m x
mosquitto_rr -p $N -t $T -e $T -m x

# Where to connect.
mosquitto_pub -L mqtt://127.0.0.1:$P/$T/a -m x -d
mosquitto_pub -L MQTT://localhost:$P//a%20b -m x -d
mosquitto_pub -L mqtt://127.0.0.1:$P/$T -m x -d -t other
mosquitto_pub -L mqtt://ann:secret@127.0.0.1:$A/ok/a -m x
mosquitto_pub -L mqtt://ann@127.0.0.1:$A/ok/a -m x
mosquitto_pub -L mqtt://127.0.0.1:$P -m x
mosquitto_pub -L http://127.0.0.1:$P/a -m x
mosquitto_sub -L mqtt://127.0.0.1:$P/$T -t $T/2 -E -d
mosquitto_pub -h 127.0.0.1 -p $P -A 127.0.0.1 -t $T -m x
mosquitto_pub -p $N -t $T -m x
mosquitto_pub -h host.invalid -t $T -m x
mosquitto_pub --unix gone -t $T -m x
mosquitto_pub -p $P --proxy socks5h://127.0.0.1:$N -t $T -m x
mosquitto_pub -p $P --proxy http://127.0.0.1:$N -t $T -m x
mosquitto_pub -p 70000 -t $T -m x

# Who connects.
mosquitto_pub -p $A -t ok/a -m x
mosquitto_pub -p $A -t ok/a -m x -V 31
mosquitto_pub -p $A -t ok/a -m x -V 5
mosquitto_pub -p $A -t ok/a -m x -u ann -P secret -q 1
mosquitto_pub -p $A -t ok/a -m x -u ann -P wrong -q 1
mosquitto_pub -p $A -t no/a -m x -u ann -P secret -q 1 -V 5
mosquitto_sub -p $A -t ok/a -C 1
mosquitto_sub -p $A -t ok/a -C 1 -V 5
mosquitto_rr -p $A -t ok/a -e ok/a -m x
mosquitto_sub -p $A -t no/a -t no/b -u ann -P secret -C 1; mosquitto_sub -p $A -t no/a -u ann -P secret -V 5 -E
mosquitto_sub -p $A -t no/a -t ok/$T -u ann -P secret -W 1 -d
mosquitto_rr -p $A -t ok/a -e no/a -u ann -P secret -m x -W 5
mosquitto_pub -p $P -t $T -m x -P secret
mosquitto_sub -p $P -t $T -c
mosquitto_sub -p $P -t $T -V 5 -x -1
mosquitto_sub -p $P -t $T -V 5 -x soon
mosquitto_sub -p $P -t $T -i a -I b
mosquitto_sub -p $P -t $T -V 6
mosquitto_sub -p $P -t $T -k 2
mosquitto_sub -p $P -t $T -D connect receive-maximum 5 -D connect user-property a b -D unsubscribe user-property a b -E

# TLS. Where the handshake fails, the exit code of Mosquitto's tools depends on when they notice: 8 or 1.
mosquitto_pub -p $S -t $T -m x --cafile $CA
mosquitto_pub -L mqtts://localhost:$S/$T -m x --cafile $CA
mosquitto_pub -p $S -t $T -m x --cafile $CA --tls-version tlsv1.2 --ciphers ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256
mosquitto_pub -p $S -h 127.0.0.2 -t $T -m x --cafile $CA --insecure
mosquitto_pub -p $S -h 127.0.0.2 -t $T -m x --cafile $CA || echo failed
mosquitto_pub -L mqtts://localhost:$S/$T -m x || echo failed
mosquitto_pub -L mqtts://localhost:$S/$T -m x --insecure || echo failed
mosquitto_pub -p $P -t $T -m x --cafile $CA || echo failed
mosquitto_pub -p $P -t $T -m x --cafile gone
mosquitto_pub -p $P -t $T -m x --cert a
mosquitto_pub -p $S -t $T -m x --cafile $CA --tls-version tlsv9
mosquitto_pub -p $S -t $T -m x --cafile $CA --ciphers none

# Files with options.
mkdir .config; printf -- '# comment\n\n-p '$P'\n-t '$T'\n-m two  words \n-r\n' > .config/mosquitto_pub; mosquitto_pub; mosquitto_sub -p $P -t $T -C 1 -F '%p|'
mkdir .config; printf -- '-p '$P'\r\n-t '$T'\r\n-q 1\r\n-v\r\n' > .config/mosquitto_sub; mosquitto_sub -t $T/2 -q 2 -E -d
mkdir c; printf -- '-p '$P'\n-t a\n--message x' > c/mosquitto_pub; XDG_CONFIG_HOME=$PWD/c mosquitto_pub -t $T -d; XDG_CONFIG_HOME=$PWD/c mosquitto_pub -m y
mkdir .config; printf -- '--foo\n' > .config/mosquitto_pub; mosquitto_pub -p $P -t $T -m x
mkdir .config; printf -- '-q' > .config/mosquitto_pub; mosquitto_pub -p $P -t $T -m x

# Command lines that are wrong.
mosquitto_pub -p $P -t 'a/#' -m x
mosquitto_pub -p $P -t $T -m x -n
mosquitto_pub -p $P -t $T -m x -q 3
mosquitto_pub -p $P -t $T -m x -q
mosquitto_pub -p $P -t $T -m x extra
mosquitto_pub -p $P -t$T -m x
mosquitto_pub -p $P -t $T -m x -C 1
mosquitto_pub -p $P -t $T -m x --repeat 0
mosquitto_pub -p $P -t $T -m x --will-retain
mosquitto_pub -p $P -t $T -m x -D publish colour red
mosquitto_pub -p $P -t $T -m x -D paint colour red
mosquitto_sub -p $P
mosquitto_sub -p $P -t 'a#'
mosquitto_sub -p $P -t $T -C 0
mosquitto_sub -p $P -t $T -W 0
mosquitto_sub -p $P -t $T -R --retained-only
mosquitto_sub -p $P -t $T --random-filter 0
mosquitto_sub -p $P -t $T --will-payload x
mosquitto_pub --help > out; mosquitto_pub --version > out

# Password files.
mosquitto_passwd -b f ann secret
mosquitto_passwd -c -b f ann secret; mosquitto_passwd -b f bob secret; mosquitto_passwd -H sha512 -b f bob other; cut -c 1-7 f; mosquitto_passwd -D f ann; grep -v '^#' f | cut -c 1-7; mosquitto_passwd -D f ann
printf 'secret\nsecret\n' | mosquitto_passwd -c f ann; cut -c 1-7 f; printf 'secret\nother\n' | mosquitto_passwd f ann
printf 'ann:secret\nbob:other\n' > f; mosquitto_passwd -U f; cut -c 1-7 f
printf 'ann:secret\nbob\n' > f; mosquitto_passwd -U f; cat f
mosquitto_passwd -H md5 -b f ann secret
mosquitto_passwd -c -b f a:b secret
`

// TestTools runs each line with Mosquitto's tools, and with the program in their place.
func TestTools(t *testing.T) {
	need.Program(t, "mosquitto_rr")
	links := t.TempDir()
	bin, err := filepath.Abs(binary(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"pub", "sub", "rr", "passwd"} {
		if err := os.Symlink(bin, filepath.Join(links, "mosquitto_"+name)); err != nil {
			t.Fatal(err)
		}
	}
	env := toolBroker(t)
	var wg sync.WaitGroup
	places := make(chan struct{}, 16) // most lines wait
	for line := range strings.Lines(toolLines) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			theirs, stderr := runLine(t, line, env, os.Getenv("PATH"))
			ours, complaint := runLine(t, line, env, links+":"+os.Getenv("PATH"))
			if ours != theirs {
				t.Errorf("%s\n--- Mosquitto's tools give\n%s\nand say %s\n--- ours\n%s\nand say %s", line, theirs, stderr, ours, complaint)
			}
		})
	}
	wg.Wait()
}

// toolBroker starts a broker, and returns the environment variables that the lines use.
func toolBroker(t *testing.T) (env []string) {
	dir := t.TempDir()
	pki.New(dir, "ca").Server("localhost")
	var addrs []string
	for _, name := range []string{"P", "A", "S", "N"} {
		addr, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		_, number, _ := net.SplitHostPort(addr)
		addrs = append(addrs, "127.0.0.1:"+number)
		env = append(env, name+"="+number)
	}
	for name, text := range map[string]string{
		"acl":   "topic readwrite #\nuser ann\ntopic readwrite ok/#\n",
		"users": "ann:$7$101$RJYmGl9fHoWmmA4j$lNFZOirAScXDTOzUMX1qIAzzHrMEMntcHn6NdwmIlcPVKU5eNwdNRd2f8UYz3DhTZm8Hs1LjtnNuUnXQtH4Qcg==\n",
		"myelin.yaml": fmt.Sprintf("durability: memory\nhttp: {listen: off}\n"+
			"authentication: {methods: [anonymous], password_file: users}\nauthorization: {policy: acl, format: mosquitto}\n"+
			"listeners:\n  - tcp://%s\n  - {url: 'tcp://%s', authentication: [password_file]}\n"+
			"  - {url: 'tls://:%s', tls: {cert: localhost.crt, key: localhost.key}}\n", addrs[0],
			addrs[1], strings.TrimPrefix(env[2], "S=")),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	b := &broker{name: "tools"}
	err := b.serve(addrs[:3], "--config", filepath.Join(dir, "myelin.yaml"))
	t.Cleanup(func() {
		if stopped := b.stop(); stopped != nil || t.Failed() {
			t.Errorf("the broker ended with %v; its log:\n%s", stopped, b.log)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return append(env, "CA="+filepath.Join(dir, "ca.crt"))
}

// different matches the parts of an output that differ between runs: client identifiers and times.
var different = regexp.MustCompile(`(?m)^Client \S+|"tst":\s*"[^"]*"`)

// runLine runs a line in a shell, and returns its standard output with the exit code, and its standard error.
func runLine(t *testing.T, line string, env []string, path string) (result, stderr string) {
	home, err := os.MkdirTemp("", "tools")
	if err != nil {
		t.Error(err)
		return "", ""
	}
	defer os.RemoveAll(home)
	topic := unique("topic")
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Dir = home
	cmd.Env = append([]string{"PATH=" + path, "HOME=" + home, "T=" + topic, "LANG=C.UTF-8"}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var out, errs bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &errs
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Errorf("run %s: %v", line, err)
	}
	text := different.ReplaceAllString(strings.ReplaceAll(out.String(), topic, "TOPIC"), "...")
	return fmt.Sprintf("%sexit code %d", text, cmd.ProcessState.ExitCode()), errs.String()
}
