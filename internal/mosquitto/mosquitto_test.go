package mosquitto

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

var rewrite = flag.Bool("rewrite", false, "write the expected outcomes anew; read the diff before you commit it")

// TestImport translates the realistic files in testdata. Each result must equal the expected file, and be a valid
// configuration.
func TestImport(t *testing.T) {
	t.Chdir("testdata")
	files, err := filepath.Glob("*.conf")
	if err != nil || len(files) < 5 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(file, func(t *testing.T) {
			r, err := Import(file, Options{Host: "pi"})
			if err != nil {
				t.Fatal(err)
			}
			here, _ := os.Getwd()
			got := strings.ReplaceAll(string(r.YAML), here+string(filepath.Separator), "DIR/")
			golden := strings.TrimSuffix(file, ".conf") + ".yaml"
			if *rewrite {
				if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if want, err := os.ReadFile(golden); err != nil || got != string(want) {
				t.Errorf("%v; got:\n%s", err, got)
			}
			loads(t, r.YAML)
		})
	}
}

// loads fails the test if a configuration is invalid. It does not read the files that the configuration names.
func loads(t *testing.T, text []byte) config.Config {
	t.Helper()
	name := filepath.Join(t.TempDir(), "myelin.yaml")
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	c, faults := config.Load(name, nil, nil, forwards.Part().Settings)
	if len(faults) > 0 {
		t.Errorf("got faults %v, want none for:\n%s", faults, text)
	}
	return c
}

// TestImportFails: a file that Mosquitto does not start with has no result, and the error names the place and the
// cause.
func TestImportFails(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a.conf")
	for text, want := range map[string]string{
		"# home\rlistener 1883\r":                               "a.conf: the lines end with CR alone",
		"listener 1883\nallow_anonymous yes":                    "a.conf:2: allow_anonymous: the value must be true or false",
		"listener 1883\nalow_anonymous true":                    "a.conf:2: alow_anonymous: there is no such option",
		"listener 1883\nallow_anonymous true\npassword=hunter2": "a.conf:3: password...: there is no such option",
		"listener 1883\ncertfile a\ncertfile b":                 "a.conf:3: certfile: it appears twice",
		"per_listener_settings true\nacl_file a\nacl_file b":    "a.conf:3: acl_file: it appears twice",
		"allow_anonymous true\nper_listener_settings true":      "a.conf:2: per_listener_settings: it must come before",
		"listener 1883\nallow_anonymous true\nusername x":       "a.conf:3: username: it must follow a `connection` line",
		"listener 1883\npassword_file b\xfccher":                "Windows-1252",
		"\xff\xfel\x00i\x00s\x00":                               "UTF-16",
		"\xef\xbb\xbflistener 1883":                             "byte-order mark",
		"listener 1883":                                         "no listener is left",
		"max_connections 9\nlistener 1883\nallow_anonymous true": "a.conf:2: listener: another " +
			"listener has port 1883, because of a.conf:1",
		"listener 1883 localhost\nbind_address 127.0.0.1":                   "another listener has port 1883, because of a.conf:2",
		"listener 1883\nplugin_use pw":                                      "a.conf:2: plugin_use: it must follow",
		"plugin_load pw a.so\nplugin_use pw":                                "a.conf:2: plugin_use: it must follow",
		"plugin_load pw a.so\nplugin_load pw b.so":                          "a.conf:2: plugin_load: it needs a new name",
		"plugin mosquitto_acl_file.so\nplugin_opt_file a":                   "a.conf:2: plugin_opt_file: the only option",
		"listener_allow_anonymous false\nlistener 1883":                     "a.conf:1: listener_allow_anonymous: it must follow",
		"include_dir missing":                                               "no listener is left",
		"listener 1883\nallow_anonymous false\nplugin /usr/lib/dynsec.so\n": "no listener is left",
		strings.Repeat("#", maxFile+1):                                      "larger than",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := Import(file, Options{})
		if err == nil || !strings.Contains(err.Error(), want) || r.YAML != nil {
			t.Errorf("%.80q: %v, want %s", text, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("a secret is in %v", err)
		}
	}
	if _, err := Import(dir, Options{}); err == nil {
		t.Error("a folder has no error")
	}
}

// TestImportOpensNothing: these listeners would accept clients that Mosquitto does not accept.
func TestImportOpensNothing(t *testing.T) {
	for text, tooOpen := range map[string]string{
		"per_listener_settings true\nglobal_plugin /x.so\nlistener 1\nallow_anonymous true": "tcp://:1",
		"allow_anonymous true\nlistener 1 0.0.0.0\nlistener 1 ::\nprotocol websockets":      "tcp://:1",
	} {
		lines, err := parse("a.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		r, err := translate("a.conf", lines, Options{})
		if strings.Contains(string(r.YAML), tooOpen) || !strings.Contains(fmt.Sprint(r.Notes), "left out") {
			t.Errorf("%q: %v\n%s", text, err, r.YAML)
		}
	}
}

// TestImportSecrets: options of plugins and connections stay out of notes and of the new file.
func TestImportSecrets(t *testing.T) {
	lines, err := parse("a.conf", []byte("per_listener_settings true\nlistener 1883\nallow_anonymous true\nlistener 1884 # hunter2\n"+
		"auth_plugin /x.so\nauth_opt_pg_password hunter2\nconnection a\naddress far.example\ntopic # both\nremote_password hunter2\n"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := translate("a.conf", lines, Options{})
	if text := fmt.Sprintf("%s %v", r.YAML, r.Notes); err != nil || len(r.Notes) == 0 || strings.Contains(text, "hunter2") {
		t.Errorf("%v: %s", err, text)
	}
}

// TestImportRoot: absolute paths count from the folder that is given, and those of the container image are found beside
// the configuration.
func TestImportRoot(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		return name
	}
	conf := write("mosquitto/config/mosquitto.conf", "listener 1883\ninclude_dir /mosquitto/config/conf.d\n")
	write("mosquitto/config/conf.d/users.conf", "password_file /mosquitto/config/users\n")
	users := write("mosquitto/config/users", "ada:$7$...\n")
	for _, root := range []string{"", dir} {
		r, err := Import(conf, Options{Root: root})
		if err != nil || slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Where != "" }) ||
			!strings.Contains(string(r.YAML), "password_file: "+users) {
			t.Errorf("%q: %v, %v, %s", root, err, r.Notes, r.YAML)
		}
	}

	write("mosquitto/config/conf.d/data.conf", "persistence true\npersistence_location /mosquitto/data/\n")
	database := write("mosquitto/data/mosquitto.db", "")
	for _, root := range []string{"", dir} {
		r, err := Import(conf, Options{Root: root, Output: "new.yaml"})
		if err != nil || !strings.Contains(string(r.YAML), "store import "+database+" --config new.yaml`") {
			t.Errorf("%q: got %v and %s, want a note with %s and the new file", root, err, r.YAML, database)
		}
	}
}

func TestImportNotesAReplacedPluginFile(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "m.conf")
	text := "listener 1883\nallow_anonymous true\nplugin mosquitto_acl_file.so\nplugin_opt_acl_file a\nplugin_opt_acl_file b\n"
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if r, err := Import(conf, Options{}); err != nil || !strings.Contains(string(r.YAML), "m.conf:5 replaces it") {
		t.Errorf("got %v and %s, want a note about the first file", err, r.YAML)
	}
}

// FuzzImport checks that any file results in a valid configuration. That allows anonymous access only if the file does,
// or if Mosquitto would serve only its own machine.
func FuzzImport(f *testing.F) {
	files, _ := filepath.Glob("testdata/*.conf")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte("listener 1883 a b\nlog_type\npersistent_client_expiration \nmax_keepalive 99999999999999999999\n" +
		"certfile \xff\x85\"'{: #"))
	f.Add([]byte("allow_anonymous true\nlistener 1883\ncertfile a\nkeyfile b\npersistent_client_expiration 9y\nmax_connections -1"))
	f.Fuzz(func(t *testing.T, text []byte) {
		lines, err := parse("a.conf", text)
		if err != nil || strings.Contains(string(text), "include_dir") {
			return
		}
		r, err := translate("a.conf", lines, Options{})
		if err != nil {
			return
		}
		c := loads(t, r.YAML)
		if strings.Contains(string(text), "allow_anonymous") || !strings.Contains(string(text), "listener") {
			return
		}
		for _, l := range c.Listeners {
			if len(c.Authentication.Methods)+len(l.Authentication) == 0 {
				t.Errorf("everybody may connect to %s", l.URL)
			}
		}
	})
}

// TestConnectionMessages checks that the log has the connections unless the file switches that off, as in Mosquitto.
func TestConnectionMessages(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a.conf")
	for line, want := range map[string]bool{"": true, "connection_messages true": true, "connection_messages false": false} {
		if err := os.WriteFile(file, []byte("listener 1883\nallow_anonymous true\n"+line), 0o600); err != nil {
			t.Fatal(err)
		}
		r, err := Import(file, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := loads(t, r.YAML).Broker.LogConnections; got != want {
			t.Errorf("%q: log.connections is %t, want %t", line, got, want)
		}
	}
}
