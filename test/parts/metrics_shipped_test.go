package parts_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	dto "github.com/prometheus/client_model/go"
	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/server/metrics"
	"github.com/myelin-mqtt/myelin/test/parts"
)

const docsFile = "../../docs/reference/metrics.md"

// shipped are the names of the rules and dashboards: those of the broker, and those of the monitor.
func shipped() []string { return []string{"myelin", "myelin-monitor"} }

type rule struct {
	Alert       string
	Expr        string
	Labels      map[string]string
	Annotations map[string]string
}

func rules(t *testing.T, name string) []rule {
	t.Helper()
	text, err := os.ReadFile("../../deploy/prometheus/" + name + ".rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Groups []struct{ Rules []rule } }
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	if len(file.Groups) != 1 || len(file.Groups[0].Rules) == 0 {
		t.Fatal("there is not one group of rules")
	}
	return file.Groups[0].Rules
}

// ofParts returns what declares the metrics of the monitor, or those of all other parts. The monitor has its own table,
// and gather has its samples.
func ofParts(monitor bool) func(*metrics.Scrape) {
	return func(s *metrics.Scrape) {
		for _, p := range parts.All() {
			if p.Metrics != nil && (p.Name == "monitor") == monitor {
				p.Metrics(s)
			}
		}
	}
}

// TestRules: each alert says what to do, and has a test in which it fires.
func TestRules(t *testing.T) {
	all := gather(t, ofParts(false))
	for _, name := range shipped() {
		tests, err := os.ReadFile("../../deploy/prometheus/" + name + ".rules.test.yml")
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rules(t, name) {
			for _, a := range []string{"summary", "description", "action"} {
				if r.Annotations[a] == "" {
					t.Errorf("%s has no %s", r.Alert, a)
				}
			}
			if !strings.Contains(string(tests), `alertname="`+r.Alert+`"`) {
				t.Errorf("%s fires in no test", r.Alert)
			}
			for _, fault := range faults(r.Expr, all) {
				t.Errorf("invalid expression in the alert %s: %s", r.Alert, fault)
			}
		}
	}
}

// TestDashboard checks that each panel queries existing metrics, and has a description.
func TestDashboard(t *testing.T) {
	all := gather(t, ofParts(false))
	for _, name := range shipped() {
		testDashboard(t, name, all)
	}
}

func testDashboard(t *testing.T, name string, all map[string]*dto.MetricFamily) {
	text, err := os.ReadFile("../../deploy/grafana/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct {
			Title   string
			Type    string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	n := 0
	for _, p := range d.Panels {
		if p.Title == "" || (p.Type != "row" && len(p.Targets) == 0) {
			t.Errorf("a panel without a title or a question: %+v", p)
		}
		for _, x := range p.Targets {
			n++
			for _, fault := range faults(x.Expr, all) {
				t.Errorf("invalid expression in the panel %s: %s", p.Title, fault)
			}
		}
	}
	if n == 0 {
		t.Error("the dashboard asks for nothing")
	}
}

var (
	selector = regexp.MustCompile(`\b(myelin_\w+)(?:\{([^}]*)\})?`)
	matcher  = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
)

// faults returns the metrics, labels and label values in an expression that the program does not have. promtool checks
// the rest.
func faults(expr string, all map[string]*dto.MetricFamily) (faults []string) {
	for _, s := range selector.FindAllStringSubmatch(expr, -1) {
		m := all[s[1]]
		if base, ok := strings.CutSuffix(s[1], "_bucket"); ok && m == nil && all[base].GetType() == dto.MetricType_HISTOGRAM {
			m = all[base]
		}
		if m == nil {
			faults = append(faults, "there is no metric "+s[1])
			continue
		}
		for _, x := range matcher.FindAllStringSubmatch(s[2], -1) {
			label, known := x[1], values(m, x[1])
			if label == "instance" || label == "job" { // Prometheus has them
				continue
			}
			for _, v := range strings.Split(x[3], "|") {
				if v[0] != '$' && !slices.Contains(known, v) { // a dashboard variable only has existing values
					faults = append(faults, fmt.Sprintf("%s has no %s=%q, but %q", s[1], label, v, known))
				}
			}
		}
	}
	return faults
}

func values(m *dto.MetricFamily, label string) (all []string) {
	for _, x := range m.Metric {
		for _, l := range x.Label {
			if l.GetName() == label {
				all = append(all, l.GetValue())
			}
		}
	}
	return all
}

// The check must find such errors.
func TestFaults(t *testing.T) {
	all := gather(t)
	for expr, want := range map[string]int{
		`rate(myelin_messages_dropped_total{reason="queue full",instance="x"}[5m])`: 0,
		`rate(myelin_delivery_duration_seconds_bucket{path="direct"}[5m])`:          0,
		`rate(myelin_messages_dropped_total{reason!~"queue full|lost"}[5m])`:        1,
		`myelin_messages_dropped{reason="queue full"}`:                              1,
		`myelin_connections_bucket + myelin_sessions{client="c"}`:                   2,
	} {
		if got := faults(expr, all); len(got) != want {
			t.Errorf("%s has the faults %q, want %d", expr, got, want)
		}
	}
}

// TestDocsOfMetrics: the tables of docs/reference/metrics.md are those of the program and its rules.
func TestDocsOfMetrics(t *testing.T) {
	old, err := os.ReadFile(docsFile)
	if err != nil {
		t.Fatal(err)
	}
	ofBroker := metrics.Declarations(metrics.DeclareOwn(ofParts(false)))
	ofMonitor := metrics.Declarations(ofParts(true))
	info := &ofMonitor[len(ofMonitor)-1]
	info.Labels = append(info.Labels, "label_...")
	text := string(old)
	for name, rows := range map[string][]metrics.Declaration{"metrics": ofBroker, "monitor": ofMonitor} {
		text = fill(t, text, name, func(b *strings.Builder) {
			b.WriteString("| metric | kind | labels | description |\n| --- | --- | --- | --- |\n")
			for _, m := range rows {
				fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", m.Name, m.Kind, strings.Join(m.Labels, ", "), m.Help)
			}
		})
	}
	for mark, name := range map[string]string{"alerts": "myelin", "monitor alerts": "myelin-monitor"} {
		text = fill(t, text, mark, func(b *strings.Builder) {
			b.WriteString("| alert | severity | what it means | what to do |\n| --- | --- | --- | --- |\n")
			for _, r := range rules(t, name) {
				fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n",
					r.Alert, r.Labels["severity"], plain(r.Annotations["summary"]), plain(r.Annotations["action"]))
			}
		})
	}
	if *rewrite {
		if err := os.WriteFile(docsFile, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if d := cmp.Diff(string(old), text); d != "" {
		t.Errorf("%s differs (-want +got), run with -rewrite if it should:\n%s", docsFile, d)
	}
}

// fill puts a table between its marks.
func fill(t *testing.T, text, name string, write func(b *strings.Builder)) string {
	t.Helper()
	begin := "<!-- " + name + ": written by make reference -->\n"
	end := "<!-- end of " + name + " -->"
	head, rest, ok1 := strings.Cut(text, begin)
	_, tail, ok2 := strings.Cut(rest, end)
	if !ok1 || !ok2 {
		t.Fatalf("%s has no place for its %s", docsFile, name)
	}
	var b strings.Builder
	write(&b)
	return head + begin + b.String() + end + tail
}

var value = regexp.MustCompile(`\{\{ \$labels\.(\w+) \}\}`)

// plain returns an annotation without its template.
func plain(s string) string {
	return strings.ReplaceAll(value.ReplaceAllString(s, "*$1*"), "|", "\\|")
}
