package disk

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// TestCopiesSurviveACrash queues a message several times for one session, and once with the several identifiers that
// older releases stored.
func TestCopiesSurviveACrash(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	defer shut(e)
	a := claim(t, e, store.ClaimRequest{ClientID: "a", Expiry: 100}).s
	b := claim(t, e, store.ClaimRequest{ClientID: "b", Expiry: 100}).s
	to := []store.Target{
		{To: a, QoS: 1, SubID: 1}, {To: a, QoS: 1, SubID: 2}, {To: a, QoS: 1, SubID: 3},
		{To: b, QoS: 1, SubIDs: &[]uint32{4, 5}}, {To: b, QoS: 1, SubID: 6},
	}
	stored := make(waitableCompleter, 1)
	if done, err := e.Publish(message(t, "t", "x", 1, false), to, store.Inbound{}, stored, 0); done {
		t.Fatalf("the call completed before the commit: %v", err)
	}
	if err := <-stored; err != nil {
		t.Fatal(err)
	}

	again := open(t, Options{Dir: "data", FS: fs.CrashClone(vfs.CrashCloneCfg{})}, storetest.Limits{})
	defer shut(again)
	if err := again.Recover(func(*store.StoredSession) bool { return true }); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string][]string{"a": {"1", "2", "3"}, "b": {"[4 5]", "6"}} {
		buf := make([]store.Delivery, 4)
		n, _ := next(claim(t, again, store.ClaimRequest{ClientID: id, Expiry: 100}).s, buf, 0)
		var got []string
		for _, d := range buf[:n] {
			if d.SubIDs != nil {
				got = append(got, fmt.Sprint(*d.SubIDs))
			} else {
				got = append(got, fmt.Sprint(d.SubID))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s got the identifiers %q, want %q", id, got, want)
		}
	}
}
