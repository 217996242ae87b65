package journal

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/packet"
)

// fleet knows the users whose names begin with "sensor". Their client IDs are their names, with any suffix after a dot.
type fleet struct{ removed string }

func (*fleet) Client(id string) (string, bool) {
	if user, _, _ := strings.Cut(id, "."); strings.HasPrefix(user, "sensor") {
		return user, true
	}
	return "", false
}

func (*fleet) User(name string) (uint64, bool) { return 0, strings.HasPrefix(name, "sensor") }

func (f *fleet) IsRemoved(user string, _ uint64, _ string, _ time.Time) bool {
	return user != "" && user == f.removed
}

// open returns a journal without its goroutine, so that a test decides when it saves.
func open(t testing.TB, dir string, memory int) *Journal {
	j := newJournal(Options{Directory: new(fleet), Dir: dir, Memory: memory, Log: slog.New(slog.DiscardHandler)})
	if err := j.file.Load(j.read); err != nil {
		t.Fatal(err)
	}
	return j
}

func denial(client, topic string) event.Event {
	return event.Event{Kind: event.Refused, Why: event.DropDenied, ClientID: client, Topic: topic}
}

func badLogin(client, user string) event.Event {
	return event.Event{
		Kind: event.ConnectRefused, ClientID: client, Username: user, Address: "192.0.2.1:5", Code: packet.BadUserNameOrPassword,
		Cause: &cause.Cause{Kind: cause.BadLogin},
	}
}

func wantEntries(t *testing.T, j *Journal, name string, want ...string) {
	t.Helper()
	var got []string
	for _, e := range j.Find(Query{Users: []string{name}, Clients: []string{name}, Limit: 100}) {
		got = append(got, e.Summary())
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func saved(t *testing.T, dir string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, fileName))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestEntriesOutlastARestart(t *testing.T) {
	o := Options{Directory: new(fleet), Dir: t.TempDir(), Memory: 1 << 20, Log: slog.New(slog.DiscardHandler)}
	for range 2 {
		j, stop := Start(o)
		j.Note(denial("sensor", "a"))
		j.Note(badLogin("other", "sensor"))
		j.Note(event.Event{Kind: event.Lost, Why: event.DropQueueFull, ClientID: "sensor"})
		j.Note(event.Event{Kind: event.FilterRefused, Code: packet.NotAuthorized, ClientID: "sensor", Username: "sensor", Topic: "#"})
		stop()
	}
	wantEntries(t, open(t, o.Dir, o.Memory), "sensor", "2 connections refused: wrong user name or password",
		"2 messages for the client dropped: queue full", `2 messages to "a" denied by the ACL`, `2 subscriptions to "#" denied by the ACL`)
}

func TestUnknownUserNamesAreNotStored(t *testing.T) {
	const secret = "hunter2"
	dir := t.TempDir()
	j := open(t, dir, 1<<20)
	quoting := badLogin("lamp", secret)
	quoting.Cause = nil
	quoting.Text = "no user " + secret
	for _, e := range []event.Event{badLogin("sensor", secret), badLogin("plug", secret), badLogin("id-"+secret, secret), quoting} {
		j.Note(e)
	}
	j.update(time.Now(), true)
	if text := saved(t, dir); bytes.Contains(text, []byte(secret)) {
		t.Errorf("the file has the secret: %s", text)
	}
	for _, name := range []string{"sensor", "plug"} {
		wantEntries(t, open(t, dir, 1<<20), name, "1 connection refused: wrong user name or password")
	}
}

func TestAFloodDisplacesOnlyItself(t *testing.T) {
	const memory, devices = 256 << 10, 200
	for name, flood := range map[string]func(string) event.Event{
		"topics":            func(n string) event.Event { return denial("sensorX", n) },
		"client IDs":        func(n string) event.Event { return denial("sensorX."+n, "a") },
		"user names":        func(n string) event.Event { return badLogin("id"+n, "user"+n) },
		"a device's ID":     func(n string) event.Event { return badLogin("sensor0", "user"+n) },
		"a device's logins": func(n string) event.Event { return badLogin("id"+n, "sensor0") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			j := open(t, dir, memory)
			now := time.Now()
			for i := range devices {
				j.Note(denial(fmt.Sprint("sensor", i), "a"))
			}
			j.update(now, false)
			before := len(saved(t, dir))
			for i := range 5000 {
				j.Note(flood(fmt.Sprint(i)))
				if i%100 == 0 {
					j.update(now.Add(savePause-time.Second), false)
				}
			}
			if after := len(saved(t, dir)); after != before {
				t.Errorf("the file has grown from %d to %d bytes during the pause", before, after)
			}
			j.update(now.Add(savePause), false)
			if size := j.known.size + j.strangers.size; size > memory+memory/64 {
				t.Errorf("the entries take %d bytes, want at most about %d", size, memory)
			}
			for _, j := range []*Journal{j, open(t, dir, memory)} {
				for i := range devices {
					if got := j.Find(Query{Users: []string{fmt.Sprint("sensor", i)}, Actions: []Action{Publish}, Limit: 9}); len(got) != 1 {
						t.Fatalf("sensor%d has %v, want its denial", i, got)
					}
				}
			}
		})
	}
}

func TestALargeFleetIsSavedInSmallWrites(t *testing.T) {
	const memory, devices = 16 << 20, 2000
	dir := t.TempDir()
	j := open(t, dir, memory)
	now := time.Now()
	size := 0
	for minute := range 5 {
		for i := range devices {
			j.Note(denial(fmt.Sprint("sensor", i), "a"))
		}
		j.update(now.Add(time.Duration(minute)*savePause), false)
		if grown := len(saved(t, dir)) - size; grown > saveBytes+1000 {
			t.Errorf("minute %d: %d bytes were written, want about %d", minute, grown, saveBytes)
		}
		size = len(saved(t, dir))
	}
	if got := len(open(t, dir, memory).known.all); got != devices {
		t.Errorf("after a crash, %d devices have entries, want %d", got, devices)
	}
}

func TestOldEntriesAreMergedAndKeepTheirCounts(t *testing.T) {
	const hours = 200
	j := open(t, "", 1<<20)
	start := time.Now().Add(-hours * time.Hour)
	for i := range hours {
		j.inbox.note(new(denial("sensor", "a")), start.Add(time.Duration(i)*time.Hour))
		j.update(start, false)
	}
	q := Query{Users: []string{"sensor"}, Limit: hours}
	all := j.Find(q)
	sum := 0
	for _, e := range all {
		sum += e.Count
	}
	if len(all) != maxEntries || sum != hours || all[0].Count != 1 || !all[len(all)-1].First.Equal(start) {
		t.Errorf("got %v, want %d failures since %v in %d entries, with the last failure alone", all, hours, start, maxEntries)
	}
	q.From = start.Add(time.Hour)
	q.To = q.From
	if got := j.Find(q); len(got) != 1 {
		t.Errorf("got %v for the second hour, want one entry", got)
	}
}

func TestRemovedDevicesLeaveTheFile(t *testing.T) {
	dir := t.TempDir()
	j := open(t, dir, 1<<20)
	j.Note(denial("sensor1", "a"))
	j.Note(denial("sensor2", "a"))
	j.update(time.Now(), false)
	j.o.Directory = &fleet{removed: "sensor1"}
	wantEntries(t, j, "sensor1")
	j.Prune()
	j.update(time.Now().Add(savePause), false)
	if text := saved(t, dir); bytes.Contains(text, []byte("sensor1")) || !bytes.Contains(text, []byte("sensor2")) {
		t.Errorf("got %s, want only sensor2", text)
	}
}

func TestALoadRemovesTheCopyThatACrashHasLeft(t *testing.T) {
	dir := t.TempDir()
	left := filepath.Join(dir, "."+fileName+".123")
	if err := os.WriteFile(left, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	open(t, dir, 1<<20)
	if _, err := os.Stat(left); err == nil {
		t.Error("the copy is still there")
	}
}

func TestAFailedWriteIsRepeated(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	j := open(t, dir, 1<<20)
	j.Note(denial("sensor", "a"))
	j.update(time.Now(), false)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	j.update(time.Now().Add(savePause), false)
	wantEntries(t, open(t, dir, 1<<20), "sensor", `1 message to "a" denied by the ACL`)
}

func TestARepeatedDropDoesNotAllocate(t *testing.T) {
	j := open(t, "", 1<<20)
	e := denial("sensor", "a")
	if n := testing.AllocsPerRun(100, func() { j.Note(e) }); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}

func BenchmarkNote(b *testing.B) {
	j := open(b, "", 1<<20)
	e := denial("sensor", "a")
	for b.Loop() {
		j.Note(e)
	}
}

// FuzzRead checks that a damaged part of the file does not affect a later line.
func FuzzRead(f *testing.F) {
	good := fmt.Sprintf(`{"user":"sensor","client":"sensor","entries":[{"action":"publish","denied":true,"count":1,"last":%q}]}`,
		time.Now().Format(time.RFC3339))
	for _, seed := range []string{"", good[:50], `{"entries":[]}`, `{"stranger":true,"entries":[{}]}`, "null"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, before string) {
		j := open(t, "", 16<<20)
		_ = j.read(strings.NewReader(before[:min(len(before), maxLine)] + "\n" + good))
		if r := j.known.all[owner{User: "sensor", Client: "sensor"}]; r == nil || r.Entries[0].Count != 1 {
			t.Errorf("got %v, want the last line", r)
		}
	})
}
