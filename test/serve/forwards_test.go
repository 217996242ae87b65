package serve

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/daemon"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/parts"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestAnyNodeAnswersForAForward asks the nodes that do not run a bridge, and then drains the one that does.
func TestAnyNodeAnswersForAForward(t *testing.T) {
	need.Long(t)
	s := newSite(t, 3)
	defer s.stop()
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	away, err := port.Free()
	if err == nil {
		err = os.WriteFile(file, fmt.Appendf(nil, "bridges: [{name: far, url: 'mqtt://%s', out: [a]}]", away), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.nodes {
		n.file = file
		n.flags = append(n.flags, config.Flag{Name: "monitor-self", Value: "true"})
	}
	s.passwd(password("ada"))
	s.start()
	ask := func(node int, name string, v values, answer any) error {
		flags := s.nodes[node].flags
		o := operation(name)
		dir := flags[slices.IndexFunc(flags, func(f config.Flag) bool { return f.Name == "data" })].Value
		return api.Local(dir).Call(s.ctx, o, v, answer)
	}
	// await returns the forward when all nodes describe it as wanted.
	await := func(want func(forwards.Forward) bool) (f forwards.Forward) {
		t.Helper()
		for node := 0; node < len(s.nodes); time.Sleep(20 * time.Millisecond) {
			var page api.Page[forwards.Forward]
			if err := ask(node, "forwards", nil, &page); err != nil {
				t.Fatalf("%v; the last answer: %+v", err, f)
			}
			if f = page.Items[0]; want(f) {
				node++
			}
		}
		return f
	}
	first := await(func(f forwards.Forward) bool { return f.State == "waiting" && f.Problem != "" && f.Node != "" }).Node
	for node := range s.nodes { // wherever the monitor runs
		(&watchedSite{site: s}).at(node).shows("run-probe", values{"probe": "forward far"}, `"class":"ok"`)
	}
	other := (int(first[1]-'0') + 1) % len(s.nodes)
	var answer values
	err = errors.Join(ask(other, "publish", values{"topic": "a"}, &answer), ask(other, "forward-pause", values{"forward": "far"}, &answer))
	if err != nil {
		t.Fatal(err)
	}
	(&watchedSite{site: s}).at(other).shows("cluster-drain", values{"node": first}, "true") // once the others are ready
	await(func(f forwards.Forward) bool {
		return f.State == "paused" && f.Backlog == 1 && f.Node != first && f.Node != ""
	})
}

// TestReloadOfForwards checks what a reload says about them, and that their probes follow. No listener lets the
// broker's other probes in.
func TestReloadOfForwards(t *testing.T) {
	t.Parallel()
	s := &watchedSite{site: newSite(t, 1)}
	defer s.stop()
	n := s.nodes[0]
	n.file = filepath.Join(t.TempDir(), "myelin.yaml")
	n.flags = append(n.flags, config.Flag{Name: "monitor-self", Value: "true"})
	away, err := port.Free()
	write := func(text string) {
		if err := errors.Join(err, os.WriteFile(n.file, []byte("monitor: {self: true}\n"+text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("")
	s.passwd(password("ada"))
	s.start()
	n.log.await(t, `(msg=monitoring probes=0)`)
	bridge := fmt.Sprintf("bridges: [{name: far, url: 'mqtt://%s', out: [a], max_queued: 1KiB}]\n", away)
	write(bridge + "sinks: [{name: values, topics: [b], prometheus: {}}]\nhistory: {topics: [c]}\n")
	s.reload()
	n.log.await(t, `(changed="\[history.topics bridges sinks\]")`)
	s.at(0).shows("run-probe", values{"probe": "forward history"}, `"class":"ok"`)
	for range 3 {
		s.ctl("publish", values{"topic": "a", "payload": strings.Repeat("x", 600), "qos": 1})
	}
	s.at(0).shows("run-probe", values{"probe": "forward far"}, "messages are being dropped (queue_full: ")
	write("\n" + bridge + "history: {topics: [c]}\n")
	s.reload()
	n.log.await(t, `(changed=\[sinks\])`)
	s.refuses("probe", values{"probe": "forward values"}, 404, "")
}

func TestTwoForwardsWithOneName(t *testing.T) {
	const sink = "- {name: %s, topics: [a], prometheus: {}}\n"
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	for text, want := range map[string]string{
		fmt.Sprintf("sinks:\n"+sink+sink, "a", "a"):                                         ":3: two forwards",
		fmt.Sprintf("sinks:\n"+sink+"bridges: [{name: a, url: 'mqtt://h', out: [a]}]", "a"): "the first is on line 2",
		fmt.Sprintf("history: {topics: [a]}\nsinks:\n"+sink, "history"):                     ":3: two forwards",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, _ := loadConfig(file, nil, nil)
		err := daemon.Check(c, parts.All(), nil, io.Discard)
		if all := fault.Of(err); len(all) != 1 || all[0].Where != file || !strings.Contains(all[0].String()+all[0].Hint, want) {
			t.Errorf("%s: got %+v, want one fault in %s that contains %q", text, all, file, want)
		}
	}
}

func TestDoubtfulForwards(t *testing.T) {
	const bridge = "bridges:\n- name: b\n  url: mqtt://h\n  both: ['#']\n  "
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	for text, want := range map[string]string{
		bridge + "except: ['cameras/+']":                        "",
		bridge + "out: a/b, c/d":                                "exactly these characters",
		"sinks: [{name: s, topics: ['a/{b}'], prometheus: {}}]": "",
		"sinks: [{name: s, topics: ['{b}/*'], prometheus: {}}]": `sink s: "{b}/*"`,
		"history: {topics: ['z/{device}']}":                     `the history: "z/{device}"`,
		"history: {keep: 365d}":                                 "no topics",
		"history: {topics: [a], keep: 12m}":                     "only 12m",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, faults := loadConfig(file, nil, nil)
		got := daemon.Warnings(c, parts.All())
		if len(faults) > 0 || len(got) != min(len(want), 1) || (want != "" && !strings.Contains(got[0].String(), want)) {
			t.Errorf("%s: %v %v, want %s", text, faults, got, want)
		}
	}
}
