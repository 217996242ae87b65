package mesh

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestNATSWasChecked also refuses a fork or a later commit of NATS, which may have the same server.VERSION.
func TestNATSWasChecked(t *testing.T) {
	const fields = "{{.Version}}{{with .Replace}} replaced by {{.Path}}{{end}}\n{{.Dir}}"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", fields, "github.com/nats-io/nats-server/v2").Output()
	check(t, err)
	version, dir, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if version != "v"+checkedNATS {
		t.Errorf("go.mod has nats-server %s, but only v%s was checked: see checkedNATS", version, checkedNATS)
	}

	missing := slices.Concat(fatalPhrases(), damagePhrases(), []string{removedPhrase, duplicatePhrase, orphanPhrase})
	files, err := filepath.Glob(filepath.Join(dir, "server", "*.go"))
	check(t, err)
	for _, name := range files {
		if !strings.HasSuffix(name, "_test.go") {
			source, err := os.ReadFile(name)
			check(t, err)
			text := strings.ToLower(string(source))
			missing = slices.DeleteFunc(missing, func(phrase string) bool { return strings.Contains(text, phrase) })
		}
	}
	if len(missing) > 0 {
		t.Errorf("NATS does not log %q", missing)
	}
}

func TestServerLog(t *testing.T) {
	for line, want := range map[string]struct {
		level string
		fails bool
	}{
		"Detected orphaned stream 'log > log', will cleanup":     {"WARN", false},
		"JetStream stream 'log > log' critical write error: EIO": {"DEBUG", true},
		"Error trying to connect to route":                       {"DEBUG", false},
	} {
		c := newCluster(t, 3)
		m, err := New(c.options[0])
		check(t, err)
		serverLog{m}.Warnf("%s", line)
		if got := c.output.String(); !strings.Contains(got, "level="+want.level) || len(m.Failed()) == 1 != want.fails {
			t.Errorf("%s: logged %q, and %d failures; want %+v", line, got, len(m.Failed()), want)
		}
	}
}
