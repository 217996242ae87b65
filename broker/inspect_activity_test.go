package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

// activitiesOf returns the remembered activities of one kind.
func (r *running) activitiesOf(kind ActivityKind) []Activity {
	return slices.DeleteFunc(r.RecentActivity().Activities, func(a Activity) bool { return a.Kind != kind })
}

// TestActivityOfAClient checks that many connections do not push out a subscription, or another client.
func TestActivityOfAClient(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	r.leaveSession("other")
	long := strings.Repeat("€", 1000)
	r.leaveSession("restless", long)
	for range recent.ActivitiesPerClient {
		r.leaveSession("restless")
	}
	if all := r.RecentActivity().Activities; len(all) != recent.ActivitiesPerClient+2 || all[0].ClientID != "other" {
		t.Errorf("%d activities, the first is %+v", len(all), all[0])
	}
	if subs := r.activitiesOf(ClientSubscribed); len(subs) != 1 || subs[0].Topic != long[:RememberedBytes-1] {
		t.Errorf("got %+v, want one subscription with a truncated filter", subs)
	}
}

// TestActivityOfABusyBroker checks that the work and the memory for messages are bounded, and that the report says from
// when on no topic is missing.
func TestActivityOfABusyBroker(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	second := time.Unix(0, r.now()).Truncate(time.Second)
	w := r.newWorker()
	turn := r.net.Borrow()
	defer r.net.Return(turn)
	nextSecond := func() {
		second = second.Add(time.Second)
		r.testNow.Store(second.UnixNano())
		w.begin(turn)
	}
	note := func(name string) {
		p := pub(packet.Message{Topic: name}, 0)
		if to := w.find(p.Topic()); w.wantsChecked(to) {
			w.emit(w.checkedEvent(nil, p, to))
		}
	}
	complete := func() bool { x := r.RecentActivity(); return x.TopicsSince.Equal(x.ClientsSince) }

	nextSecond()
	for range 10 * maxChecked {
		note("busy")
	}
	note("rare")
	if n := len(r.activitiesOf(MessagePublished)); n != RememberedMessages+1 || w.checkedEvents != sampleCheckedFrom+1 || !complete() {
		t.Errorf("a busy topic: %d messages are remembered after %d notes; complete: %t", n, w.checkedEvents, complete())
	}
	for i := range 3 * recent.MaxActive {
		if i%(2*maxChecked) == 0 {
			nextSecond()
		}
		note(fmt.Sprint(i))
		if w.checkedEvents > maxChecked {
			t.Fatalf("%d notes in a second", w.checkedEvents)
		}
	}
	if n := len(r.activitiesOf(MessagePublished)); n != recent.MaxActive || complete() {
		t.Errorf("many topics: %d messages are remembered; complete: %t", n, complete())
	}
}

// TestActivityInLittleMemory checks that a broker with 64 MiB remembers an eighth of the clients.
func TestActivityInLittleMemory(t *testing.T) {
	t.Parallel()
	b, err := New(Options{MaxMemory: 64 << 20, NoListeners: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for i := range recent.MaxActive {
		b.emit(event.Event{Kind: event.Admitted, ClientID: fmt.Sprint(i)})
	}
	r := b.RecentActivity()
	if n := len(r.Activities); n != recent.MaxActive/8 || !r.ClientsSince.After(r.TopicsSince) {
		t.Errorf("%d clients are remembered, since %v", n, r.ClientsSince)
	}
}
