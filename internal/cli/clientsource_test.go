package cli

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// filled reads a command line of `myelin pub` as Run does, and fills in the rest.
func filled(env []string, args ...string) (*publisher, error) {
	p := Process{Env: env, Parts: someParts()}
	x := newPublisher(p)
	c := x.command
	c.SilenceErrors = true
	c.SilenceUsage = true
	c.SetFlagErrorFunc(flagError)
	c.RunE = func(c *cobra.Command, _ []string) error { return fill(c, p) }
	c.SetArgs(foldProperties(c, args))
	return x, c.ExecuteContext(context.Background())
}

// is returns the value of a flag. The items of a list are separated by |.
func is(x *publisher, flag string) string {
	f := x.command.Flags().Lookup(flag)
	return strings.NewReplacer("\n", "|", propertySep, ",").Replace(f.Value.String())
}

func clientYAML(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "client.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// TestFlagPrecedence checks the order: flag, the command's variable, the general variable, the command's section,
// section all.
func TestFlagPrecedence(t *testing.T) {
	file := "MYELIN_CLIENT_CONFIG=" + clientYAML(t, "all:\n  id: all\n  username: all\n  topic: all\npub:\n  id: pub\n  topic: pub\n")
	f := func(flag, want string, env []string, args ...string) {
		t.Helper()
		c, err := filled(env, args...)
		if err != nil {
			t.Fatal(err)
		}
		if got := is(c, flag); got != want {
			t.Errorf("%v %v: --%s is %q, want %q", env, args, flag, got, want)
		}
	}
	f("id", "", nil)
	f("host", "localhost", nil)
	f("username", "all", []string{file})
	f("id", "pub", []string{file})
	f("id", "x", []string{file, "MYELIN_ID=x"})
	f("id", "y", []string{file, "MYELIN_ID=x", "MYELIN_PUB_ID=y"})
	f("id", "z", []string{file, "MYELIN_ID=x", "MYELIN_PUB_ID=y"}, "-i", "z")
	f("id", "pub", []string{file, "MYELIN_ID="})
	// A value is ignored if it conflicts with one of higher precedence, whichever of the two declares the conflict.
	f("host", "localhost", []string{"MYELIN_HOST=x"}, "-L", "mqtt://y/t")
	f("url", "", []string{"MYELIN_URL=mqtt://y"}, "-h", "x")
	f("host", "x", []string{"MYELIN_URL=mqtt://y"}, "-h", "x")
	f("message", "", []string{"MYELIN_MESSAGE=x"}, "-n")
	f("message", "x", []string{"MYELIN_MESSAGE=x"})
	// Lists are replaced, not added to.
	f("url", "mqtt://a|mqtt://b", []string{"MYELIN_URL=mqtt://a\nmqtt://b\n"})
	f("url", "mqtt://c", []string{"MYELIN_URL=mqtt://a\nmqtt://b\n"}, "-L", "mqtt://c")
	f("property", "publish content-type x", []string{"MYELIN_PROPERTY=publish content-type x"})
	// Kubernetes sets this where a service is called myelin.
	f("port", "0", []string{"MYELIN_PORT=tcp://10.0.0.1:1883"})
	f("port", "0", []string{"MYELIN_PUB_PORT=tcp://10.0.0.1:1883", "MYELIN_PUB_SERVICE_HOST=10.0.0.1"}) // or myelin-pub
	f("port", "1884", []string{"MYELIN_PORT=1884"})
	// Variables of the broker's settings do not affect clients.
	f("config", "", []string{"MYELIN_CONFIG=nothing.yaml"})
}

// TestClientFile checks where the file is found, and that only its sections are read.
func TestClientFile(t *testing.T) {
	home := t.TempDir()
	put := func(name, id string) {
		t.Helper()
		name = filepath.Join(home, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700),
			os.WriteFile(name, []byte("pub:\n  id: "+id+"\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	f := func(want string, env []string, args ...string) {
		t.Helper()
		c, err := filled(append(env, "HOME="+home), args...)
		if err != nil {
			t.Fatal(err)
		}
		if got := is(c, "id"); got != want {
			t.Errorf("%v %v: %q, want %q", env, args, got, want)
		}
	}
	f("", nil)
	put(".config/myelin/client.yaml", "home")
	put("xdg/myelin/client.yaml", "xdg")
	put("a.yaml", "a")
	put("b.yaml", "b")
	put("c.yaml", "c")
	xdg := "XDG_CONFIG_HOME=" + home + "/xdg"
	a := "MYELIN_CLIENT_CONFIG=" + home + "/a.yaml"
	b := "MYELIN_PUB_CONFIG=" + home + "/b.yaml"
	f("home", nil)
	f("xdg", []string{xdg})
	f("a", []string{xdg, a})
	f("b", []string{xdg, a, b})
	f("c", []string{xdg, a, b}, "--config", home+"/c.yaml")
	if _, err := filled(nil, "--config", home+"/gone.yaml"); err == nil || !strings.Contains(err.Error(), "cannot read the file") {
		t.Error(err)
	}
}

// TestClientFaults checks that all errors are reported at once, those in the file ordered by line.
func TestClientFaults(t *testing.T) {
	file := clientYAML(t, `all:
  host: x
  hots: y
  url: mqtt://y
pub:
  qos: 7
  topic: [a, b]
  user_property: [a=1, b]
pup:
  qos: 1
pub: {}
`)
	_, err := filled([]string{"MYELIN_CLIENT_CONFIG=" + file, "MYELIN_PUB_QSO=1", "MYELIN_KEEPALIVE=soon", "MYELIN_WHATEVER=1"}, "-m", "x")
	var out bytes.Buffer
	code := report(&out, nil, err)
	const hint = "myelin: hint: `myelin help client-config` explains the syntax\n"
	want := `myelin: error: FILE:3: unknown key "hots" in section all
myelin: hint: did you mean host?
myelin: error: FILE:4: cannot be combined with FILE:2
myelin: hint: remove one of them
myelin: error: FILE:6: qos: expected a number from 0 to 2, got "7"
` + hint + `myelin: error: FILE:7: topic: expected one value, got a list
myelin: hint: write one
myelin: error: FILE:8: user_property: expected NAME=VALUE, got "b"
` + hint + `myelin: error: FILE:9: unknown section "pup"
myelin: hint: did you mean pub?
myelin: error: FILE:11: "pub" appears twice
myelin: hint: first given at line 5
myelin: error: MYELIN_PUB_QSO: no such setting
myelin: hint: did you mean MYELIN_PUB_QOS?
myelin: error: MYELIN_KEEPALIVE: keepalive: expected seconds, or a duration such as 1m30s, got "soon"
` + hint
	if got := strings.ReplaceAll(out.String(), file, "FILE"); got != want || code != exitUsage {
		t.Errorf("exit code %d, got\n%s\nwant\n%s", code, got, want)
	}
}

// TestSettingsText checks that the example file in the help is valid.
func TestSettingsText(t *testing.T) {
	_, file, _ := strings.Cut(settingsText, "\n\n  all:")
	file, _, _ = strings.Cut(file, "\n\n")
	x, err := filled([]string{"MYELIN_CLIENT_CONFIG=" + clientYAML(t, "all:"+strings.ReplaceAll(file, "\n  ", "\n"))})
	if err != nil {
		t.Fatal(err)
	}
	if is(x, "host") != "broker.example" || is(x, "qos") != "1" || len(x.message.User) != 2 {
		t.Errorf("host %s, qos %s, user properties %v", is(x, "host"), is(x, "qos"), x.message.User)
	}
}

// TestOtherCommandsSections checks that errors in another command's section are reported, and that its values have no
// effect.
func TestOtherCommandsSections(t *testing.T) {
	for _, other := range clientCommands(Process{Parts: someParts()}) {
		if other.Name() == "pub" {
			continue
		}
		c, err := filled([]string{"MYELIN_CLIENT_CONFIG=" + clientYAML(t, other.Name()+":\n  id: other\n")})
		if err != nil || is(c, "id") != "" {
			t.Errorf("%s: %v, id %q", other.Name(), err, is(c, "id"))
		}
		_, err = filled([]string{"MYELIN_CLIENT_CONFIG=" + clientYAML(t, other.Name()+":\n  keepalive: soon\n")})
		if err == nil || !strings.Contains(err.Error(), "client.yaml:2: keepalive: expected seconds") {
			t.Errorf("%s: %v", other.Name(), err)
		}
	}
}

// TestPasswordOnTheCommandLine checks that it overrides a configured password file. A key's password is refused without
// being printed.
func TestPasswordOnTheCommandLine(t *testing.T) {
	file := "MYELIN_CLIENT_CONFIG=" + clientYAML(t, "all:\n  password_file: gone\n")
	for _, args := range [][]string{{"-P", "hush"}, {"-Phush"}, {"--password", "hush"}, {"--pw=hush"}} {
		_, o := optionsOf(t, []string{file}, args...)
		if string(o.Password) != "hush" {
			t.Errorf("%q: the password is %q", args, o.Password)
		}
	}
	if _, o := optionsOf(t, nil, "-L", "mqtt://me:hush@localhost/t"); o.Username != "me" || string(o.Password) != "hush" {
		t.Errorf("got user %q and password %q, want me and hush", o.Username, o.Password)
	}
	_, err := filled(nil, "--key-password", "hush")
	var out bytes.Buffer
	if code := report(&out, nil, err); code != exitUsage || !strings.Contains(out.String(), "on the command line") ||
		strings.Contains(out.String(), "hush") {
		t.Errorf("exit code %d, %s", code, out.String())
	}
	for _, e := range []string{
		"MYELIN_PASSWORD=hush", "MYELIN_URL=mqtt://me:hush@localhost/t",
		"MYELIN_CLIENT_CONFIG=" + clientYAML(t, "all:\n  password: hush\n"),
	} {
		if _, err := filled([]string{e}); err != nil {
			t.Errorf("%s: %v", e, err)
		}
	}
}

func TestShortFlagsAreThoseOfMosquitto(t *testing.T) {
	c := pubCommand(Process{})
	for letter, name := range map[string]string{
		"h": "host", "p": "port", "t": "topic", "m": "message", "f": "file", "l": "stdin-line",
		"s": "stdin-file", "n": "null-message", "q": "qos",
		"r": "retain", "u": "username", "i": "id", "I": "id-prefix", "k": "keepalive",
		"V": "protocol-version", "c": "disable-clean-session", "W": "wait",
		"L": "url", "x": "session-expiry-interval", "D": "property", "d": "debug", "A": "bind", "M": "max-inflight", "P": "password",
	} {
		if f := c.Flags().ShorthandLookup(letter); f == nil || f.Name != name {
			t.Errorf("-%s is not --%s", letter, name)
		}
	}
}

// TestServerIgnoresClients checks that the broker ignores the clients' variables, and rejects unknown ones.
func TestServerIgnoresClients(t *testing.T) {
	env := serverEnv(Process{Env: []string{
		"MYELIN_HOST=x", "MYELIN_PUB_QOS=1", "MYELIN_PUB_NONSENSE=1", "MYELIN_PASSWORD=x",
		"MYELIN_CLIENT_CONFIG=x", "MYELIN_CONFIG=x", "MYELIN_IO=auto", "MYELIN_NONSENSE=1", "HOME=/",
	}})
	if want := []string{"MYELIN_CONFIG=x", "MYELIN_IO=auto", "MYELIN_NONSENSE=1", "HOME=/"}; !slices.Equal(env, want) {
		t.Errorf("got environment %q, want %q", env, want)
	}
}

// TestKeyOfOtherCommands checks that a value in section all is valid if one of the other commands accepts it. quiet is
// a switch for pub, and a duration for check.
func TestKeyOfOtherCommands(t *testing.T) {
	for value, want := range map[string]int{"true": 0, "2s": 0, "maybe": 1} {
		_, _, faults := fileLayers(benchCommand(Process{}), Process{}, clientYAML(t, "all:\n  quiet: "+value))
		if len(faults) != want {
			t.Errorf("%s: got faults %v, want %d", value, faults, want)
		}
	}
}
