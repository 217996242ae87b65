package visits

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/inprocess"
)

const day = 24 * time.Hour

// tableOf returns a table with users of the role meter.
func tableOf(t testing.TB, names ...string) *identity.Table {
	table := identity.NewTable()
	var records []store.Record
	for _, name := range names {
		u := identity.User{Name: name, Profile: &identity.Profile{Roles: []string{"meter"}}}
		records = append(records, store.Record{Key: identity.UserKey(name), Value: u.Value(), Version: 1})
	}
	if _, err := table.Apply(records); err != nil {
		t.Fatal(err)
	}
	return table
}

// connect notes a connection that began some time ago. It has ended unless it lasted 0.
func (s *Table) connect(client, user string, ago, lasted time.Duration) {
	v := snapshot.Visit{ClientID: client, User: user, Began: time.Now().Add(-ago)}
	s.Note(v)
	if lasted == 0 {
		s.noteLasting(v)
	} else {
		v.Ended = v.Began.Add(lasted)
		v.Reason = "disconnected"
		s.Note(v)
	}
}

func (s *Table) expect(t *testing.T, want string) {
	t.Helper()
	got := strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(s.Copy())), " "), "\x00", "user:")
	if got != want {
		t.Errorf("the visits are %q, want %q", got, want)
	}
}

func TestWhichClientsAreRemembered(t *testing.T) {
	s := NewTable(tableOf(t, "sleeper", "heater", "plug"), 100)
	s.connect("steady", "", time.Hour, time.Minute)
	s.connect("steady", "", time.Minute, time.Second)
	s.connect("script", "", time.Hour, 59*time.Second)
	s.connect("auto-ABC", "", time.Hour, time.Hour)
	s.connect(strings.Repeat("x", 300), "", time.Hour, time.Hour)
	s.connect(probeid.New("abcdefghijkl", 0), "", time.Hour, time.Hour)
	s.connect("gone", "", 31*day, time.Hour)
	s.connect("of-heater", "heater", 400*day, time.Hour)
	s.connect("plug", "plug", day, time.Second)
	s.connect("plug", "plug", time.Hour, 0)
	for i := range 50 {
		s.connect(fmt.Sprint("random", i), "sleeper", time.Hour, time.Second)
	}
	s.takeUnsaved(time.Now())
	s.expect(t, "user:heater user:sleeper steady")
}

func TestTheOldestOfTooManyAreForgotten(t *testing.T) {
	s := NewTable(nil, 4)
	for i := range 100 {
		s.connect(fmt.Sprint(i), "", day-time.Duration(i)*time.Minute, time.Hour)
		if len(s.all) > 6 {
			t.Fatalf("it has %d visits", len(s.all))
		}
	}
	s.takeUnsaved(time.Now())
	s.expect(t, "96 97 98 99")
}

func newFile(t *testing.T) *visitFile {
	return newVisitFile(t.TempDir(), slog.New(slog.DiscardHandler))
}

func (f *visitFile) restart(at time.Time) *Table {
	s := NewTable(nil, 10_000)
	f.load(s, at)
	return s
}

func TestVisitsSurviveACrash(t *testing.T) {
	f := newFile(t)
	s := NewTable(nil, 100)
	now := time.Now()
	s.connect("left", "", time.Hour, 10*time.Minute)
	s.connect("connected", "", time.Hour, 0)
	f.save(s, now)
	text, _ := os.ReadFile(f.Name)
	if err := os.WriteFile(f.Name, append(text, `{"c":"cut of`...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, start := range []time.Time{now, now.Add(time.Hour)} {
		s = f.restart(start)
		s.expect(t, "connected left")
		if v := s.all["connected"]; v.Cause != store.BrokerFailed || v.Ended != now.UnixMilli() || !v.Steady {
			t.Errorf("the connection that the crash has ended is %+v", v)
		}
		f.save(s, start)
	}
}

func TestALoadRemovesTheCopyThatACrashHasLeft(t *testing.T) {
	f := newFile(t)
	left := filepath.Join(filepath.Dir(f.Name), "."+fileName+".123")
	if err := os.WriteFile(left, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f.restart(time.Now())
	if _, err := os.Stat(left); err == nil {
		t.Error("the copy is still there")
	}
}

func TestTheFileIsSparing(t *testing.T) {
	f := newFile(t)
	s := NewTable(nil, 10_000)
	size := func() int {
		f.save(s, time.Now())
		text, _ := os.ReadFile(f.Name)
		return len(text)
	}
	flap := func() {
		for i := range 600 {
			s.connect(fmt.Sprint(i%300), "", time.Hour, time.Hour)
		}
	}
	flap()
	once := size()
	if f.lines != 300 || size() != once {
		t.Errorf("the file has %d lines for 300 clients, or grows without a change", f.lines)
	}
	for range 10 {
		flap()
		if size() > 7*once {
			t.Fatalf("the file has %d lines", f.lines)
		}
	}
	if n := len(f.restart(time.Now()).all); n != 300 {
		t.Errorf("%d visits are left", n)
	}
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	f := newFile(t)
	s := NewTable(nil, 100)
	name := f.Name
	f.Name = filepath.Join(name, "no folder")
	s.connect("first", "", time.Hour, time.Hour)
	f.save(s, time.Now())
	f.Name = name
	s.connect("second", "", time.Hour, time.Hour)
	f.save(s, time.Now())
	f.restart(time.Now()).expect(t, "first second")
}

func TestAnOpenConnectionIsSavedOnceAndTakesNoMemory(t *testing.T) {
	inprocess.Bubble(t, func(t *testing.T) {
		n, _ := inprocess.Piped(t, broker.Options{SysInterval: -1})
		s := NewTable(nil, 1000)
		privileged.Of(n.Broker).WatchVisits(s.Note)
		c, err := n.Pipes.Dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() { _, _ = io.Copy(io.Discard, c) }()
		hello := &packet.Connect{Version: packet.V311, ClientID: "lamp", CleanStart: true}
		if _, err := c.Write(hello.Append(nil, packet.V311)); err != nil {
			t.Fatal(err)
		}
		const period = 45 * time.Second
		for round, want := range []int{0, 1, 0} {
			time.Sleep(period)
			if kept := s.Copy(); len(kept) != 0 {
				t.Errorf("round %d: got %v in memory, want nothing", round, kept)
			}
			s.findLasting(n.Broker, period)
			if saved := s.takeUnsaved(time.Now()); len(saved) != want {
				t.Errorf("round %d: got %d visits to save, want %d", round, len(saved), want)
			}
		}
	})
}

func TestTheRemovalOfAUserLeavesNoClient(t *testing.T) {
	users := tableOf(t, "plug")
	s := NewTable(users, 10)
	v := snapshot.Visit{ClientID: "tasmota", User: "plug", Began: time.Now().Add(-time.Hour)}
	s.Note(v)
	_, err := users.Apply([]store.Record{
		{Key: identity.RemovalKey("plug"), Value: new(identity.Removal).Value(), Version: 2}, {Key: identity.UserKey("plug"), Version: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	v.Ended = time.Now()
	v.Reason = cause.ReasonClosedBy + cause.Revoked
	s.Note(v)
	if kept := s.worthKeeping(s.Copy(), time.Now()); len(kept) > 0 {
		t.Errorf("got the visits %v, want none", kept)
	}
}
