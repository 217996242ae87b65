package serve

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

// TestANodeWithAnotherNameGetsTheHistory adds a fourth node, and removes the first.
func TestANodeWithAnotherNameGetsTheHistory(t *testing.T) {
	need.Long(t)
	file := filepath.Join(t.TempDir(), "myelin.yaml")
	if err := os.WriteFile(file, []byte(`history: {topics: ["d/#"]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	var addresses [4]string
	for i := range addresses {
		address, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		addresses[i] = address
	}
	start := func(i int) *testNode {
		n := &testNode{t: t, dir: t.TempDir()}
		n.stop = background.Start(context.Background(), func(ctx context.Context) {
			err := run(ctx, &n.log, nil, "--config", file, "--data", n.dir, "--listen", "tcp://127.0.0.1:0", "--http-listen", "127.0.0.1:0",
				"--cluster-name", fmt.Sprint("n", i), "--cluster-listen", addresses[i], "--join", strings.Join(addresses[:3], ","))
			if err != nil {
				t.Log(err)
			}
		})
		context.AfterFunc(t.Context(), n.stop) // all at once
		t.Cleanup(n.stop)
		return n
	}
	nodes := []*testNode{start(0), start(1), start(2)}
	for _, n := range nodes {
		n.shows("forwards", nil, `"up"`)
	}
	nodes[0].shows("publish", map[string]any{"topic": "d/1", "payload": "before", "qos": int64(1)}, "{")
	fourth := start(3)
	fourth.shows("messages", map[string]any{"filter": "d/#"}, `"before"`)

	nodes[0].stop()
	fourth.shows("cluster-remove", map[string]any{"node": "n0"}, `"done":true`)
	_, err := fourth.ctl("end-session", map[string]any{"client_id": "$forward/history@n0"})
	if err == nil || !strings.Contains(err.Error(), "no session") {
		t.Errorf("the queue of the removed node: got %v, want that it is gone", err)
	}
}

// TestDeletingTheHistoryOfACluster follows the steps in docs/reference/history.md.
func TestDeletingTheHistoryOfACluster(t *testing.T) {
	need.Long(t)
	s := newSite(t, 3)
	defer s.stop()
	s.passwd(password("ada"))
	record := func(payload string) {
		for _, n := range s.nodes {
			n.set("history-topics", "d/#")
		}
		s.start()
		for i := range s.nodes {
			s.at(i).shows("forwards", nil, `"up"`)
		}
		s.ctl("publish", values{"topic": "d/1", "payload": payload, "qos": 1})
		answers(s, "messages", values{"filter": "d/#"}, "[{"+payload+"}]", func(page api.Page[struct{ Payload string }]) string {
			return fmt.Sprint(page.Items)
		})
	}
	record("before")
	for _, n := range s.nodes {
		n.set("history-topics", "")
	}
	s.reload()
	for i := range s.nodes {
		s.at(i).shows("forward-delete", values{"forward": "history"}, "{")
	}
	s.stop()
	for i := range s.nodes {
		must(os.RemoveAll(filepath.Join(s.dataOf(i), "history")))
	}
	record("after")
}
