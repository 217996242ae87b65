package judge

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

// record is the memory of a broker, with a clock that the test sets.
type record struct {
	*recent.Memory
	now time.Time
}

func newRecord() *record {
	r := &record{now: ago(0)}
	r.Memory = recent.New(new(event.Stream), recent.Options{
		Now:     func() int64 { return r.now.UnixNano() },
		Wall:    func(at int64) time.Time { return time.Unix(0, at) },
		Budget:  func() (unlimited budget.Memory) { return unlimited },
		Filters: func() bool { return false },
	})
	return r
}

func (r *record) after(seconds int, e event.Event) {
	r.now = r.now.Add(time.Duration(seconds) * time.Second)
	r.Read(e)
}

func (r *record) findings() []Finding {
	return Findings(Evidence{Endings: r.Endings("")}, r.now, time.Hour, func(string) Holder { return Holder{} })
}

func refusal(clientID, user string) event.Event {
	return event.Event{Kind: event.ConnectRefused, ClientID: clientID, Username: user, Address: "192.0.2.1:1"}
}

func TestManyRefusalsLeaveOtherFindings(t *testing.T) {
	for name, noise := range map[string]func(i int) event.Event{
		"one client":      func(int) event.Event { return refusal("loud", "home") },
		"ten clients":     func(i int) event.Event { return refusal(fmt.Sprint(i%10), "home") },
		"new identifiers": func(i int) event.Event { return refusal(fmt.Sprint(i), "loud") },
	} {
		r := newRecord()
		for i := range 1100 { // the list is full from the start
			r.after(0, refusal("", fmt.Sprint(i)))
		}
		for range 3 {
			r.after(1, refusal("door", "home"))
		}
		for i := range 3000 {
			r.after(0, noise(i))
		}
		if !slices.ContainsFunc(r.findings(), func(f Finding) bool { return f.ClientID == "door" && f.Count == 3 }) {
			t.Errorf("%s: got no finding with the 3 refusals of door", name)
		}
		if n := len(r.Failures("")); n != 1024 {
			t.Errorf("%s: got %d failures, want 1024", name, n)
		}
	}
}

func TestClosedAppIsNotUnstable(t *testing.T) {
	for name, x := range map[string]struct {
		will                     string
		expiry, messages         uint32
		newIDs, returns, sameAge bool
		want                     int
		attention                Attention
	}{
		"an app":                            {},
		"with new identifiers":              {newIDs: true},
		"with a will":                       {will: "gone", want: 1, attention: Unstable},
		"with a session":                    {expiry: 60, want: 1, attention: Unstable},
		"it publishes":                      {messages: 1, want: 1},
		"it restarts itself":                {returns: true, want: 1},
		"its ends are alike":                {sameAge: true, want: 1, attention: Unstable},
		"it publishes with new identifiers": {messages: 1, newIDs: true, want: 1},
	} {
		r := newRecord()
		for _, age := range []int{40, 300, 90, 170} {
			id := "phone"
			pause := 100
			switch {
			case x.newIDs:
				id = fmt.Sprint(age)
			case x.returns:
				pause = 15
			case x.sameAge:
				age = 60
			}
			r.after(pause, event.Event{Kind: event.Admitted, ClientID: id, Topic: x.will})
			r.after(age, event.Event{
				Kind: event.Disconnected, ClientID: id, Failed: true, Cause: &cause.Cause{Kind: cause.Closed},
				Subscribes: true, Expiry: x.expiry, Messages: x.messages,
			})
		}
		got := r.findings()
		if len(got) != x.want {
			t.Errorf("%s: got %+v, want %d findings", name, got, x.want)
		}
		for _, f := range got {
			if attention := f.Attention(f.Last); attention != x.attention {
				t.Errorf("%s: got the attention %q, want %q", name, attention, x.attention)
			}
		}
	}
}

func TestLeftOverDigitIsExplained(t *testing.T) {
	for messages, want := range []bool{false, true} {
		r := newRecord()
		for range 4 {
			r.after(1, event.Event{Kind: event.Admitted, ClientID: "pico"})
			r.after(1, event.Event{
				Kind: event.Disconnected, ClientID: "pico", Failed: true, Cause: &cause.Cause{Kind: cause.ThrownOut},
				Code: packet.MalformedPacket, Text: "PUBLISH: topic: packet ends inside a field", Messages: uint32(messages),
			})
		}
		if got := r.findings()[0].Words(); strings.Contains(got.Usually, "wrong length") != want {
			t.Errorf("after %d messages: got %+v, want a wrong length as the cause: %t", messages, got, want)
		}
	}
}

func TestRefusalHasItsDetailForAdministrators(t *testing.T) {
	r := newRecord()
	e := refusal("door", "door")
	e.Code = packet.NotAuthorized
	e.Detail = "the user is disabled"
	r.after(0, e)
	for _, admin := range []bool{true, false} {
		f := r.findings()[0].ShownTo(admin)
		if got := f.Particulars(); strings.Contains(got, e.Detail) != admin {
			t.Errorf("got %q, want the detail: %t", got, admin)
		}
	}
}

func TestAClosedAppThatPublishesIsNamedAsTheUsualCause(t *testing.T) {
	var breaks []recent.Ending
	for i, age := range []int{40, 300, 90} {
		x := recent.Ending{Transient: true, Subscribes: true, Messages: 1, Began: ago(1000*i + age)}
		x.Awake = time.Duration(age) * time.Second
		x.At = ago(1000 * i)
		x.Cause.Kind = cause.Closed
		breaks = append(breaks, x)
	}
	if got := judgeBreaks(breaks, Holder{}).Words(); !strings.Contains(got.Usually, "closed an app") {
		t.Errorf("got %+v, want a closed app as the usual cause", got)
	}
}
