package monitor

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// toChoose begins the piece with a rule for each need: see rules_test.go.
const toChoose = "# to choose from\n"

// aHome and aStatusPage begin configurations of their own.
const (
	aHome       = "# home.yaml\n"
	aStatusPage = "status: "
)

// followed matches the other files of their own, which test/manual checks.
var followed = regexp.MustCompile(`^# (cellar|attic)\.yaml\n`)

// readGuide reads the documents about the monitor's file.
func readGuide(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, name := range []string{"tasks/monitoring", "tasks/alerts", "reference/monitor", "reference/alerts"} {
		text, err := os.ReadFile("../../docs/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// The other snippets of these documents form one valid configuration.
func TestGuideConfigurationIsValid(t *testing.T) {
	guide := readGuide(t)
	dir := t.TempDir()
	own := len(testHost.Listeners)
	var all strings.Builder
	for _, m := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(guide, -1) {
		switch {
		case strings.HasPrefix(m[1], aHome):
			if c := readInBroker(t, dir, m[1]); len(c.probes) != own+3 {
				t.Errorf("the devices of a home have %d probes", len(c.probes))
			}
		case followed.MatchString(m[1]):
		case strings.HasPrefix(m[1], aStatusPage):
			if c := readInBroker(t, dir, m[1]); len(c.probes) != own+1 || len(c.maintenance) != 1 {
				t.Errorf("the status page has %d probes", len(c.probes))
			}
		case !strings.HasPrefix(m[1], toChoose):
			all.WriteString(m[1])
		}
	}
	for _, name := range []string{"password", "mail-password", "probe-password"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("secret\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Read(filepath.Join(dir, "monitor.yaml"), []byte(all.String()),
		Options{Host: testHost, Getenv: func(string) string { return "https://hooks.example/1" }})
	if err != nil {
		t.Fatal(err)
	}
	if p := c.Plan(); len(c.probes) != own+3 || len(p.Rules) != 4 || len(p.Notifiers) != 2 ||
		len(p.Silences) != 1 || len(c.maintenance) != 2 || c.Agents == nil || len(c.modules) != 2 {
		t.Errorf("it has %d probes and the plan %+v", len(c.probes), p)
	}
}

// TestEveryKeyIsInTheGuide checks that every key of the file is documented.
func TestEveryKeyIsInTheGuide(t *testing.T) {
	guide := readGuide(t)
	var look func(t reflect.Type) []string
	look = func(t reflect.Type) (all []string) {
		for f := range t.Fields() {
			name := f.Tag.Get("key") + f.Tag.Get("section")
			switch {
			case f.Type == reflect.TypeFor[probe.Check](): // docs/reference/probes.md has them
			case f.Anonymous:
				all = append(all, look(f.Type)...)
			case name != "":
				all = append(all, name)
			}
		}
		return all
	}
	of := []any{sections{}, Keep{}, timing{}, window{}, Module{}, alert.Rule{}, objective{}, alert.Silence{}, agents{}}
	for _, way := range notifierKinds() {
		of = append(of, reflect.ValueOf(way).Elem().Interface())
	}
	for _, x := range of {
		for _, name := range look(reflect.TypeOf(x)) {
			if !regexp.MustCompile("`" + name + "`|\\b" + name + ":[ \n]").MatchString(guide) {
				t.Errorf("docs/reference/monitor.md and docs/reference/alerts.md do not have `%s` of %T", name, x)
			}
		}
	}
}
