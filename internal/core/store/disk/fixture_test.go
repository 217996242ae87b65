package disk

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// dumped returns the contents of a store as JSON lines.
func dumped(t testing.TB, dir string) []byte {
	t.Helper()
	v, err := OpenView(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := json.NewEncoder(&out)
	w.SetEscapeHTML(false)
	err = v.Dump(context.Background(), Parts{Sessions: true, Queues: true, Retained: true, Catalog: true}, w.Encode)
	if err := errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// within reports whether now contains everything that old does.
func within(old, now any) bool {
	o, ok := old.(map[string]any)
	n, also := now.(map[string]any)
	if !ok || !also {
		return reflect.DeepEqual(old, now)
	}
	for k, x := range o {
		if !within(x, n[k]) {
			return false
		}
	}
	return true
}

// TestOldStore reads a data directory of an earlier release.
func TestOldStore(t *testing.T) {
	dir := storetest.OldStore(t)
	sum := expectNoFaults(t, dir, nil)
	if sum.Sessions != 4 || sum.Subscriptions != 6 || sum.Messages != 12 || sum.Queued != 25 || sum.Inbound != 1 ||
		sum.Outbound != 2 || sum.Retained != 3 {
		t.Errorf("got %+v, want 4 sessions, 6 subscriptions, 12 messages, 25 queued, 1 inbound, 2 outbound and 3 retained", sum)
	}
	old := bytes.Split(bytes.TrimSpace([]byte(storetest.OldDump())), []byte("\n"))
	now := bytes.Split(bytes.TrimSpace(dumped(t, dir)), []byte("\n"))
	if len(old) != len(now) {
		t.Fatalf("%d lines, want %d", len(now), len(old))
	}
	for i := range old {
		var a, b any
		if err := errors.Join(json.Unmarshal(old[i], &a), json.Unmarshal(now[i], &b)); err != nil {
			t.Fatal(err)
		}
		if !within(a, b) {
			t.Errorf("line %d:\n%s\nwant:\n%s", i+1, now[i], old[i])
		}
	}
	e, err := Open(Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	defer shut(e)
	users := map[string]string{}
	if err := e.Recover(func(s *store.StoredSession) bool { users[s.ClientID] = s.User; return true }); err != nil {
		t.Fatal(err)
	}
	if want := map[string]string{"kitchen": "alice", "garden": "bob", "old": "bob", "online": "alice"}; !reflect.DeepEqual(users, want) {
		t.Errorf("the sessions are %v, want %v", users, want)
	}
	if s := e.Stats(); s.Queued != 23 || s.Retained != 3 { // two more are in flight
		t.Errorf("got %+v, want 23 queued and 3 retained messages", s)
	}
}
