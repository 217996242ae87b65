package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/myelin-mqtt/myelin/test/port"
	"github.com/myelin-mqtt/myelin/test/wait"
)

const deploy = "../../deploy"

// promtool runs Prometheus' tool, and expects success.
func promtool(t *testing.T, stdin string, args ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), "promtool", args...)
	c.Stdin = strings.NewReader(stdin)
	if out, err := c.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// TestAlerts: the alerts fire when they should, and not when they should not.
func TestAlerts(t *testing.T) {
	t.Parallel()
	promtool(t, "", "test", "rules", filepath.Join(deploy, "prometheus", "myelin.rules.test.yml"),
		filepath.Join(deploy, "prometheus", "myelin-monitor.rules.test.yml"))
}

// TestDashboardsParse checks that Prometheus can parse the queries of the dashboards.
func TestDashboardsParse(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"myelin.json", "myelin-monitor.json"} {
		parses(t, name)
	}
}

func parses(t *testing.T, dashboard string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(deploy, "grafana", dashboard))
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	type rule struct {
		Record string `json:"record"`
		Expr   string `json:"expr"`
	}
	var rules []rule
	for i, p := range d.Panels {
		for j, x := range p.Targets {
			rules = append(rules, rule{fmt.Sprintf("panel%d:target%d", i, j), strings.ReplaceAll(x.Expr, "$__rate_interval", "1m")})
		}
	}
	if len(rules) == 0 {
		t.Fatal("the dashboard asks for nothing")
	}
	file := filepath.Join(t.TempDir(), "rules.json") // JSON is YAML
	text, err = json.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": rules}}})
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "check", "rules", file)
}

// TestPrometheus checks that Prometheus finds a message in the native histograms, and that promtool accepts the metric
// names.
func TestPrometheus(t *testing.T) {
	t.Parallel()
	var addrs [3]string // MQTT, HTTP, Prometheus
	for i := range addrs {
		var err error
		if addrs[i], err = port.Free(); err != nil {
			t.Fatal(err)
		}
	}
	b := &broker{name: "scraped", tcp: addrs[0]}
	if err := b.serve(addrs[:2], "--data", t.TempDir(), "--listen", "tcp://"+addrs[0], "--http-listen", addrs[1]); err != nil {
		t.Fatalf("%v\n%s", err, b.log)
	}
	t.Cleanup(func() {
		if err := b.stop(); err != nil {
			t.Errorf("%v\n%s", err, b.log)
		}
	})
	c := open5(t, b, nil, nil)
	c.sub(t, 0, paho.SubscribeOptions{Topic: "t"})
	c.pub(t, text("t", "payload", 0))
	c.in.take(t, 1)
	promtool(t, fetch(t, "http://"+addrs[1]+"/metrics"), "check", "metrics")

	startPrometheus(t, addrs[2], addrs[1])
	for _, q := range []struct{ expr, want string }{
		{`up{job="myelin"}`, "1"},
		{`sum(myelin_messages_sent_total{qos="0"})`, "1"},
		{`histogram_count(myelin_delivery_duration_seconds{path="direct"})`, "1"},
		{`histogram_quantile(0.5, myelin_delivery_duration_seconds{path="direct"}) < bool 15`, "1"},
	} {
		if got := query(t, addrs[2], q.expr); got != q.want {
			t.Errorf("%s is %q, want %s", q.expr, got, q.want)
		}
	}
}

// startPrometheus runs a server that scrapes one target each second, until the test ends.
func startPrometheus(t *testing.T, addr, target string) {
	t.Helper()
	dir := t.TempDir()
	conf := filepath.Join(dir, "prometheus.yml")
	if err := os.WriteFile(conf, fmt.Appendf(nil,
		"scrape_configs: [{job_name: myelin, scrape_interval: 1s, static_configs: [{targets: ['%s']}]}]\n", target), 0o600); err != nil {
		t.Fatal(err)
	}
	log := new(logBuffer)
	p := exec.Command("prometheus", "--config.file="+conf, "--storage.tsdb.path="+dir,
		"--web.listen-address="+addr, "--enable-feature=native-histograms")
	p.Stdout = log
	p.Stderr = log
	p.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.Process.Kill()
		_ = p.Wait() // it was killed
		if t.Failed() {
			t.Logf("log of Prometheus:\n%s", log)
		}
	})
}

// query asks Prometheus until it has an answer, and returns its value.
func query(t *testing.T, addr, expr string) string {
	t.Helper()
	for end := time.Now().Add(2 * wait.Patience); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		r, err := http.Get("http://" + addr + "/api/v1/query?query=" + url.QueryEscape(expr))
		if err != nil {
			continue // it starts
		}
		var a struct {
			Data struct{ Result []struct{ Value [2]any } }
		}
		err = json.NewDecoder(r.Body).Decode(&a)
		_ = r.Body.Close()
		if err == nil && len(a.Data.Result) == 1 {
			return fmt.Sprint(a.Data.Result[0].Value[1])
		}
	}
	return ""
}

func fetch(t *testing.T, url string) string {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", url, r.Status, err)
	}
	return string(text)
}
