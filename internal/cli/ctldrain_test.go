package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TestDrainWaits drains the node b, which refuses once, and then lists some states in turn.
func TestDrainWaits(t *testing.T) {
	for name, x := range map[string]struct {
		wait   time.Duration
		states []string
		want   string
	}{
		"without waiting": {0, []string{"ready"}, "no majority"},
		"until drained":   {time.Minute, []string{"ready", "draining", "drained"}, ""},
		"in vain":         {time.Nanosecond, []string{"ready"}, "deadline exceeded"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var drains, lists atomic.Int32
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				var answer any = api.Done{}
				switch {
				case r.URL.Path != api.Prefix+"/cluster/nodes/b/drain":
					state := x.states[min(int(lists.Add(1)), len(x.states))-1]
					answer = api.Page[api.Node]{Items: []api.Node{{Name: "a", State: "drained"}, {Name: "b", Here: true, State: state}}}
				case drains.Add(1) == 1:
					w.WriteHeader(http.StatusConflict)
					answer = api.Problem{Status: http.StatusConflict, Detail: "no majority"}
				}
				_ = json.NewEncoder(w).Encode(answer)
			}))
			defer s.Close()
			o, _ := api.Find("cluster-drain")
			c := new(cobra.Command)
			c.AddCommand(operationCommand(Process{}, o))
			c.SetOut(new(strings.Builder))
			c.SetErr(new(strings.Builder))
			c.SetArgs([]string{"drain", "--url", s.URL, "--wait", x.wait.String()})
			err := c.ExecuteContext(t.Context())
			if (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
				t.Errorf("got the error %v, want %q", err, x.want)
			}
			if got := int(lists.Load()); got != len(x.states) {
				t.Errorf("it has listed the nodes %d times, want %d", got, len(x.states))
			}
		})
	}
}
