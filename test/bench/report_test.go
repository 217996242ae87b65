//go:build linux

package bench

import (
	"context"
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{0.374: "0.37", 12: "12", 12.34: "12.3", 1234567.8: "1,234,568"} {
		if got := number(v); got != want {
			t.Errorf("%v: got %s, want %s", v, got, want)
		}
	}
}

// sample returns a report in which the machine's speed changes from round to round.
func sample() *Report {
	r := &Report{
		Loads: []Load{
			{Name: "p2p-q1", Title: "small", Goal: 0.5},
			{Name: "b", Title: "<large>", Goal: 0.7, Figures: []Figure{{"cpu", "µs"}}, Aims: aims{"cpu": "2"}},
			{Name: "c", Title: "third", Goal: 1}, {Name: "d", Title: "fourth", Goal: 1},
		},
		Brokers: []Broker{{Name: "Myelin", Role: Product}, {Name: "old", Role: Earlier}, {Name: flashMQ, Version: "1.2"}, {Name: "slow"}},
	}
	add := func(load, broker string, cpu ...float64) {
		for round, v := range cpu {
			got := figures{"cpu": v, "rate": 1500, "busy": 99}
			r.Results = append(r.Results, Result{Load: load, Broker: broker, Round: round, Figures: got})
		}
	}
	for _, l := range r.Loads {
		add(l.Name, "Myelin", 1, 2.5, 10)
	}
	add("p2p-q1", flashMQ, 2, 20, 20)
	add("p2p-q1", "slow", 30)
	add("p2p-q1", "old", 0.8)
	add("b", flashMQ, 0.8, 2, 8)
	add("c", "slow", 3)
	add("d", "slow", 4)
	r.Results = append(r.Results, Result{Load: "b", Broker: "slow", Error: "1 messages lost" + itWrote + "/a/path"})
	return r
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, want := range parts {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}

func TestMarkdown(t *testing.T) {
	r := sample()
	contains(t, r.Markdown(),
		"| CPU time of a delivery | Myelin | FlashMQ | slow | old |\n",
		"| small | 2.50 µs | 2.0× | 30× | 0.80× |\n", // not the ratio of the medians, which is 8
		"| <large> | 2.50 µs | 0.80× | failed | - |\n",
		"weakest results are *<large>* (FlashMQ 0.80×), *small* (FlashMQ 2.0×) and *third* (slow 3.0×).",
		"| <large> | µs (aim: 2) | 2.50 | 2 | failed | - |\n",
		"| small | 1,500 | 99 % | 0.50 | 0.50, reached |\n",
		"| <large> | 1,500 | 99 % | 1.25 | 0.70, **missed** |\n",
		"FlashMQ 1.2", "slow failed `b`: 1 messages lost.\n")
	r.Brokers = r.Brokers[:2]
	contains(t, r.Markdown(), "over old's", "| small | 1,500 | 99 % | 1.25 | 1.10, **missed** |\n")
}

const document, chart = "docs/reference/benchmarks.md", "docs/images/benchmarks.svg"

func readDocument(t *testing.T, root, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// copyDocuments copies the files that Publish writes, and returns the root of the copies.
func copyDocuments(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	for _, name := range []string{"README.md", document, chart} {
		file := filepath.Join(root, name)
		text := readDocument(t, "../..", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// TestAimsStayOnTheScreen publishes the real loads of each part, with an earlier commit that has failed one of them.
func TestAimsStayOnTheScreen(t *testing.T) {
	screenOnly := regexp.MustCompile(`(?i)\b(aims?|goals?|forerunner)\b|\*\*missed|, reached|Myelin [0-9a-f]{7}`)
	root := copyDocuments(t)
	for _, part := range []options{{}, {long: true}, {users: true}} {
		r := &Report{
			Loads: part.loads(),
			Brokers: []Broker{
				{Name: myelin, Role: Product, Version: "0123abcd"}, {Name: "forerunner", Role: Earlier}, {Name: flashMQ}, {Name: mosquitto},
			},
		}
		for _, l := range r.Loads {
			for _, b := range r.Brokers {
				r.Results = append(r.Results, Result{Load: l.Name, Broker: b.Name, Figures: figures{"cpu": 1}})
			}
		}
		r.Results[1].Error = "no luck"
		if err := r.Publish(root); err != nil {
			t.Fatal(err)
		}
		contains(t, r.Markdown(), "forerunner failed")
		if part.users {
			contains(t, r.Markdown(), "of Mosquitto (aim: 0.60).", "| import, s (aim: 60) |")
		}
	}
	for _, dir := range []string{root, "../.."} {
		if found := screenOnly.FindAllString(readDocument(t, dir, document), -1); found != nil {
			t.Errorf("%s has %q, want results and method only", filepath.Join(dir, document), found)
		}
	}
}

// TestPublish writes into copies of the documents. Each run leaves the other's sections alone.
func TestPublish(t *testing.T) {
	r := sample()
	if r.Publish(t.TempDir()) == nil {
		t.Error("documents that do not exist are written")
	}
	root := copyDocuments(t)
	_, rest, _ := strings.Cut(readDocument(t, root, document), "<!-- end of loops -->")
	long, _, _ := strings.Cut(rest, "<!-- storm:")
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	contains(t, readDocument(t, root, document), long,
		"| CPU time of a delivery | Myelin | FlashMQ | slow |\n",
		"| <large> | µs | 2.50 | 2 | failed |\n",
		"| <large> | 1,500 | 99 % |\n")
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(readDocument(t, root, chart)), &svg); err != nil || !slices.Contains(svg.Texts, "<large>") {
		t.Errorf("the chart has %q, %v", svg.Texts, err)
	}
	first, _, _ := strings.Cut(readDocument(t, root, document), "<!-- long:")
	r.Loads[0].Long = true
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	contains(t, readDocument(t, root, document), first, r.forDocuments().others()+r.method()+"<!-- end of long")
	if replace(filepath.Join(root, document), "other", "") == nil {
		t.Error("a section without markers is written")
	}
}

func TestFrontSaysWhatACrashLoses(t *testing.T) {
	r := Report{Brokers: []Broker{{Name: myelin, Role: Product}, {Name: "all"}, {Name: "some"}}}
	for broker, share := range map[string]float64{myelin: 0, "all": 100, "some": 40} {
		r.Results = append(r.Results, Result{Load: "loops-4-store-q1", Broker: broker, Figures: figures{"lost-share": share}})
	}
	contains(t, r.front(), "lost in a crash | none | all since the last save | 40 % |\n")
}

func TestFrontRowsAreMeasured(t *testing.T) {
	loads := options{loops: true}.loads()
	for _, row := range frontRows {
		isMeasured := slices.ContainsFunc(loads, func(l Load) bool {
			hasFigure := slices.ContainsFunc(l.Figures, func(f Figure) bool { return f.Key == row.key })
			return l.Name == row.load && (row.key == "" || hasFigure)
		})
		if !isMeasured {
			t.Errorf("the run with several loops has no load %s with the figure %q", row.load, row.key)
		}
	}
}

// TestPublishLoops checks that a load with several loops is in its own table and in the README.
func TestPublishLoops(t *testing.T) {
	r := sample()
	r.Loads = loopLoads()
	r.Results = append(r.Results,
		Result{Load: "loops-4-slow", Broker: myelin, Figures: figures{"cpu": 80}},
		Result{Load: "loops-4-slow", Broker: flashMQ, Figures: figures{"cpu": 40}},
		Result{Load: "loops-4-fleet-paced", Broker: myelin, Figures: figures{"cpu": 20}},
		Result{Load: "loops-4-fleet-paced", Broker: flashMQ, Figures: figures{"cpu": 30}})
	root := copyDocuments(t)
	if err := r.Publish(root); err != nil {
		t.Fatal(err)
	}
	const row = " 4 loops, 500 messages/s | 80 µs | 0.50× |"
	contains(t, readDocument(t, root, document), row+"\n")
	contains(t, readDocument(t, root, "README.md"),
		"| with four event loops | Myelin | FlashMQ 1.2 | slow |\n", "CPU time per message | 20 µs | 1.5× |")
}

func TestLaunchPassesTheLoops(t *testing.T) {
	b := Broker{Name: "echo", Command: func(Setup) ([]string, error) { return []string{"printenv", "GOMAXPROCS"}, nil }}
	for loops, want := range map[int]string{0: "1", 4: "4"} {
		_, err := launch(t.Context(), b, Load{Loops: loops}, -1, t.TempDir())
		if err == nil || !strings.HasSuffix(err.Error(), itWrote+want) {
			t.Errorf("with Loops %d: got %v, want the output %s", loops, err, want)
		}
	}
}

func TestComparisonsHaveAllRounds(t *testing.T) {
	for _, l := range Loads() {
		if l.Once && !l.Alone {
			t.Errorf("%s compares brokers in one round, want all rounds", l.Name)
		}
	}
}

func TestMosquittoGetsTheGeneratedWindow(t *testing.T) {
	for generated, want := range map[bool]string{true: "max_inflight_messages 20\n", false: "max_inflight_messages 0\n"} {
		argv, err := Mosquitto("/bin/true").Command(Setup{Dir: t.TempDir(), Init: generated})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(argv[len(argv)-1]); !strings.Contains(string(got), want) {
			t.Errorf("got %q, want a line %q", got, want)
		}
	}
}

func TestFailureIsNotRepeated(t *testing.T) {
	sorry := Broker{Name: "sorry", Command: func(Setup) ([]string, error) { return nil, errors.New("no luck") }}
	absent := Broker{Name: "absent", Lacks: func(Load) bool { return true }}
	plan := Plan{Loads: Loads()[:1], Brokers: []Broker{sorry, absent}, Rounds: 3, Dir: t.TempDir(), Timing: Timing{Limit: time.Minute}}
	if rs := Run(t.Context(), plan); len(rs) != 1 || !strings.Contains(rs[0].Error, "no luck") {
		t.Errorf("got %+v, want one failed run", rs)
	}
}

// TestVersionIgnoresTheLog imitates Mosquitto 2.1, which logs a line with the time before its help.
func TestVersionIgnoresTheLog(t *testing.T) {
	script := filepath.Join(t.TempDir(), "help")
	if err := os.WriteFile(script, []byte("echo 1700000000: terminating >&2; echo version 2.1.2"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := versionOf("sh", script); got != "2.1.2" {
		t.Errorf("got %q, want 2.1.2", got)
	}
}

func TestParseProc(t *testing.T) {
	if n, err := parseBytes([]byte("Name:\tx\nVmRSS:\t    1234 kB\nThreads: 1\n"), "VmRSS"); err != nil || n != 1234<<10 {
		t.Errorf("got %d, %v", n, err)
	}
	for _, bad := range []string{"", "VmRSS: x kB\n"} {
		if _, err := parseBytes([]byte(bad), "VmRSS"); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

func TestParseIO(t *testing.T) {
	if n, err := parseBytes([]byte("rchar: 1\nwchar: 4321\nsyscr: 2\n"), "wchar"); err != nil || n != 4321 {
		t.Errorf("got %d, %v", n, err)
	}
	for _, bad := range []string{"", "rchar: 1\n", "wchar: x\n"} {
		if _, err := parseBytes([]byte(bad), "wchar"); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}

func TestLaunchTellsWhatTheBrokerSaid(t *testing.T) {
	b := Broker{Name: "sorry", Command: func(Setup) ([]string, error) {
		return []string{"sh", "-c", "echo no such luck; exit 3"}, nil
	}}
	_, err := launch(context.Background(), b, Load{}, -1, t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "no such luck") || !strings.Contains(err.Error(), "exit status 3") {
		t.Errorf("got %v", err)
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	b := Broker{Name: "deaf", Command: func(Setup) ([]string, error) { return []string{"sleep", "60"}, nil }}
	time.AfterFunc(50*time.Millisecond, cancel)
	from := time.Now()
	if rs := Run(ctx, Plan{Loads: Loads(), Brokers: []Broker{b}, Rounds: 1, Core: -1, Timing: Timing{Limit: time.Minute}}); len(rs) != 0 {
		t.Errorf("got %v", rs)
	}
	if d := time.Since(from); d >= startWithin { // it has waited for the broker to listen
		t.Errorf("it took %v to end", d)
	}
}

func TestRunHasALimit(t *testing.T) {
	deaf := Broker{Name: "deaf", Command: func(Setup) ([]string, error) { return []string{"sleep", "60"}, nil }}
	rs := Run(context.Background(), Plan{
		Loads: Loads()[:1], Brokers: []Broker{deaf}, Rounds: 1, Core: -1, Timing: Timing{Limit: 100 * time.Millisecond},
	})
	if len(rs) != 1 || rs[0].Error == "" {
		t.Errorf("got %+v, want one failed run", rs)
	}
}

func TestLoadsAreSound(t *testing.T) {
	seen := map[string]bool{}
	for _, l := range Loads() {
		if seen[l.Name] {
			t.Errorf("%s appears twice", l.Name)
		}
		seen[l.Name] = true
		if (l.Goal == 0 && len(l.Figures) == 0 && !l.Init && l.Loops == 0) || (l.Goal != 0 && l.Long) {
			t.Errorf("%s is in no table", l.Name)
		}
		for key := range l.Aims {
			if !slices.ContainsFunc(l.Figures, func(f Figure) bool { return f.Key == key }) {
				t.Errorf("%s has an aim for %q, but no such figure", l.Name, key)
			}
		}
	}
}

func TestTheBetterSettingOfAPeerCounts(t *testing.T) {
	r := Report{Results: []Result{
		{Load: "a", Figures: figures{"cpu": 1, "p99": 9, "rate": 5}},
		{Load: "a", Figures: figures{"cpu": 2, "p99": 3, "rate": 6}, NoDelay: true},
		{Load: "b", Error: "too slow"},
		{Load: "b", Figures: figures{"cpu": 7}, NoDelay: true},
		{Load: "c", Figures: figures{"cpu": 8}},
		{Load: "c", Error: "too slow", NoDelay: true},
	}}
	for name, want := range map[string]string{"a cpu": "1", "a p99": "3", "a rate": "6", "b cpu": "7", "c cpu": "8"} {
		load, key, _ := strings.Cut(name, " ")
		if got := r.figure(Load{Name: load}, Broker{}, key).format(number); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}
