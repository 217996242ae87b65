package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mqtt "github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/base/control"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestBrokerHasNoClearText publishes encrypted messages, which the broker retains, queues, delivers and logs, and
// searches for their text in its data directory, log, API and memory. A message in clear shows that the search finds it
// there.
func TestBrokerHasNoClearText(t *testing.T) {
	t.Setenv("MYELIN_LOG_LEVEL", "debug")
	dir := t.TempDir()
	b := startWithFileLimit(t, dir, "auto", 1024)
	device := member(t)
	secret := "secret" + rand.Text()
	open := "open" + rand.Text()

	filters := []mqtt.Subscription{mqtt.Filter("home/#", 1), mqtt.Filter("garden/#", 1)}
	absent := b.dial(mqtt.Options{ClientID: "absent", SessionExpiry: time.Hour})
	here := b.dial(mqtt.Options{ClientID: "here", Encryption: device})
	received := make(chan string, 100)
	for _, c := range []*mqtt.Client{absent, here} {
		if _, err := c.Subscribe(t.Context(), func(m *mqtt.Received) { received <- string(m.Payload) }, filters...); err != nil {
			t.Fatal(err)
		}
	}
	_ = absent.Close()
	writer := b.dial(mqtt.Options{ClientID: "writer", Encryption: device, Will: &packet.Will{Message: packet.Message{
		Topic: "home/will", Payload: []byte(secret), QoS: 1, Retain: true,
	}}})
	for i := range 20 {
		for topic, text := range map[string]string{"home": secret, "garden": open} {
			m := &mqtt.Message{Topic: fmt.Sprint(topic, "/", i), Payload: []byte(text), QoS: 1, Retain: i%2 == 0}
			if _, err := writer.Publish(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
	}
	_ = writer.Close() // its will is published
	for wills := 0; wills < 21; {
		select {
		case text := <-received:
			if text == secret {
				wills++
			}
		case <-time.After(wait.Patience):
			t.Fatalf("%d of 21 messages were decrypted", wills)
		}
	}

	for place, text := range map[string][]byte{
		"the data directory": contentOf(t, filepath.Join(dir, "data")),
		"the API":            answers(t, filepath.Join(dir, "data")),
		"the memory":         memoryOf(t, b.cmd.Process.Pid, secret, open),
	} {
		if bytes.Contains(text, []byte(secret)) {
			t.Errorf("%s has the text of an encrypted message", place)
		}
		if !bytes.Contains(text, []byte(open)) {
			t.Errorf("%s does not even have the text of a clear message", place)
		}
	}
	if log := b.log(); bytes.Contains(log, []byte(secret)) || !bytes.Contains(log, []byte("level=DEBUG")) {
		t.Error("the log has the text of an encrypted message, or nothing for debugging")
	}
}

// member returns a device with a key for home/#.
func member(t *testing.T) *encryption.Device {
	t.Helper()
	a, err := encryption.NewAuthority(filepath.Join(t.TempDir(), "authority"))
	if err != nil {
		t.Fatal(err)
	}
	if err := a.NewKey("home/#", encryption.AES128GCM); err != nil {
		t.Fatal(err)
	}
	d, err := encryption.NewDevice("", "member", a.PublicKey(), encryption.X25519)
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Grant("member", d.PublicKey(), "home/#"); err != nil {
		t.Fatal(err)
	}
	keys, err := a.Messages()
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Update(keys[0].Payload); err != nil {
		t.Fatal(err)
	}
	return d
}

// contentOf returns all files below a directory.
func contentOf(t *testing.T, dir string) (all []byte) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the broker has just renamed a temporary file
		}
		all = append(all, text...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// answers returns the responses of all API operations that need no parameters.
func answers(t *testing.T, data string) (all []byte) {
	t.Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return control.Dial(ctx, data)
	}
	c := http.Client{Timeout: wait.Patience, Transport: &http.Transport{DialContext: dial}}
	defer c.CloseIdleConnections()
	paths := []string{"/topics?below=home/&payload=1024", "/topics?below=garden/&payload=1024", "/retained?payload=65536"}
	for _, o := range parts.Operations() {
		endless := o.Path == "/stream" || o.Path == "/tap" || o.Path == "/trace"
		if o.Method == http.MethodGet && !strings.Contains(o.Path, "{") && !endless {
			paths = append(paths, o.Path)
		}
	}
	answered := 0
	for _, path := range paths {
		a, err := c.Get("http://broker" + api.Prefix + path)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(a.Body)
		_ = a.Body.Close()
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
		if a.StatusCode == http.StatusOK {
			answered++
		}
		all = append(all, text...)
	}
	if answered < 10 {
		t.Errorf("only %d of %d questions have an answer", answered, len(paths))
	}
	return all
}

// memoryOf searches the memory of a process for texts, and returns those that it has.
func memoryOf(t *testing.T, pid int, texts ...string) (found []byte) {
	t.Helper()
	maps, err := os.Open(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer maps.Close()
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		need.Lack(t, "this system does not show the memory of a process:", err)
	}
	defer memory.Close()
	const step, overlap = 1 << 20, 100
	buf := make([]byte, step+overlap)
	for lines := bufio.NewScanner(maps); lines.Scan(); {
		var from, to int64
		var mode string
		if _, err := fmt.Sscanf(lines.Text(), "%x-%x %s", &from, &to, &mode); err != nil || !strings.HasPrefix(mode, "rw") {
			continue
		}
		for at := from; at < to; at += step {
			n, _ := memory.ReadAt(buf[:min(int64(len(buf)), to-at)], at) // some areas cannot be read
			for _, text := range texts {
				if bytes.Contains(buf[:n], []byte(text)) {
					found = append(found, text...)
				}
			}
		}
	}
	return found
}
