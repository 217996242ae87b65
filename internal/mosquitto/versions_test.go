package mosquitto

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func imported(t *testing.T, text string) (Result, error) {
	t.Helper()
	lines, err := parse("a.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return translate("a.conf", lines, Options{})
}

// TestVersion21 checks who may connect with files that Mosquitto 2.1 reads in its own way. The expected results follow
// from the source of version 2.1.2.
func TestVersion21(t *testing.T) {
	const (
		each      = "per_listener_settings true\n"
		passwords = " /lib/mosquitto_password_file.so\nplugin_opt_password_file users\n"
		rules     = " C:\\mosquitto\\mosquitto_acl_file.dll\nauth_opt_acl_file rules\n"
		everybody = "allow_anonymous true\n"
	)
	for text, want := range map[string]string{
		each + "port 1\npassword_file users":               ":1 [password_file]",
		each + "port 1\npassword_file users\n" + everybody: ":1 [password_file anonymous]",
		each + "port 1":      "",
		"max_connections 9":  "localhost:1883 []",
		"socket_domain ipv6": "[::1]:1883 []",
		each + "per_listener_settings false\n" + everybody + "listener 1":                 "",
		each + "listener 1\n" + everybody + "port 2\npassword_file users":                 "",
		everybody + "listener 1\nrequire_certificate true\nuse_identity_as_username true": "",
		everybody + "listener 1\nrequire_certificate true":                                ":1 []",
		everybody + "listener 1\nuse_identity_as_username true":                           ":1 []",

		everybody + "listener 1\naccept_protocol_versions 3,4,5":                             ":1 []",
		everybody + "listener 1\naccept_protocol_versions 5, 4\t3":                           ":1 []",
		everybody + "listener 1\naccept_protocol_versions 4,5":                               "",
		everybody + "listener 1\naccept_protocol_versions 345":                               "",
		everybody + "listener 1\naccept_protocol_versions 3,4,5\naccept_protocol_versions 5": "",
		everybody + "port 1\naccept_protocol_versions 3,4,5":                                 "",
		each + "listener 1\n" + everybody + each + "listener 2":                              ":1 []",

		"listener 1\nlistener_allow_anonymous true\nlistener 2":                   ":1 []",
		everybody + "listener 1\nlistener_allow_anonymous false\nlistener 2":      ":2 []",
		"listener 1\nlistener_allow_anonymous false\n" + everybody:                "",
		each + "listener 1\nlistener_allow_anonymous true\nallow_anonymous false": "",
		each + "listener 1\n" + everybody + "listener_allow_anonymous false":      "",
		everybody + "listener 1\nlistener 2\nprotocol http_api":                   ":1 []",

		"listener 1\nplugin" + passwords + "listener 2":                                 ":1 [password_file] :2 [password_file]",
		each + "listener 1\nplugin" + passwords + "listener 2":                          ":1 [password_file]",
		each + "global_plugin" + passwords + "listener 1\n" + everybody:                 ":1 [password_file anonymous]",
		"plugin_load a" + passwords + "listener 1\nplugin_use a\nlistener 2":            ":1 [password_file]",
		"plugin_load a" + rules + everybody + "listener 1\nplugin_use a":                ":1 [] rules",
		"plugin_load a other.so\n" + everybody + "listener 1\nplugin_use a\nlistener 2": ":2 []",
		everybody + "listener 1\nplugin mosquitto_password_file.so":                     "",
		everybody + "listener 1\nacl_file others\nplugin" + rules:                       "",
		"listener 1\npassword_file others\nplugin" + passwords:                          "",
		everybody + "listener 1\npersistence false":                                     ":1 [] memory",
		everybody + "listener 1\npersistence false\nplugin mosquitto_persist_sqlite.so": ":1 []",
	} {
		r, err := imported(t, text)
		var got []string
		if err == nil {
			c := loads(t, r.YAML)
			for _, l := range c.Listeners {
				methods := l.Authentication
				if len(methods) == 0 {
					methods = c.Authentication.Methods
				}
				got = append(got, fmt.Sprint(strings.TrimPrefix(l.URL, "tcp://"), " ", methods))
			}
			if c.Authorization.Policy != "" {
				got = append(got, filepath.Base(c.Authorization.Policy))
			}
			if strings.Contains(string(r.YAML), "durability: memory") {
				got = append(got, "memory")
			}
		} else if !errors.Is(err, ErrClosed) {
			t.Errorf("%q: %v", text, err)
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// TestRepeatedFile checks that the last password_file or acl_file counts, and that the one before it gets a note.
func TestRepeatedFile(t *testing.T) {
	for _, file := range []string{
		"listener 1\nallow_anonymous true\n%[1]s old\nlistener 2\n%[1]s new",
		"per_listener_settings true\nlistener 1\n%[1]s old\n%[1]s new\nallow_anonymous true",
		"per_listener_settings true\nport 1\n%[1]s old\n%[1]s new\nallow_anonymous true",
	} {
		for _, key := range []string{"password_file", "acl_file"} {
			text := fmt.Sprintf(file, key)
			r, err := imported(t, text)
			if err != nil {
				t.Errorf("%q: %v", text, err)
				continue
			}
			c := loads(t, r.YAML)
			if got := filepath.Base(c.Authentication.PasswordFile + c.Authorization.Policy); got != "new" {
				t.Errorf("%q: got the file %q, want new", text, got)
			}
			if !slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Where == "a.conf:3" && strings.Contains(n.Do, "replaces") }) {
				t.Errorf("%q: got the notes %v, want one that line 3 is replaced", text, r.Notes)
			}
		}
	}
}

// TestInflight checks that max_inflight_messages limits both directions.
func TestInflight(t *testing.T) {
	for text, want := range map[string]string{"": "20", "max_inflight_messages 5": "5", "max_inflight_messages 0": "65535"} {
		r, err := imported(t, text)
		if err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"max_inflight", "receive_maximum"} {
			if !regexp.MustCompile(`\n  ` + key + `: ` + want + `\s`).Match(r.YAML) {
				t.Errorf("%q: want %s: %s, got:\n%s", text, key, want, r.YAML)
			}
		}
	}
}

// TestNoOptionVanishes adds each option to some files. It must change a setting, or have a note or an error.
func TestNoOptionVanishes(t *testing.T) {
	settings := func(r Result) string { return regexp.MustCompile(`\s*#.*`).ReplaceAllString(string(r.YAML), "") }
	// These values differ from what the files have.
	values := map[string]string{
		"allow_anonymous": "false", "listener_allow_anonymous": "false", "protocol": "websockets", "tls_version": "tlsv1.3",
		"persistent_client_expiration": "1d", "log_type": "debug", "log_dest": "stdout", "connection_messages": "false",
	}
	const open = "listener 1\nallow_anonymous true\n"
	for _, file := range []string{
		open + "%s\n",
		open + "certfile a\nkeyfile b\n%s\n",
		open + "certfile a\nkeyfile b\ncafile c\nrequire_certificate true\n%s\n",
		open + "persistence false\nplugin_load a mosquitto_acl_file.so\n%s\n",
		"per_listener_settings true\n%s\n" + open,
	} {
		before, err := imported(t, fmt.Sprintf(file, ""))
		if err != nil {
			t.Fatal(err)
		}
		where := fmt.Sprint("a.conf:", strings.Count(file[:strings.Index(file, "%s")], "\n")+1)
		for _, o := range knownOptions {
			for key := range strings.FieldsSeq(o.keys) {
				value := cmp.Or(values[key], map[kind]string{boolean: "true", word: "ipv4"}[o.kind], fmt.Sprint(o.min+2))
				r, err := imported(t, fmt.Sprintf(file, key+" "+value))
				noted := slices.ContainsFunc(r.Notes, func(n Note) bool { return n.Where == where })
				repeats := strings.Contains(file, key+" "+value) || key == "per_listener_settings"
				if err == nil && !noted && !repeats && settings(r) == settings(before) {
					t.Errorf("`%s %s` vanishes from %q", key, value, file)
				}
			}
		}
	}
}
