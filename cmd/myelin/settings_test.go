package main

import (
	"flag"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/test/need"
)

var rewrite = flag.Bool("rewrite", false,
	"write the expected reports and the references anew; read the diff before you commit it")

// TestInvalidFiles reads each testdata/settings/invalid-*.yaml and compares the whole report with the .want beside it.
func TestInvalidFiles(t *testing.T) {
	files, err := filepath.Glob("testdata/settings/invalid-*.yaml")
	if err != nil || len(files) < 10 {
		t.Fatalf("found %d files, %v", len(files), err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Chdir("testdata/settings")
			_, faults := load(filepath.Base(name), nil, nil)
			golden(t, strings.TrimSuffix(filepath.Base(name), ".yaml")+".want", report(faults))
			if len(faults) == 0 {
				t.Error("no fault found")
			}
		})
	}
}

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%v (run with -rewrite to make it)", err)
	}
	if d := settingsDiff(string(want), got); d != "" {
		t.Errorf("%s differs (-want +got), run with -rewrite if it should:\n%s", file, d)
	}
}

func TestDocsAreUpToDate(t *testing.T) {
	golden(t, "../../docs/reference/configuration.md", settingsReference())
}

func TestDocsChartHasTheFileOfInit(t *testing.T) {
	text, err := config.First{Key: "rsa", Names: []string{"broker.example"}}.Text(sections()...)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, "../../deploy/helm/myelin/first.yaml", text)
}

func TestNothingGivenIsTheDefault(t *testing.T) {
	t.Chdir(t.TempDir())
	const empty, bare = "empty.yaml", "sections.yaml"
	writeFile(t, empty, "# nothing\n")
	writeFile(t, bare, "limits:\nqueue:\n  # max_messages: 3\n")
	for _, file := range []string{"", empty, bare} {
		got, faults := load(file, []string{"HOME=/root", "MYELIN_IO=", "MYELIN_LISTEN="}, nil)
		if len(faults) > 0 {
			t.Errorf("%q: got faults %v, want none", file, faults)
		}
		if d := settingsDiff(config.Default(sections()...), got); d != "" {
			t.Errorf("%q (-want +got):\n%s", file, d)
		}
	}
}

// TestExampleIsTheDefault checks that the documented example file gives the default configuration.
func TestExampleIsTheDefault(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = "myelin.yaml"
	writeFile(t, file, defaultsFile())
	got, faults := load(file, nil, nil)
	if len(faults) > 0 {
		t.Fatalf("got faults %v, want none", faults)
	}
	if d := settingsDiff(config.Default(sections()...), got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// TestKeysCoverConfig checks that every field of Config has exactly one key.
func TestKeysCoverConfig(t *testing.T) {
	c := config.Default(sections()...)
	places := map[any]string{}
	for _, k := range config.Keys(sections()...) {
		p := k.Value(k.In(&c)).Addr().Interface()
		if other, taken := places[p]; taken {
			t.Errorf("%s and %s set the same field", k.Name, other)
		}
		places[p] = k.Name
	}
	fields := leaves(reflect.ValueOf(&c).Elem())
	for name, section := range c.Sections {
		for field, p := range leaves(reflect.ValueOf(section).Elem()) {
			fields[name+"."+field] = p
		}
	}
	for _, derived := range []string{
		"Sections", "Node", "StoredUsers", "Source.Parts",
		"Quotas.Users", "Quotas.Roles", "Quotas.Listeners", "Authentication.Listeners", "Authentication.Patience", "Authentication.Logger",
		"Authentication.Node", "Authentication.SameFiles", "Authentication.CertificateRoles",
		"Source.File", "Source.EmptyFile", "Source.Listeners", "Source.QueueLimitsSet.Messages", "Source.QueueLimitsSet.Bytes",
		"Source.QueueLimitsSet.TotalMessages", "Source.EarlierImport",
		"Authentication.Stored.Table", "Authentication.Stored.OnlyMarkedPlain", "Authentication.Stored.Replaced",
		"Authentication.Service.Body", "Authentication.Service.TopicBody", "Authentication.Service.Header", // only the file sets them
	} {
		delete(fields, derived)
	}
	for name, p := range fields {
		if places[p] == "" {
			t.Errorf("no key sets %s", name)
		}
	}
}

func leaves(v reflect.Value) map[string]any {
	all := map[string]any{}
	for i := range v.NumField() {
		f := v.Field(i)
		name := v.Type().Field(i).Name
		if name == "Broker" { // it also has fields for Go programs
			continue
		}
		if f.Kind() != reflect.Struct {
			all[name] = f.Addr().Interface()
			continue
		}
		for sub, p := range leaves(f) {
			all[name+"."+sub] = p
		}
	}
	return all
}

func TestKeyNames(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range config.Keys(sections()...) {
		for _, n := range []string{k.Name, k.Env, "--" + k.Flag} {
			if seen[n] {
				t.Errorf("%s appears twice", n)
			}
			seen[n] = true
		}
		if len(config.WithoutServices([]string{k.Env + "=tcp://"})) == 0 {
			t.Errorf("%s is taken for a name of Kubernetes", k.Env)
		}
		if k.Doc == "" || !strings.HasSuffix(k.Doc, ".") || strings.Contains(k.Doc, "|") {
			t.Errorf("%s: got documentation %q, want a sentence with a full stop and without |", k.Name, k.Doc)
		}
		if k.Kind == setting.Word && !strings.Contains(" "+strings.Join(k.Words, " ")+" ", " "+k.DefaultText()+" ") {
			t.Errorf("%s: the default %q is not a valid choice", k.Name, k.DefaultText())
		}
	}
}

// TestEachKeyFromEachSource sets every key to something else than its default from the file, the environment and a flag
// in turn. A sample has one source for each key.
func TestEachKeyFromEachSource(t *testing.T) {
	need.NoRace(t)
	t.Chdir(t.TempDir())
	const file = "myelin.yaml"
	sources := []string{"file", "environment", "flag"}
	defaults := config.Default(sections()...)
	for i, k := range config.Keys(sections()...) {
		v := otherValue(k)
		want := config.Default(sections()...)
		if k.Kind == config.URLs {
			want.Listeners = []config.Listener{{URL: v}}
		} else if what, hint := k.Set(k.In(&want), v); what != "" {
			t.Fatalf("set %s to %q: got %s (%s), want no fault", k.Name, v, what, hint)
		}
		want.StoredUsers = k.Name == "identity.enabled"
		if k.Name == "cluster.listen" {
			want.Node, _ = os.Hostname()
		}
		if strings.HasPrefix(k.Name, "quotas.") {
			want.Broker.Quotas = append(want.Broker.Quotas, want.Quotas)
		}
		writeFile(t, file, yamlOf(k, v))
		from := map[string]func() (config.Config, config.Faults){
			"file":        func() (config.Config, config.Faults) { return load(file, nil, nil) },
			"environment": func() (config.Config, config.Faults) { return load("", []string{k.Env + "=" + v}, nil) },
			"flag":        func() (config.Config, config.Faults) { return load("", nil, []config.Flag{{Name: k.Flag, Value: v}}) },
		}
		for n := range need.Sample(len(sources)) {
			source := sources[(i+n)%len(sources)]
			got, faults := from[source]()
			if len(faults) > 0 {
				t.Errorf("%s from the %s: %v", k.Name, source, faults)
			}
			if d := settingsDiff(want, got); d != "" {
				t.Errorf("%s from the %s (-want +got):\n%s", k.Name, source, d)
			}
			if changed := config.Changed(defaults, got); len(changed) != 1 || changed[0] != k.Name {
				t.Errorf("%s from the %s changes %v", k.Name, source, changed)
			}
		}
	}
}

// otherValue returns a value that is not the default.
func otherValue(k config.Key) string {
	switch k.Kind {
	case setting.Switch:
		return map[string]string{"true": "false", "false": "true"}[k.DefaultText()]
	case setting.Word:
		for _, v := range k.Words {
			if v != k.DefaultText() {
				return v
			}
		}
	case setting.Count:
		return "17"
	case setting.Bytes:
		return "123KiB"
	case setting.Span:
		if k.Name == "moderation_delay" {
			return "7ms"
		}
		return "17s"
	case config.URLs:
		return "tcp://localhost:1"
	case setting.Text:
		if k.Name == "socket.mode" {
			return "0640"
		}
		if strings.HasSuffix(k.Name, "_from") {
			return "san.dns"
		}
		if strings.HasSuffix(k.Name, "url") {
			return "http://127.0.0.1/keys"
		}
	case setting.Texts:
		if k.Name == "access.origins" {
			return "https://app.example"
		}
		if k.Name == "access.paths" {
			return "/ws/*"
		}
		if strings.HasPrefix(k.Name, "access.") {
			return "192.0.2.0/24"
		}
		if k.Name == "acme.domains" || k.Name == "tls.names" {
			return "mqtt.example"
		}
	case setting.Words:
		return k.Words[1] + "," + k.Words[0]
	}
	return "127.0.0.1:6060" // would do as a path, too
}

func yamlOf(k config.Key, v string) string {
	s, n := k.Section()
	switch {
	case k.Kind == setting.Words:
		v = "[" + v + "]"
		fallthrough
	case k.Kind != config.URLs && s != "":
		return s + ":\n  " + n + ": " + v + "\n"
	case k.Kind == config.URLs:
		return n + ":\n  - url: " + v + "\n"
	}
	return n + ": " + v + "\n"
}

// FuzzLoad checks that loading any file terminates, and that each fault has a location and a text.
func FuzzLoad(f *testing.F) {
	files, _ := filepath.Glob("testdata/settings/*.yaml")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte(defaultsFile()))
	file := filepath.Join(f.TempDir(), "fuzz.yaml")
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		c, faults := load(file, nil, nil)
		for _, x := range faults {
			if x.What == "" || !strings.HasPrefix(x.Where, file) {
				t.Errorf("got fault %+v, want a description and a place in %s", x, file)
			}
		}
		if len(faults) == 0 && len(c.Listeners) == 0 {
			t.Error("no listener and no fault")
		}
	})
}

// TestTags validates the tags of the settings, in which a mistake would go unnoticed.
func TestTags(t *testing.T) {
	defaults := config.Default(sections()...)
	for _, k := range config.Keys(sections()...) {
		if got := k.Format(k.In(&defaults)); k.Default != "" && got != k.Default {
			t.Errorf("%s: the default %q is read as %q", k.Name, k.Default, got)
		}
		if k.Kind == setting.Count || k.Kind == setting.Bytes || k.Kind == setting.Span {
			if k.Min < 0 || k.Max <= k.Min || k.Max == math.MaxInt64 {
				t.Errorf("%s: its range is %d to %d", k.Name, k.Min, k.Max)
			}
			if k.Value(k.In(&defaults)).Kind() == reflect.Int {
				k.Max = min(k.Max, math.MaxInt)
			}
			for _, n := range []int64{k.Min, k.Max} {
				c := config.Default(sections()...)
				if what, _ := k.Set(k.In(&c), k.FormatNumber(n)); what != "" || k.Number(k.In(&c)) != n || c.Broker.Validate() != nil {
					t.Errorf("%s: %d is read as %d: %s %v", k.Name, n, k.Number(k.In(&c)), what, c.Broker.Validate())
				}
			}
		}
		if name := k.Tag.Get("check"); name != "" && k.Check == nil {
			t.Errorf("%s: there is no check %s", k.Name, name)
		}
	}
}

// TestReleasedSettings checks that each setting of the releases has its names, its kind and its values.
func TestReleasedSettings(t *testing.T) {
	list, err := os.ReadFile("../../test/released/testdata/settings.txt")
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]config.Key{}
	for _, k := range config.Keys(sections()...) {
		keys[k.Name] = k
	}
	for line := range strings.Lines(string(list)) {
		names, rest, _ := strings.Cut(strings.TrimSpace(line), ": ")
		kind, values, _ := strings.Cut(rest, ":")
		f := strings.Fields(names) // in the file, in the environment, as a flag
		k, there := keys[f[0]]
		if !there || k.Env != f[1] || k.Flag != strings.TrimPrefix(f[2], "-") || string(k.Kind) != kind {
			t.Errorf("%s: it is now %q %q %q, a %s", line, k.Name, k.Env, k.Flag, k.Kind)
		}
		for _, v := range strings.Fields(values) {
			if !slices.Contains(k.Words, v) {
				t.Errorf("%s: the value %s is gone", k.Name, v)
			}
		}
	}
}

// TestDocsOfCommands checks that docs/reference/cli.md is up to date.
func TestDocsOfCommands(t *testing.T) {
	var out strings.Builder
	p := cli.Process{Args: []string{"docs", "markdown"}, Stdout: &out, Stderr: &out, Parts: features()}
	if code := cli.Run(t.Context(), p); code != 0 {
		t.Fatalf("exit code %d: %s", code, &out)
	}
	golden(t, "../../docs/reference/cli.md", out.String())
}

func sections() []config.Part { return part.Settings(features()) }

func load(file string, env []string, flags []config.Flag) (config.Config, config.Faults) {
	return config.Load(file, env, flags, sections()...)
}

func report(all config.Faults) (text string) {
	for _, f := range all {
		text += f.String() + "\n"
		if f.Hint != "" {
			text += "    " + f.Hint + "\n"
		}
	}
	return text
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func settingsDiff(want, got any) string {
	return cmp.Diff(want, got, cmpopts.IgnoreTypes(config.Source{}), cmpopts.IgnoreUnexported(config.Config{}.Broker),
		cmpopts.EquateComparable(netip.Prefix{}))
}
