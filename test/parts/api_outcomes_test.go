package parts_test

import (
	"net/http"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// checkOutcomes tracks messages for an offline client that subscribes to the topic name, and withdraws them.
func checkOutcomes(w *world, clientID, name string) {
	t := w.T
	unknown := strings.Repeat("ab", 16)
	for _, c := range []struct {
		operation string
		params    params
		status    int
	}{
		{"publish", params{"topic": "$outcomes/" + name}, http.StatusBadRequest},
		{"publish", params{"topic": name, "wait": "10"}, http.StatusBadRequest},
		{"publish", params{"topic": name, "wait": "31m"}, http.StatusBadRequest},
		{"publish", params{"topic": strings.Repeat("a", 65530), "track": true}, http.StatusBadRequest},
		{"outcomes", params{"id": "ab"}, http.StatusBadRequest},
		{"outcomes", params{"id": unknown}, http.StatusNotFound},
		{"outcomes", params{"state": "delivered"}, http.StatusBadRequest},
		{"outcomes", params{"filter": "$outcomes/#"}, http.StatusBadRequest},
		{"withdraw-tracked", params{}, http.StatusBadRequest},
		{"withdraw-tracked", params{"filter": "#", "id": ""}, http.StatusBadRequest},
		{"withdraw-tracked", params{"id": strings.Repeat("0", 32)}, http.StatusBadRequest},
		{"withdraw-tracked", params{"id": unknown}, http.StatusNotFound},
	} {
		if _, err := call[any](w, c.operation, c.params); apitest.Status(err) != c.status {
			t.Errorf("%s %.100v: got %.200v, want status %d", c.operation, c.params, err, c.status)
		}
	}

	first := must[api.Published](w, "publish", params{"topic": name, "qos": 1, "wait": "1ms", "correlation": "job 7"})
	if first.Counts == nil || *first.Counts != (outcome.Counts{Waiting: 1}) || !first.Fails() {
		t.Errorf("got %+v, want a failure with one recipient that waits", first)
	}
	second := must[api.Published](w, "publish", params{"topic": name, "payload": "on", "qos": 1, "track": true, "retain": true})
	dry := must[api.Withdrawn](w, "withdraw", params{"client_id": clientID, "dry_run": true})
	if want := "To delete them, add --delete-retained:\n" + name + "\n"; !strings.HasSuffix(dry.Text(), want) {
		t.Errorf("got %q, want it to end with %q", dry.Text(), want)
	}
	for keep, want := range map[bool]int{false: 1, true: 0} {
		planned := must[api.WithdrawnTracked](w, "withdraw-tracked", params{"filter": name, "dry_run": true, "keep_retained": keep})
		if planned.Count != 2 || planned.Retained != want || len(planned.RetainedTopics) != want {
			t.Errorf("with keep_retained=%v: got %+v, want %d retained copies with their topics", keep, planned, want)
		}
	}
	withdrawn := must[api.WithdrawnTracked](w, "withdraw-tracked", params{"id": strings.ToUpper(second.ID)})
	if got, want := withdrawn.Text(), "Withdrew 1 waiting message.\nDeleted 1 retained copy.\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	page := must[api.Outcomes](w, "outcomes", params{"client": clientID, "limit": 1})
	if page.Note() != "1 waiting, 1 dropped" || page.Items[0].ID != second.ID || page.Items[0].Reason != "withdrawn" {
		t.Errorf("got %+v, want the withdrawn message, and both in the counts", page)
	}
	page = must[api.Outcomes](w, "outcomes", params{"client": clientID, "cursor": page.Next})
	if len(page.Items) != 1 || page.Items[0].Correlation != "job 7" || page.Items[0].State != "waiting" || page.Next != "" {
		t.Errorf("got %+v, want only the message that waits", page)
	}
	rollout := must[api.Rollout](w, "rollout", params{"filter": name, "match": strings.ToUpper(clientID), "offset": 1})
	if rollout.Counts != (outcome.Counts{Waiting: 1}) || rollout.Withdrawn != 1 || rollout.Total != 2 || rollout.Items[0].ID != first.ID {
		t.Errorf("got %+v, want the withdrawn message apart from the dropped ones, and the first message at offset 1", rollout)
	}
	messages := must[api.Page[api.TrackedMessage]](w, "tracked", params{"filter": name, "limit": 1})
	messages = must[api.Page[api.TrackedMessage]](w, "tracked", params{"filter": name, "cursor": messages.Next})
	if len(messages.Items) != 1 || messages.Items[0].ID != first.ID || messages.Items[0].Waiting != 1 {
		t.Errorf("got %+v on the second page, want the first message", messages)
	}
	must[api.WithdrawnTracked](w, "withdraw-tracked", params{"filter": name})
}
