package parts_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/parts"
)

func ofMessages(o api.Operation) bool { return strings.HasPrefix(o.Path, "/messages") }

// withHistory gives a server the four messages of a fixture.
func withHistory(p *parts.APIs, _ *broker.Broker) {
	h := recorder.New(recorder.Options{Dir: "../../internal/forward/history/testdata/format1"})
	p.History.Messages = func() *recorder.Store { return h }
}

func TestAnExportSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, withHistory)
	w.parts.History.Messages().Dropped("$forward/history", "a", broker.DropDiskFull, nil)
	answer, err := w.HTTP.Get("http://broker" + api.Prefix + "/messages/export?filter=%23&since=1h")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if got := answer.Header.Get("Myelin-Incomplete"); !strings.Contains(got, "lacks 1 message (disk full)") {
		t.Errorf("the header is %q, want the gap", got)
	}
	if got := answer.Header.Get("Content-Disposition"); got != "attachment; filename=messages.csv" {
		t.Errorf("the file is %q", got)
	}
}

func TestOperationsOfHistory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, withHistory)
	in := map[string]any{"filter": "b", "from": "2026-12-23T00:00:00Z", "to": "2026-12-24T00:00:00Z", "prefix": "again"}
	if all := must[history.RecordedList](w, "messages", in).Items; len(all) != 3 || all[1].Base64 == "" || len(all[1].Properties) != 6 {
		t.Errorf("got messages %.500v, want 3, the second in base64 with 6 properties", all)
	}
	if all := must[api.Page[history.RecordedTopic]](w, "message-topics", in).Items; len(all) != 1 {
		t.Errorf("got topics %v, want 1 topic", all)
	}
	if all := must[history.RecordedNumbers](w, "message-numbers", in); all.Count != 3 || len(all.Fields[0].Points) != 2 {
		t.Errorf("got numbers %+v, want a count of 3, and 2 points in the first field", all)
	}
	if done := must[history.Replayed](w, "replay-messages", in); done != (history.Replayed{Count: 3, Filter: "again/b"}) {
		t.Errorf("replay-messages: got %+v, want a count of 3 and the filter again/b", done)
	}
}

// TestPagesOfHistory reads the messages and the topics of a fixture one by one.
func TestPagesOfHistory(t *testing.T) {
	t.Parallel()
	w := newWorld(t, withHistory)
	in := params{"filter": "#", "from": "2026-12-23T00:00:00Z", "to": "2026-12-24T00:00:00Z", "limit": 1}
	var got []string
	for len(got) == 0 || in["cursor"] != "" {
		page := must[history.RecordedList](w, "messages", in)
		if len(page.Items) != 1 || len(got) > 9 {
			t.Fatalf("got page %+v after %d items, want 1 message per page and at most 10 items in all", page, len(got))
		}
		got = append(got, page.Items[0].Topic+page.Items[0].At.Format(" 05.000"))
		in["cursor"] = page.Next
	}
	for len(got) == 4 || in["cursor"] != "" {
		page := must[api.Page[history.RecordedTopic]](w, "message-topics", in)
		if len(page.Items) != 1 || len(got) > 9 {
			t.Fatalf("got page %+v after %d items, want 1 topic per page and at most 10 items in all", page, len(got))
		}
		got = append(got, page.Items[0].Topic)
		in["cursor"] = page.Next
	}
	if want := []string{"b 40.500", "a/ä 40.499", "b 42.000", "b 43.999", "a/ä", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	in["cursor"] = api.ListCursor{ID: "b"}.String()
	if _, err := call[history.RecordedList](w, "messages", in); api.ProblemOf(err).Detail != api.ErrCursor.Detail {
		t.Errorf("with the cursor of another list: %v", err)
	}
}

func TestNewestMessagesWithTheirTotal(t *testing.T) {
	t.Parallel()
	w := newWorld(t, withHistory)
	in := params{
		"filter": "b", "from": "2026-12-23T00:00:00Z", "to": "2026-12-24T00:00:00Z",
		"newest_first": true, "total": true, "limit": 2, "payload": 3,
	}
	page := must[history.RecordedList](w, "messages", in)
	if *page.Total != 3 || len(page.Items) != 2 || *page.Items[0].Payload != "22" || page.Items[1].Size != 128<<10 {
		t.Fatalf("got %+v, want the last 2 of 3 messages", page)
	}
	in["cursor"] = page.Next
	page = must[history.RecordedList](w, "messages", in)
	if len(page.Items) != 1 || *page.Items[0].Payload != "21." || page.Next != "" {
		t.Errorf("got %+v, want only the first 3 bytes of the first message", page)
	}
}

func TestAReplayIsBoundedByItsDryRun(t *testing.T) {
	t.Parallel()
	w := newWorld(t, withHistory)
	plan := must[history.Replayed](w, "replay-messages",
		params{"filter": "b", "from": "2026-12-23T00:00:00Z", "prefix": "again", "dry_run": true})
	in := params{"filter": "b", "prefix": "again", "from": plan.From.Format(time.RFC3339Nano), "to": plan.To.Format(time.RFC3339Nano)}
	for count, want := range map[int]int{plan.Count: 3, 2: 2, 9: 3} {
		in["count"] = count
		if done := must[history.Replayed](w, "replay-messages", in); done.Count != want {
			t.Errorf("count=%d: replayed %d messages, want %d", count, done.Count, want)
		}
	}
}
