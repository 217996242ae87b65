package daemon

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestAnyNodeAnswersForAForward asks the nodes that do not run a bridge, and then drains the one that does.
func TestAnyNodeAnswersForAForward(t *testing.T) {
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
	}
	s.passwd(password("ada"))
	s.start()
	ask := func(node int, name string, v values, answer any) error {
		flags := s.nodes[node].flags
		o, _ := api.Find(name)
		dir := flags[slices.IndexFunc(flags, func(f config.Flag) bool { return f.Name == "data" })].Value
		return api.Local(dir).Call(s.ctx, o, v, answer)
	}
	// await returns the forward when all nodes describe it as wanted.
	await := func(want func(api.Forward) bool) (f api.Forward) {
		t.Helper()
		for node := 0; node < len(s.nodes); time.Sleep(20 * time.Millisecond) {
			var page api.Page[api.Forward]
			if err := ask(node, "forwards", nil, &page); err != nil {
				t.Fatalf("%v; the last answer: %+v", err, f)
			}
			if f = page.Items[0]; want(f) {
				node++
			}
		}
		return f
	}
	first := await(func(f api.Forward) bool { return f.State == "waiting" && f.Problem != "" && f.Node != "" }).Node
	other := (int(first[1]-'0') + 1) % len(s.nodes)
	var answer values
	err = errors.Join(ask(other, "publish", values{"topic": "a"}, &answer), ask(other, "forward-pause", values{"forward": "far"}, &answer),
		ask(other, "cluster-drain", values{"node": first}, &answer))
	if err != nil {
		t.Fatal(err)
	}
	await(func(f api.Forward) bool {
		return f.State == "paused" && f.Backlog == 1 && f.Node != first && f.Node != ""
	})
}
