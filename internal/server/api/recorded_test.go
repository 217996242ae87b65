package api

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

func ofMessages(o Operation) bool { return strings.HasPrefix(o.Path, "/messages") }

// withHistory gives a server the four messages of a fixture.
func withHistory(o *Options) {
	h := recorder.New(recorder.Options{Dir: "../../forward/history/testdata/format1"})
	o.Messages = func() *MessageHistory { return h }
}

func TestOperationsOfHistory(t *testing.T) {
	w := newWorld(t, withHistory)
	in := map[string]any{"filter": "b", "from": "2026-12-23", "to": "2026-12-24", "prefix": "again"}
	if all := must[RecordedList](w, "messages", in).Items; len(all) != 3 || all[1].Base64 == "" || len(all[1].Properties) != 6 {
		t.Errorf("messages: %.500v", all)
	}
	if all := must[Page[RecordedTopic]](w, "message-topics", in).Items; len(all) != 1 {
		t.Errorf("topics: %v", all)
	}
	if all := must[RecordedNumbers](w, "message-numbers", in); all.Count != 3 || len(all.Fields[0].Points) != 2 {
		t.Errorf("numbers: %v", all)
	}
	if done := must[Replayed](w, "replay-messages", in); done != (Replayed{Count: 3, Filter: "again/b"}) {
		t.Errorf("replay: %v", done)
	}
}

func TestAnExportSaysWhatItLacks(t *testing.T) {
	s := new(Server)
	withHistory(&s.o)
	s.o.Messages().Dropped("$forward/history", "a", broker.DropDiskFull, nil)
	export, err := exportMessages(t.Context(), s, &exportMessagesIn{selection{Filter: "#", Since: time.Hour}, "csv"})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { export.serve(r.Context(), w) }))
	defer server.Close()
	answer, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if got := answer.Header.Get(incompleteHeader); !strings.Contains(got, "lacks 1 message (disk full)") {
		t.Errorf("the header is %q, want the gap", got)
	}
}

// TestPagesOfHistory reads the messages and the topics of a fixture one by one.
func TestPagesOfHistory(t *testing.T) {
	s := new(Server)
	withHistory(&s.o)
	all := selection{Filter: "#", Since: 1, From: "2026-12-23", To: "2026-12-24"}
	var got []string
	for at := (Paging{Limit: 1}); len(got) == 0 || at.Cursor != ""; {
		page, err := listMessages(t.Context(), s, &messagesIn{all, at})
		if err != nil || len(page.Items) != 1 || len(got) > 9 {
			t.Fatal(page, err)
		}
		got, at.Cursor = append(got, page.Items[0].Topic+page.Items[0].At.Format(" 05.000")), page.Next
	}
	for at := (Paging{Limit: 1}); len(got) == 4 || at.Cursor != ""; {
		page, err := recordedTopics(t.Context(), s, &recordedTopicsIn{selection: all, Paging: at})
		if err != nil || len(page.Items) != 1 || len(got) > 9 {
			t.Fatal(page, err)
		}
		got, at.Cursor = append(got, page.Items[0].Topic), page.Next
	}
	if want := []string{"b 40.500", "a/ä 40.499", "b 42.000", "b 43.999", "a/ä", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := listMessages(t.Context(), s, &messagesIn{all, Paging{1, listCursor{ID: "b"}.String()}}); err != errCursor {
		t.Errorf("with the cursor of another list: %v", err)
	}
}
