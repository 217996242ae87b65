package parts_test

import (
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// checkWithdrawal queues a message for an offline client that subscribes to the topic name, and withdraws it.
func checkWithdrawal(w *world, clientID, name string) {
	t := w.T
	for qos, want := range []api.Published{{Done: true}, {Done: true, Queued: 1}} {
		got := must[api.Published](w, "publish", params{"topic": name, "payload": "wrong\x1b", "qos": qos})
		if !reflect.DeepEqual(got, want) {
			t.Errorf("publish with QoS %d: got %+v, want %+v", qos, got, want)
		}
	}
	for _, bad := range []params{{"topic": ""}, {"position": ""}, {"through": ""}, {"through": 0}, {"dry_run": ""}} {
		bad["client_id"] = clientID
		if _, err := call[api.Withdrawn](w, "withdraw", bad); apitest.Status(err) != http.StatusBadRequest {
			t.Errorf("withdraw %q: got %v, want status 400", bad, err)
		}
	}
	seen := must[api.Withdrawn](w, "withdraw", params{"client_id": clientID, "topic": name, "dry_run": true})
	got := must[api.Withdrawn](w, "withdraw", params{"client_id": clientID, "position": fmt.Sprint(seen.Through)})
	if text := got.Text(); !strings.HasPrefix(text, "Withdrew 1 message:\n") || !strings.HasSuffix(text, name+"    wrong?\n") {
		t.Errorf("got %q, want the last message", text)
	}
	if left := must[api.Withdrawn](w, "withdraw", params{"client_id": clientID}); left.Count != seen.Count-1 {
		t.Errorf("%d messages were left, want %d", left.Count, seen.Count-1)
	}
}
