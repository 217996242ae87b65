package diagnose

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/observe/journal"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

func TestOtherSuccessIsNoRetry(t *testing.T) {
	now := time.Now()
	failed := now.Add(-time.Hour)
	for action, want := range map[journal.Action]string{
		journal.Publish:   `; a later message to "right" was accepted`,
		journal.Subscribe: "; the client now has 1 subscription",
		journal.Connect:   "; the client was connected after that",
	} {
		e := journal.Entry{Action: action, Client: "a", Topic: "wrong", Denied: action != journal.Connect, First: failed, Last: failed}
		x := inquiry{Question: Question{Client: "a"}, now: now, Facts: &Facts{
			Journal: []journal.Found{{Entry: e}},
			Past: Past{
				Stays:    map[string][]Stay{"a": {{Began: failed.Add(-time.Hour), Ended: now}}},
				Messages: []broker.Activity{{ClientID: "a", Topic: "right", At: now}},
			},
		}}
		x.ClientsSince = now
		x.session.Subscriptions = 1
		x.forgottenFailures()
		if r := x.Reasons[0]; !strings.HasSuffix(r.Text, want) || strings.Contains(r.Hint, "user explain") != e.Denied {
			t.Errorf("%s: got %q with the hint %q, want %q, and a hint for a denial", action, r.Text, r.Hint, want)
		}
	}
}

func TestFailuresOfAClientThatSharesTheUserAreLeftOut(t *testing.T) {
	for isClient, want := range map[bool]int{true: 1, false: 2} {
		x := inquiry{Question: Question{Client: "porch"}, hasSession: isClient, Facts: &Facts{Journal: []journal.Found{
			{Entry: journal.Entry{Action: journal.Receive, Client: "porch", Topic: "a"}, User: "porch"},
			{Entry: journal.Entry{Action: journal.Publish, Client: "shed", Topic: "b"}, User: "porch"},
		}}}
		x.subscriber = pastOf("porch", x.Facts)
		x.dropNamesakes()
		if len(x.Journal) != want || x.Journal[0].Client != "porch" {
			t.Errorf("porch is a client: %t: got %+v, want the first %d entries", isClient, x.Journal, want)
		}
	}
}

func TestBeingOfflineAtATimeIsNoLoss(t *testing.T) {
	at := time.Now()
	left := at.Add(-2 * time.Minute)
	for name, c := range map[string]struct {
		topic     string
		published time.Time
		want      string
	}{
		"its own message":         {"", at, "unknown"},
		"a message while online":  {"t", left.Add(-time.Minute), "unknown"},
		"a message while offline": {"t", at, "some"},
	} {
		x := inquiry{Question: Question{Client: "a", Topic: c.topic, At: at}, Facts: &Facts{Past: Past{
			Stays:    map[string][]Stay{"a": {{Began: left.Add(-time.Hour), Ended: left}}},
			Messages: []broker.Activity{{Topic: "t", At: c.published}},
		}}}
		x.explainMoment()
		if x.Gets != c.want {
			t.Errorf("%s: got %s, want %s", name, x.Gets, c.want)
		}
	}
}

func TestEarlierDenialOfAnotherTopic(t *testing.T) {
	b, err := broker.New(broker.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	now := time.Now()
	e := journal.Entry{Action: journal.Publish, Client: "sensor", Topic: "wrong", Denied: true, Last: now.Add(-time.Hour)}
	q := Question{Client: "backend", Topic: "right", Publisher: "sensor"}
	d := Explain(b, q, &Facts{Journal: []journal.Found{{Entry: e}}}, now)
	for _, r := range d.Reasons {
		if strings.Contains(r.Text, `"wrong"`) {
			return
		}
	}
	t.Errorf("got %+v, want the denied topic", d.Reasons)
}

func TestDropAtATimeNamesTheQuota(t *testing.T) {
	n, _ := inprocess.Piped(t, broker.Options{Quotas: []broker.Quota{{MaxQueuedMessages: 3}}})
	near, err := n.Pipes.Dial(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	const connect = "\x10\x0d\x00\x04MQTT\x04\x00\x00\x00\x00\x01a"
	_, _ = io.WriteString(near, connect) // the read reports a failure
	if _, err := io.ReadFull(near, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	e := journal.Entry{Action: journal.Receive, Client: "a", Reason: broker.DropQueueFull.String(), First: now, Last: now}
	d := Explain(n.Broker, Question{Client: "a", At: now}, &Facts{Journal: []journal.Found{{Entry: e}}}, now)
	if hint := d.Reasons[0].Hint; !strings.Contains(hint, "max_queued_messages is 3") {
		t.Errorf("got the hint %q, want the quota", hint)
	}
}
