package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
	freeport "github.com/myelin-mqtt/myelin/test/port"
)

// TestAddOn runs the script of the Home Assistant add-on with the real program and a mock of the Supervisor.
func TestAddOn(t *testing.T) {
	need.Long(t)
	need.Program(t, "curl")
	need.Program(t, "jq")
	t.Parallel()
	root := t.TempDir()
	for _, dir := range []string{"data", "config"} {
		if err := os.Mkdir(filepath.Join(root, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(root, "data/options.json"), []byte(`{"address": "127.0.0.1"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	var mock supervisor
	server := httptest.NewServer(&mock)
	defer server.Close()
	address, err := freeport.Free()
	if err != nil {
		t.Fatal(err)
	}
	env := []string{
		"ADDON_ROOT=" + root, "HOME=" + root, "XDG_CACHE_HOME=" + root, "SUPERVISOR_URL=" + server.URL, "no_proxy=127.0.0.1",
		"MYELIN_LISTEN=tcp://" + address, "MYELIN_HTTP_LISTEN=127.0.0.1:0", "MYELIN_TLS_AUTHORITY_KEY=ecdsa",
	}
	var await func(want string) // of the running add-on
	// start runs the add-on once, and checks that the logins that the Supervisor has then work.
	start := func(token, want string, more ...func()) (core, addOns mqttLogin) {
		t.Helper()
		var stop func()
		withToken := env
		if token != "" {
			withToken = append(env, "SUPERVISOR_TOKEN="+token)
		}
		await, stop = startAddOn(t, withToken)
		defer stop()
		await(want)
		for _, f := range more {
			f()
		}
		mock.Lock()
		defer mock.Unlock()
		for _, l := range []mqttLogin{mock.discovered, mock.service} {
			if l.Host != "local-myelin" || l.Port != 1883 || l.SSL || l.Protocol != "3.1.1" || l.Password == "" {
				t.Fatalf("the Supervisor got %+v, want a login for MQTT 3.1.1 at local-myelin:1883", l)
			}
			url := fmt.Sprintf("mqtt://%s:%s@%s/homeassistant/status", l.Username, l.Password, address)
			if out, err := exec.Command("myelin", "pub", "--url", url, "-q", "1", "-m", "online").CombinedOutput(); err != nil {
				t.Errorf("%s cannot publish: %v: %s", l.Username, err, out)
			}
		}
		return mock.discovered, mock.service
	}

	// device checks whether a device can publish with a user of Home Assistant.
	device := func(user, password string, want bool) func() {
		return func() {
			c := exec.Command("myelin", "pub", "--url", "mqtt://"+address+"/any/topic", "-u", user, "-q", "1", "-m", "on")
			c.Env = append(os.Environ(), "MYELIN_PASSWORD="+password)
			if out, err := c.CombinedOutput(); (err == nil) != want {
				t.Errorf("%s with the password %q: got %v: %s, want success: %v", user, password, err, out, want)
			}
		}
	}

	core, addOns := start("token", "have their logins", device("mqtt", "old: pass", true), device("mqtt", "guess", false))
	start("wrong", "did not get their logins", device("mqtt", "old: pass", false)) // the broker serves nevertheless
	start("", "did not get their logins")

	// The file of an earlier version stays, and lets no user of Home Assistant in.
	file := filepath.Join(root, "config/myelin.yaml")
	text, err := os.ReadFile(file)
	earlier, _, found := strings.Cut(string(text), "# The users of Home Assistant")
	if err := errors.Join(err, os.WriteFile(file, []byte(earlier), 0o600)); err != nil || !found {
		t.Fatalf("%v: %s", err, text)
	}
	if err := os.Remove(filepath.Join(root, "data/add-ons.json")); err != nil {
		t.Fatal(err)
	}
	if c, a := start("token", "have their logins", device("mqtt", "old: pass", false)); c != core || a == addOns {
		t.Errorf("got %+v and %+v, want %+v again, and a new password for the one that was lost", c, a, core)
	}

	// Without its lock file the store fails. The broker exits, and the script starts it again.
	start("token", "have their logins", func() {
		if err := os.Remove(filepath.Join(root, "data/myelin/LOCK")); err != nil {
			t.Fatal(err)
		}
		await("has ended with exit code 1")
	})
}

// startAddOn runs the script. await reads its output up to the next report on the logins, and expects a text in it.
func startAddOn(t *testing.T, env []string) (await func(want string), stop func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	c := exec.CommandContext(ctx, "../../packaging/home-assistant/run.sh")
	c.Env = append(os.Environ(), env...)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = c.Stdout
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	var log string
	lines := bufio.NewScanner(out)
	await = func(want string) {
		log = ""
		for !strings.Contains(log, "their logins") && lines.Scan() {
			log += lines.Text() + "\n"
		}
		if !strings.Contains(log, want) {
			t.Errorf("the add-on does not say %q:\n%s", want, log)
		}
	}
	return await, func() {
		_ = c.Process.Signal(syscall.SIGTERM) // Wait reports an earlier end
		if err := c.Wait(); err != nil {
			t.Errorf("the add-on ends with %v:\n%s", err, log)
		}
	}
}

// mqttLogin is what the Supervisor passes on to those who use the broker.
type mqttLogin struct {
	Host, Username, Password, Protocol string
	Port                               int
	SSL                                bool
}

// supervisor is a mock of the operations that the add-on uses, see
// https://developers.home-assistant.io/docs/api/supervisor/endpoints. It has room for one MQTT service.
type supervisor struct {
	sync.Mutex
	discovered, service mqttLogin
	started             bool // it has answered its first request
}

func (s *supervisor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.Lock()
	defer s.Unlock()
	if r.Header.Get("Authorization") != "Bearer token" && r.Header.Get("X-Supervisor-Token") != "token" {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	if !s.started {
		s.started = true
		http.Error(w, `{"result": "error", "message": "System is not ready with state: setup"}`, http.StatusBadRequest)
		return
	}
	body := json.NewDecoder(r.Body)
	body.DisallowUnknownFields()
	data := "{}"
	ok := false
	switch r.Method + " " + r.URL.Path {
	case "GET /addons/self/info":
		data = `{"hostname": "local-myelin"}`
		ok = true
	case "POST /auth": // it takes the header Authorization for a user's login
		var in mqttLogin
		ok = r.Header.Get("Authorization") == "" && r.Header.Get("Content-Type") == "application/json" && body.Decode(&in) == nil
		if ok && in != (mqttLogin{Username: "mqtt", Password: "old: pass"}) {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
	case "POST /discovery":
		var in struct {
			Service string
			Config  mqttLogin
		}
		ok = body.Decode(&in) == nil && in.Service == "mqtt"
		s.discovered = in.Config
	case "POST /services/mqtt":
		ok = s.service == mqttLogin{} && body.Decode(&s.service) == nil
	case "DELETE /services/mqtt":
		ok = s.service != mqttLogin{}
		s.service = mqttLogin{}
	}
	if !ok {
		http.Error(w, `{"result": "error"}`, http.StatusBadRequest)
		return
	}
	fmt.Fprintf(w, `{"result": "ok", "data": %s}`, data)
}
