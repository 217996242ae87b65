package disk

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// waitableCompleter is a Completer that can be waited for.
type waitableCompleter chan error

func (w waitableCompleter) Done(_ uint64, err error) { w <- err }

// TestLeave checks that the result of a completed Detach or End survives a crash: the expiry, and that the will or the
// session is removed.
func TestLeave(t *testing.T) {
	fs := vfs.NewCrashableMem()
	e := open(t, Options{Dir: "data", FS: fs}, storetest.Limits{})
	will := &store.Will{Msg: message(t, "will", "x", 1, false), Delay: 5}
	stored := func() map[string]*store.StoredSession {
		again := open(t, Options{Dir: "data", FS: fs.CrashClone(vfs.CrashCloneCfg{})}, storetest.Limits{})
		defer shut(again)
		all := map[string]*store.StoredSession{}
		if err := again.Recover(func(s *store.StoredSession) bool { all[s.ClientID] = new(*s); return true }); err != nil {
			t.Fatal(err)
		}
		return all
	}
	for i := range max(4, need.Sample(20)) { // in different positions of a group
		id := fmt.Sprint("detach", i)
		c := claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 100, Will: will})
		w := make(waitableCompleter, 1)
		if !c.s.Detach(7, i%2 == 0, w, 0) {
			if err := <-w; err != nil {
				t.Fatal(err)
			}
		}
		if s := stored()[id]; s == nil || s.Expiry != 7 || s.WillArmed != (i%2 == 0) || (s.Will != nil) != (i%2 == 0) {
			t.Errorf("%d: after the crash %+v", i, s)
		}
		id = fmt.Sprint("end", i)
		c = claim(t, e, store.ClaimRequest{ClientID: id, Expiry: 100})
		if stored()[id] == nil {
			t.Errorf("%d: a claimed session is not there", i)
		}
		if _, done := c.s.End(w, 0); !done {
			if err := <-w; err != nil {
				t.Fatal(err)
			}
		}
		if stored()[id] != nil {
			t.Errorf("%d: an ended session is there after the crash", i)
		}
	}
	shut(e)
}
