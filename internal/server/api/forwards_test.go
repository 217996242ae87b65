package api

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

func ofForwards(o Operation) bool { return strings.HasPrefix(o.Path, forwardsPath) }

func TestForwardOperations(t *testing.T) {
	w, sink := newWorld(t), params{"forward": "sink"}
	w.refused(http.StatusNotFound, "forward-pause", sink)
	var answer atomic.Pointer[error]
	answer.Store(new(fault.WithHint(errors.New("no route"), "plug it in")))
	set := forward.NewSet(t.Context(), forward.Options{Broker: w.server.o.Broker, Logger: slog.New(slog.DiscardHandler)})
	defer set.Close()
	w.server.o.Forwards = set
	err := set.Apply([]forward.Spec{{
		Name: "sink", Kind: "http", Filters: forward.Patient([]string{"home/+"}), Except: []string{"home/camera"},
		Preview: func(m *forward.Message) (string, error) { return "POST \x1b" + string(m.Payload), nil },
		Work: func(ctx context.Context, q *forward.Queue) error {
			return q.Batches(ctx, forward.BatchOptions{}, func(context.Context, []forward.Message) error { return *answer.Load() })
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	await := func(done func(Forward) bool) Forward {
		for ; ; time.Sleep(5 * time.Millisecond) {
			if f := must[Page[Forward]](w, "forwards", nil).Items[0]; done(f) {
				return f
			}
		}
	}
	why := func(topic, want string) {
		t.Helper()
		if d := must[Delivery](w, "why", params{"client": "sink", "topic": topic}); d.Reasons[0].Reason != want {
			t.Errorf("%s: got %+v, want %s", topic, d, want)
		}
	}
	await(func(f Forward) bool { return f.State == "idle" })
	for _, payload := range []string{"first", "second"} {
		must[Done](w, "publish", params{"topic": "home/a", "payload": payload})
	}
	if f := await(func(f Forward) bool { return f.State == "waiting" }); f.Backlog != 2 || f.Hint != "plug it in" || f.Oldest.IsZero() {
		t.Errorf("%+v", f)
	}
	why("home/a", "forward waiting")
	why("home/camera", "excepted")
	why("Home/a", "no subscription")
	must[Done](w, "forward-pause", sink)
	purged := must[Removed](w, "purge", params{"match": "$forward/"})
	if listed := must[Page[Client]](w, "clients", nil).Items; len(purged.Some)+len(listed) > 0 {
		t.Errorf("it counts as a client: %+v, %+v", purged, listed)
	}
	must[Done](w, "forward-skip", sink)
	answer.Store(new(forward.Rejection(errors.New("not a number"))))
	must[Done](w, "forward-resume", sink)
	await(func(f Forward) bool { return f.Rejected == 2 && f.State == "up" && f.Backlog == 0 })
	why("home/a", "rejected")
	why("home/b", "subscribed")
	if all := must[Page[RejectedMessage]](w, "forward-rejected", sink).Items; all[0].Payload != "first" || all[1].Reason != "not a number" {
		t.Errorf("%+v", all)
	}
	answer.Store(new(error))
	if must[Retried](w, "forward-retry", sink).Retried != 2 {
		t.Error("not both are retried")
	}
	await(func(f Forward) bool { return f.Forwarded == 2 && f.Rejected+f.Backlog == 0 })
	w.refused(http.StatusConflict, "forward-skip", sink)
	text := must[ForwardPreviews](w, "forward-test", params{"topic": "home/a", "payload": "21"}).Text()
	if !strings.Contains(text, "21") || strings.Contains(text, "\x1b") {
		t.Errorf("%q", text)
	}
	w.refused(http.StatusConflict, "forward-delete", sink)
	if err := set.Apply(nil); err != nil {
		t.Fatal(err)
	}
	why("home/a", "forward removed")
	if must[RemovedName](w, "forward-delete", sink); len(must[Page[Forward]](w, "forwards", nil).Items) > 0 {
		t.Error("it is still listed")
	}
	w.tried(ofForwards)
}
