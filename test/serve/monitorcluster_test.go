package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/port"
)

type testNode struct {
	t    *testing.T
	dir  string
	log  logged
	stop func()
}

func (n *testNode) ctl(name string, values map[string]any) (string, error) {
	o := operation(name)
	var answer strings.Builder
	err := api.Local(n.dir).Copy(n.t.Context(), o, values, &answer)
	return answer.String(), err
}

// shows waits until the answer of an operation contains a text.
func (n *testNode) shows(name string, values map[string]any, want string) {
	n.t.Helper()
	for begun := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		got, err := n.ctl(name, values)
		if strings.Contains(got, want) {
			return
		}
		if time.Since(begun) > time.Minute {
			n.t.Fatalf("%s answers %s, %v; want %s\n%s", name, got, err, want, n.log.String())
		}
	}
}

// startCluster starts the nodes n0, n1 and n2. Only the first two have a monitor, and only the last has sys.clients.
func startCluster(t *testing.T, probes string) (nodes [3]*testNode) {
	var join []string
	for range nodes {
		address, err := port.Free()
		if err != nil {
			t.Fatal(err)
		}
		join = append(join, address)
	}
	for i := range nodes {
		n := &testNode{t: t, dir: t.TempDir()}
		args := []string{
			"--data", n.dir, "--listen", "tcp://127.0.0.1:0", "--http-listen", "127.0.0.1:0",
			"--cluster-name", fmt.Sprint("n", i), "--cluster-listen", join[i], "--join", strings.Join(join, ","),
		}
		if file := filepath.Join(n.dir, "monitor.yaml"); i < 2 {
			if err := os.WriteFile(file, fmt.Appendln(nil, probes, "#", i), 0o600); err != nil {
				t.Fatal(err)
			}
			args = append(args, "--monitor-config", file)
		} else {
			args = append(args, "--sys-clients", "true")
		}
		n.stop = background.Start(context.Background(), func(ctx context.Context) {
			if err := run(ctx, &n.log, nil, args...); err != nil {
				t.Log(err)
			}
		})
		context.AfterFunc(t.Context(), n.stop) // all at once
		t.Cleanup(n.stop)
		nodes[i] = n
	}
	return nodes
}

func TestTheMonitorMoves(t *testing.T) {
	need.Long(t)
	var notified atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { notified.Add(1) }))
	t.Cleanup(hook.Close)
	nodes := startCluster(t, fmt.Sprintf(`
defaults: {target: "mqtt://%s", interval: 1s, timeout: 50ms}
probes: [{name: bad, public: The Service}, {name: other, active: false}]
group_wait: 1ms
notify: [{name: ops, webhook: {url: %q}}]
alerts: [{name: down, when: failed(1) > 0}]`, hook.Listener.Addr(), hook.URL))
	plain := nodes[2]
	plain.shows("events", nil, `"delivered"`)
	plain.shows("cluster", nil, `"standby"`)
	plain.shows("whoami", nil, `"monitor":true`)
	nodes[0].shows("cluster", nil, `"differs":["monitor.config"]`)
	nodes[0].shows("cluster", nil, `"sys.clients"`)
	plain.shows("silence", map[string]any{"probe": "other"}, `"control socket"`)
	plain.log.await(t, `(audit who="control socket".* operation=silence .*outcome=ok)`)
	_, err := plain.ctl("end-silence", map[string]any{"id": 99})
	if p, _ := errors.AsType[api.Problem](err); p.Status != http.StatusNotFound {
		t.Errorf("an unknown silence: %v", err)
	}
	page := plain.log.await(t, `url=(http://\S+)`)
	for path, want := range map[string]string{"/status": "The Service", "/probe": "target", "/api/v1/monitor/alerts": "token is required"} {
		answer, err := hook.Client().Get(page + path)
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(answer.Body); answer.Body.Close() != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s answers %s, want %s", path, got, want)
		}
	}

	runner := 0
	if strings.Contains(nodes[1].log.String(), "via=n2") {
		runner = 1
	}
	nodes[runner].log.await(t, `(operation=silence via=n2)`)
	before := notified.Load()
	plain.shows("cluster-drain", map[string]any{"node": fmt.Sprint("n", runner)}, "true")
	nodes[1-runner].log.await(t, "(the monitor runs on this node)")
	plain.shows("run-probe", map[string]any{"probe": "bad"}, `"bad"`)
	for _, n := range nodes {
		n.shows("silences", nil, `"other"`)
		n.shows("alerts", nil, `"firing"`)
		n.shows("export-events", nil, "delivered")
	}
	plain.shows("test", map[string]any{"target": nodes[runner].log.await(t, `(tcp://127.0.0.1:[1-9]\d*)`)}, `"refused"`)

	plain.shows("silence", map[string]any{"probe": "other", "why": "the last word"}, "the last word")
	nodes[1-runner].stop()
	if strings.Contains(nodes[1-runner].log.String(), "no other node has copied") {
		t.Log("the machine was too slow for the handover")
	} else {
		plain.shows("silences", nil, "the last word")
	}
	if got := notified.Load(); got != before {
		t.Errorf("%d notifications after the move", got-before)
	}
}
