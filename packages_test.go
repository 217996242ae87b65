package myelin_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the package table of ARCHITECTURE.md anew")

// purposes says what each package does, in the order of the table in ARCHITECTURE.md. Packages below test and examples
// are not in it.
var purposes = []struct{ folder, purpose string }{
	{"cmd/myelin", "main: signals and the exit code"},
	{"internal/server/daemon", "`myelin serve`: the broker with its services"},
	{"internal/cli", "commands, one file each"},

	{"broker", "connections and sessions"},
	{"internal/core/transport", "sockets, listeners, TLS, event loops"},
	{"internal/core/transport/ws", "WebSocket frames"},
	{"internal/core/session", "protocol state of one client"},
	{"internal/core/route", "who gets a message"},
	{"internal/core/qos", "QoS 1 and 2 handshakes"},
	{"internal/core/store", "interface of the storage engines"},
	{"internal/core/store/disk", "storage on disk, with Pebble"},
	{"internal/core/store/mem", "storage in memory"},
	{"internal/core/store/replicated", "storage of a cluster"},
	{"internal/server/cluster", "a broker as a node"},
	{"internal/server/cluster/mesh", "replicated log, with NATS"},
	{"internal/server/cluster/standby", "moves the monitor"},
	{"internal/server/leaf", "a broker as a leaf"},
	{"internal/core/store/storetest", "tests for every storage engine"},
	{"packet", "control packets, encoded and decoded"},
	{"topic", "topic names and filters"},

	{"encryption", "end-to-end encryption of payloads, and the keys for it"},
	{"client", "the client library"},
	{"internal/dial", "a client's network connection"},
	{"internal/access/scram", "SCRAM-SHA-256"},

	{"internal/server/config", "settings from file, environment and flags"},
	{"internal/access/auth", "authentication"},
	{"internal/access/acl", "access rules"},
	{"internal/access/certs", "certificates, revocation lists, ACME"},
	{"internal/observe/tap", "packets of a running broker, and the way of single messages"},
	{"internal/observe/otlp", "spans for an OpenTelemetry collector"},
	{"internal/observe/trends", "figures of the broker by minute, for a month"},
	{"web", "the web page"},
	{"internal/server/api", "HTTP API and health"},
	{"internal/base/control", "Unix socket of a running broker"},
	{"internal/server/metrics", "metrics for Prometheus"},
	{"internal/server/systemd", "notifications and sockets of systemd"},
	{"internal/mosquitto", "imports Mosquitto's configuration"},
	{"internal/mosquitto/mosquittodb", "imports Mosquitto's stored messages"},
	{"internal/mosquitto/mosquittotools", "stands in for `mosquitto_pub` and others"},

	{"internal/monitor", "runs probes on schedules"},
	{"internal/monitor/alert", "alert rules and notifiers"},
	{"internal/monitor/remote", "results from agents elsewhere"},
	{"internal/monitor/series", "history of results"},
	{"internal/monitor/slo", "error budgets"},
	{"internal/monitor/probe", "one probe, each phase timed"},
	{"internal/tools/check", "tests what a server supports"},
	{"internal/dial/raw", "MQTT connections that do nothing unasked"},

	{"internal/tools/load", "load generator of `myelin bench`"},
	{"test/bench", "compares brokers"},
	{"internal/tools/compare", "compares the cost of MQTT and HTTP"},
	{"internal/wire/inspect", "shows, filters and sums up packets of `myelin inspect`"},
	{"internal/wire", "finds control packets in captured traffic"},
	{"internal/wire/capture", "pcap and pcapng files"},
	{"internal/wire/tcp", "TCP streams from captured frames"},
	{"internal/wire/decrypt", "TLS with a key log"},
	{"internal/wire/dissect", "every field of a control packet"},
	{"internal/wire/hextext", "bytes from hexadecimal text"},
	{"internal/wire/live", "captures on a network interface"},
	{"internal/tools/show", "prints messages"},
	{"internal/tools/jq", "filters messages with jq"},
	{"internal/tools/watch", "live table of topics"},

	{"internal/base/clock", "elapsed time"},
	{"internal/base/background", "starts and stops goroutines"},
	{"internal/base/phrase", "numbers and text in messages"},
	{"internal/base/atomicfile", "replaces a file as a whole"},
	{"internal/base/fault", "errors in files and settings that people write"},
	{"internal/base/setting", "settings from struct tags"},
	{"internal/base/yamlfile", "reads settings from YAML"},
	{"internal/base/follow", "notices changed files"},
	{"internal/base/histogram", "histograms of durations"},
	{"internal/core/ids", "sets by client identifier"},
	{"internal/observe/traffic", "topics, flows and rates of a broker, measured on request"},
	{"internal/base/loglimit", "limits repeated log lines"},
	{"internal/core/quota", "token buckets"},
	{"internal/base/readable", "encoding and permissions of users' files"},
}

// TestPackageTable: ARCHITECTURE.md shows every package with the imports that layers allows.
func TestPackageTable(t *testing.T) {
	const begin, end = "<!-- packages: written by go test . -rewrite -->\n", "<!-- end of packages -->"
	old, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut(string(old), begin)
	_, tail, ended := strings.Cut(rest, end)
	if !ok || !ended {
		t.Fatal("ARCHITECTURE.md has no place for the package table")
	}
	if text := head + begin + packageTable(t) + end + tail; *rewrite {
		if err := os.WriteFile("ARCHITECTURE.md", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if text != string(old) {
		t.Error("the package table of ARCHITECTURE.md is out of date: run go test . -rewrite")
	}
}

// manyImports is the number up to which the table lists imports. The packages above it join all others.
const manyImports = 20

func packageTable(t *testing.T) string {
	var b strings.Builder
	b.WriteString("| package | purpose | imports |\n| --- | --- | --- |\n")
	shown := map[string]bool{}
	for _, p := range purposes {
		may, known := layer(p.folder)
		if !known {
			t.Errorf("purposes in packages_test.go has %s, which does not exist", p.folder)
		}
		shown[p.folder] = true
		var own []string
		for _, m := range may {
			if first, _, _ := strings.Cut(m, "/"); !strings.Contains(first, ".") && m != p.folder {
				own = append(own, strings.TrimPrefix(m, "internal/"))
			}
		}
		slices.Sort(own)
		imports := strings.Join(own, ", ")
		if len(own) > manyImports {
			imports = "many, see `arch_test.go`"
		}
		purpose := p.purpose
		if slices.Contains(public, p.folder) {
			purpose += ", *public*"
		}
		if slices.Contains(basics, p.folder) {
			purpose += ", *basic*"
		}
		if slices.Contains(pure, p.folder) {
			purpose += ", *pure*"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", p.folder, purpose, imports)
	}
	for _, l := range layers {
		if !shown[l.folder] && l.folder != "." && l.folder != "test" && l.folder != "examples" {
			t.Errorf("say in purposes in packages_test.go what %s is for", l.folder)
		}
	}
	return b.String()
}

// TestAllowedImportsExist checks that layers allows no unused import.
func TestAllowedImportsExist(t *testing.T) {
	used := map[string][]string{} // by the folder of the row that applies
	for folder, p := range packages(t) {
		row := ""
		for _, l := range layers {
			if folder == l.folder || strings.HasPrefix(folder, l.folder+"/") {
				row = l.folder
			}
		}
		for _, f := range p.code {
			for _, imported := range f.imports(t) {
				used[row] = append(used[row], strings.TrimPrefix(imported, module+"/"))
			}
		}
	}
	for _, l := range layers {
		if l.folder == "test" || l.folder == "examples" {
			continue // one row for many packages that come and go
		}
		for _, m := range l.may {
			if !slices.ContainsFunc(used[l.folder], func(i string) bool { return i == m || strings.HasPrefix(i, m+"/") && m == l.folder }) {
				t.Errorf("%s no longer imports %s: remove it from layers in arch_test.go", l.folder, m)
			}
		}
	}
}
