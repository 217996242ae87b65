package diagnose

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestARefusalHasNoReasonCode(t *testing.T) {
	for want, f := range map[string]judge.Finding{
		`last will topic not allowed: "a/b"; no ACL rule allowed it`: {
			Cause: cause.Cause{Kind: cause.WillDenied, Topic: "a/b", Rule: "no rule"},
		},
		"wrong user name or password (unknown user)": {
			Cause: cause.Cause{Kind: cause.BadLogin, Text: cause.WrongLogin}, Detail: "unknown user",
		},
		"not authenticated in time": {Cause: cause.Cause{Code: packet.ServerUnavailable, Text: "not authenticated in time"}},
	} {
		f.Address = "192.0.2.1:5"
		f.Trouble = judge.IsRefused
		got := describeRefusal(&f, "it")
		if want = "it cannot connect from 192.0.2.1: " + want; got.Text != want {
			t.Errorf("got %q, want %q", got.Text, want)
		}
	}
}

func TestTheQueueOfAnAbsentClientIncludesWhatItWasSent(t *testing.T) {
	x := &inquiry{Facts: new(Facts), subscriber: &clientPast{}}
	x.QueuesQoS0 = true
	x.session.Queued = 1
	x.session.Inflight = 6
	x.absent()
	if got := x.Reasons[0].Text; !strings.Contains(got, "has 7 messages") || !strings.Contains(got, "deliver 6") {
		t.Errorf("got %q, want a text about 7 queued messages, 6 of them in flight", got)
	}
}
