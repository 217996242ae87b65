package devices

import (
	"fmt"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
)

func TestAFullInboxCountsWhatItRefuses(t *testing.T) {
	d := newDeclarations(nil, nil)
	for range 6 {
		d.offer(current.Message{Payload: make([]byte, inboxLimit/4-maxText)})
	}
	if len(d.inbox) != 4 || d.ignored.Load() != 2 {
		t.Errorf("%d declarations wait, and %d were counted", len(d.inbox), d.ignored.Load())
	}
}

func TestLoginsKeepTheLatestConnections(t *testing.T) {
	var l logins
	hear := func(client int, state string) {
		var r recorder.Record
		r.Topic = store.PresenceTopic(fmt.Sprint(client))
		r.Payload = fmt.Appendf(nil, `{"state":%q,"user":"hub"}`, state)
		l.hear(&r)
	}
	for client := range 2*maxLogins + 1 {
		hear(client, "online")
	}
	hear(maxLogins+1, "offline")
	for client, want := range map[int]string{0: "", maxLogins: "hub", maxLogins + 1: "", 2 * maxLogins: "hub"} {
		if got, _ := l.userOf(fmt.Sprint(client)); got != want {
			t.Errorf("client %d: got %q, want %q", client, got, want)
		}
	}
}
