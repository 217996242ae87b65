package parts_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func ofForwards(o api.Operation) bool { return strings.HasPrefix(o.Path, "/forwards") }

func TestForwardOperations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	sink := params{"forward": "sink"}
	w.Refused(http.StatusNotFound, "forward-pause", sink)
	var answer atomic.Pointer[error]
	answer.Store(new(fault.WithHint(errors.New("no route"), "plug it in")))
	set := w.useForwards()
	err := set.Apply([]forward.Spec{{
		Name: "sink", Kind: "http", Filters: forward.Patient([]string{"home/+"}), Except: []string{"home/camera"},
		Preview: func(m *forward.Message) (string, error) { return "POST \x1b" + string(m.Payload), nil },
		Work: func(ctx context.Context, q *forward.Queue) error {
			return q.Batches(ctx, forward.BatchOptions{LookAhead: true}, func(context.Context, forward.Batch) error {
				return *answer.Load()
			})
		},
	}})
	if err != nil {
		t.Fatal(err)
	}
	await := func(done func(forwards.Forward) bool) forwards.Forward {
		for ; ; time.Sleep(5 * time.Millisecond) {
			if f := must[forwards.ForwardList](w, "forwards", nil).Items[0]; done(f) {
				return f
			}
		}
	}
	why := func(topic, want string) {
		t.Helper()
		if d := must[diagnose.Delivery](w, "why", params{"client": "sink", "topic": topic}); d.Reasons[0].Reason != want {
			t.Errorf("%s: got %+v, want %s", topic, d, want)
		}
	}
	await(func(f forwards.Forward) bool { return f.State == "idle" })
	trace := w.Follow("trace", params{"topic": "home/a"})
	for _, payload := range []string{"first", "second"} {
		must[api.Done](w, "publish", params{"topic": "home/a", "payload": payload})
	}
	if f := await(func(f forwards.Forward) bool { return f.State == "waiting" }); f.Backlog != 2 || f.Hint != "plug it in" ||
		f.Oldest.IsZero() {
		t.Errorf("got %+v, want a backlog of 2, the hint \"plug it in\" and the time of the oldest message", f)
	}
	why("home/a", "forward waiting")
	why("home/camera", "excepted")
	why("Home/a", "no subscription")
	must[api.Done](w, "forward-pause", sink)
	purged := must[api.Removed](w, "purge", params{"match": "$forward/"})
	if listed := must[api.Page[api.Client]](w, "clients", nil).Items; len(purged.Some)+len(listed) > 0 {
		t.Errorf("it counts as a client: %+v, %+v", purged, listed)
	}
	if text := must[forwards.Skipped](w, "forward-skip", sink).Text(); !strings.Contains(text, "home/a") ||
		!strings.Contains(text, ": first") {
		t.Errorf("skip says %q", text)
	}
	answer.Store(new(forward.Rejection(errors.New("not a number"))))
	must[api.Done](w, "forward-resume", sink)
	await(func(f forwards.Forward) bool { return f.Rejected == 2 && f.State == "up" && f.Backlog == 0 })
	must[api.Done](w, "publish", params{"topic": "home/a", "payload": "third"})
	await(func(f forwards.Forward) bool { return f.Rejected == 3 && f.Backlog == 0 })
	trace.Has(t, "by $forward/sink: an operator has skipped it; if an answer was lost, a retry may deliver it twice",
		"set aside     by $forward/sink: not a number", "3  set aside")
	if strings.Contains(trace.String(), "received") {
		t.Errorf("a rejected message counts as received:\n%s", trace)
	}
	why("home/a", "rejected")
	why("home/b", "subscribed")
	if all := must[forwards.RejectedMessages](w, "forward-rejected", sink).Items; all[0].Payload != "first" ||
		all[1].Reason != "not a number" {
		t.Errorf("got rejected messages %+v, want one with the payload \"first\", then one with the reason \"not a number\"", all)
	}
	answer.Store(new(error))
	if must[forwards.Retried](w, "forward-retry", sink).Retried != 3 {
		t.Error("not all are retried")
	}
	await(func(f forwards.Forward) bool { return f.Forwarded == 3 && f.Rejected+f.Backlog == 0 })
	w.Refused(http.StatusConflict, "forward-skip", sink)
	answer.Store(new(forward.Refusal(errors.New("400"))))
	must[api.Done](w, "publish", params{"topic": "home/a", "payload": "fourth"})
	id := await(func(f forwards.Forward) bool { return f.First != nil }).First.ID
	if note := must[forwards.ForwardList](w, "forwards", nil).Note(); !strings.Contains(note, ": fourth") || !strings.Contains(note, id) {
		t.Errorf("got the note %q, want the stuck message and its ID", note)
	}
	w.Refused(http.StatusConflict, "forward-skip", params{"forward": "sink", "id": "1-1"})
	must[forwards.Skipped](w, "forward-skip", params{"forward": "sink", "id": id})
	w.Refused(http.StatusBadRequest, "forward-discard", sink)
	w.Refused(http.StatusConflict, "forward-discard", params{"forward": "sink", "count": 1, "oldest": id + "0"})
	if n := must[forwards.Discarded](w, "forward-discard", params{"forward": "sink", "all": true}).Discarded; n != 1 {
		t.Errorf("got %d discarded messages, want 1", n)
	}
	for _, want := range []string{"operation=forward-skip forward=sink id=" + id, "operation=forward-discard forward=sink all=true"} {
		if !strings.Contains(w.Log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, w.Log.String())
		}
	}
	text := must[forwards.ForwardPreviews](w, "forward-test", params{"topic": "home/a", "payload": "21"}).Text()
	if !strings.Contains(text, "21") || strings.Contains(text, "\x1b") {
		t.Errorf("got the preview %q, want the payload 21 and no escape character", text)
	}
	w.Refused(http.StatusConflict, "forward-delete", sink)
	must[api.Done](w, "forward-pause", sink)
	must[api.Done](w, "publish", params{"topic": "home/a", "qos": 1})
	if err := set.Apply(nil); err != nil {
		t.Fatal(err)
	}
	why("home/a", "forward removed")
	if n := must[forwards.RemovedForward](w, "forward-delete", sink).Messages; n != 1 ||
		len(must[forwards.ForwardList](w, "forwards", nil).Items) > 0 {
		t.Errorf("it is still listed, or %d messages were deleted", n)
	}
	w.Tried(ofForwards)
}

// TestLargeRejectionsAndDrops has a sink that rejects everything, and one for which every message is too old.
func TestLargeRejectionsAndDrops(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	set := w.useForwards()
	spec := func(name string, maxAge time.Duration) forward.Spec {
		return forward.Spec{Name: name, MaxAge: maxAge, Filters: forward.Patient([]string{name}),
			Work: func(ctx context.Context, q *forward.Queue) error {
				return q.Batches(ctx, forward.BatchOptions{}, func(context.Context, forward.Batch) error {
					return forward.Rejection(errors.New("no"))
				})
			},
		}
	}
	if err := set.Apply([]forward.Spec{spec("large", 0), spec("late", time.Nanosecond)}); err != nil {
		t.Fatal(err)
	}
	trace := w.Follow("trace", params{"topic": "late"})
	must[api.Done](w, "publish", params{"topic": "late"})
	trace.Has(t, "lost          to $forward/late: too old")
	check := func(known forwards.Drops) error { return forwards.Check(t.Context(), w.Server, set, "late", known) }
	if err := check(forwards.Drops{}); err == nil || !strings.Contains(err.Error(), "too_old: 1") {
		t.Errorf("after a drop: %v", err)
	}
	if err := check(forwards.Drops{OthersReported: true}); err != nil {
		t.Errorf("after a drop that another probe reports: %v", err)
	}
	for range 8 {
		must[api.Done](w, "publish", params{"topic": "large", "payload": strings.Repeat("x", 400_000)})
	}
	for set.Statuses()[0].Rejected < 8 {
		time.Sleep(5 * time.Millisecond)
	}
	if list := must[forwards.RejectedMessages](w, "forward-rejected", params{"forward": "large"}); !strings.Contains(list.Note(), " of 8") {
		t.Errorf("got %d of %d messages with the note %q, want \" of 8\" in the note", len(list.Items), list.Total, list.Note())
	}
}

func TestTroubleOfAForward(t *testing.T) {
	now := time.Now()
	recent := now.Add(-time.Minute)
	old := now.Add(-time.Hour)
	for _, x := range []struct {
		forwards.Forward
		want string
	}{
		{forwards.Forward{State: "up", Since: old, LastDropAt: old, Drops: map[string]uint64{"queue_full": 1}}, ""},
		{forwards.Forward{State: "waiting", Since: recent, Oldest: recent}, ""},
		{forwards.Forward{State: "up", Since: old, Oldest: old, Holds: true}, ""},
		{forwards.Forward{State: "waiting", Since: old, Oldest: old, Holds: true}, "the forward has not worked for 1h"},
		{forwards.Forward{State: "paused", Since: recent, Oldest: old}, "has been queued for 1h0m0s (state: paused"},
		{forwards.Forward{State: "waiting", Oldest: old, Backlog: 7, Problem: "no route", Hint: "plug it in"},
			"backlog: 7): no route; plug it in"},
		{forwards.Forward{State: "up", LastDropAt: recent, Drops: map[string]uint64{"queue_full": 2}}, "dropped (queue_full: 2)"},
		{forwards.Forward{State: "up", LastRejectedAt: recent, Rejected: 2}, "the dead-letter queue has 2 messages"},
		{forwards.Forward{State: "up", LastRejectedAt: old, Rejected: 2}, ""},
		{forwards.Forward{State: "up", LastRejectedAt: recent}, ""},
		{forwards.Forward{State: "elsewhere"}, "does not respond"},
	} {
		got := ""
		for _, f := range fault.Of(x.Trouble(now)) {
			got = f.What + "; " + f.Hint
		}
		if !strings.Contains(got, x.want) || (got == "") != (x.want == "") {
			t.Errorf("%+v: got trouble %q, want %q", x.Forward, got, x.want)
		}
	}
}

func TestHistoryThatWaitsSaysSo(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	set := w.useForwards()
	h := recorder.New(recorder.Options{Dir: t.TempDir()})
	w.parts.History.Messages = func() *recorder.Store { return h }
	spec := h.Spec(recorder.Settings{Topics: []string{"a"}})
	spec.Work = func(context.Context, *forward.Queue) error { return errors.New("the folder cannot be read") }
	if err := set.Apply([]forward.Spec{spec}); err != nil {
		t.Fatal(err)
	}
	must[api.Done](w, "publish", params{"topic": "a", "qos": 1})
	if note := must[history.RecordedList](w, "messages", params{"filter": "a"}).Note(); !strings.Contains(note, "1 message in its queue") {
		t.Errorf("the note is %q", note)
	}
}
