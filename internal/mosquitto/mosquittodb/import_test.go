package mosquittodb

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
)

const never = 0xFFFFFFFF

// importAndList imports a file into a directory, and lists the contents of the store.
func importAndList(t *testing.T, name, dir string, o Options) (Report, string) {
	t.Helper()
	r, err := Import(t.Context(), name, dir, o)
	if err != nil {
		t.Fatal(err)
	}
	sum, err := disk.Check(t.Context(), dir, nil, func(f disk.Fault) { t.Errorf("got fault %+v, want an intact store", f) })
	if err != nil || sum.Faults > 0 {
		t.Errorf("%+v, %v", sum, err)
	}
	return r, listed(t, dir)
}

func listed(t *testing.T, dir string) string {
	t.Helper()
	v, err := disk.OpenView(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	err = v.Dump(t.Context(), disk.Parts{Sessions: true, Queues: true, Retained: true}, func(line any) error {
		switch l := line.(type) {
		case *disk.SessionLine:
			fmt.Fprintf(&b, "session %s of %q, %d", l.ClientID, l.User, l.Expiry)
			if l.Detached != "" && l.Expiry != never {
				fmt.Fprintf(&b, " after %s", l.Detached)
			}
			for _, s := range l.Subscriptions {
				fmt.Fprintf(&b, "; %s %d %d %t %t", s.Filter, s.ID, s.QoS, s.NoLocal, s.RetainAsPublished)
			}
			for _, o := range l.Outbound {
				fmt.Fprintf(&b, "; sent %d %t", o.ID, o.Recorded)
			}
			fmt.Fprintf(&b, "; held %v\n", l.Inbound)
		case *disk.QueuedLine:
			fmt.Fprintf(&b, "for %s: %s QoS %d retain %t subscriptions %v\n",
				l.ClientID, text(&l.MessageLine), l.DeliveryQoS, l.DeliveryRetain, l.SubscriptionIDs)
		case *disk.RetainedLine:
			fmt.Fprintf(&b, "retained %s\n", text(&l.MessageLine))
		}
		return nil
	})
	if err := errors.Join(err, v.Close()); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func text(m *disk.MessageLine) string {
	payload := base64.StdEncoding.EncodeToString(m.PayloadBase64)
	if m.Payload != nil {
		payload = *m.Payload
	}
	s := fmt.Sprintf("%s=%s", m.Topic, payload)
	if m.Expires != "" {
		s += " expires " + m.Expires
	}
	if m.UserProperties != nil {
		s += fmt.Sprint(" ", m.UserProperties)
	}
	return s
}

func same(t *testing.T, got, want string) {
	t.Helper()
	if want = strings.TrimLeft(want, "\n"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// full has one record of each kind. later is a time in the future.
func full(f *builder, later int64) *builder {
	f.message(1, 0, "state/lamp", "on", [2]byte{0, 1}, "")
	f.message(5, later, "a/1", "first", [2]byte{2, 1}, "\x0d\x26\x00\x04unit\x00\x04grad")
	f.message(6, 0, "a/2", "\xff\x00", [2]byte{1, 0}, "")
	f.message(7, 0, "a/3", "third", [2]byte{2, 0}, "")
	f.message(8, 1e9, "a/4", "too late", [2]byte{1, 1}, "")
	f.message(9, 0, "a/5", "not released", [2]byte{2, 1}, "")
	f.client("four", "ada", 0, never)
	f.delivery("four", 5, 1, 2, waitPubcomp, 0, 1, "")
	f.delivery("four", 7, 2, 2, waitPubrec, 0, 1, "") // it has overtaken the next
	f.delivery("four", 6, 3, 1, maxState, 0, 1, "")
	f.delivery("four", 8, 4, 1, maxState, 0, 1, "")
	f.client("five", "bob", later, 3600)
	f.delivery("five", 1, 1, 1, maxState, 1, 1, "\x02\x0b\x07") // retained, and older than its place
	f.delivery("five", 5, 2, 1, maxState, 1, 1, "\x02\x0b\x07")
	f.delivery("five", 6, 3, 0, maxState, 0, 1, "")
	f.delivery("five", 5, 4, 1, maxState, 0, 1, "") // through another subscription
	f.delivery("five", 9, 77, 2, waitPubrel, 0, 0, "")
	f.client("gone", "bob", 1e9, 60)
	f.delivery("gone", 6, 1, 1, maxState, 0, 1, "")
	f.client("short", "bob", 0, 0)
	f.sub("four", "a/#", 0, 2, 0)
	f.sub("five", "a/+", 7, 1, 1<<3)
	f.sub("five", "$share/g/a/b", 0, 1, 0)
	f.sub("five", "a/5", 0, 1, 1<<2)
	return f.retained(1).retained(5).retained(8)
}

// TestImportEverything imports a file from each kind of machine.
func TestImportEverything(t *testing.T) {
	later := time.Now().Add(time.Hour).Unix()
	for name, f := range map[string]*builder{
		"little": build(6), "32 bits": {native: binary.LittleEndian, packed: true}, "big": {native: binary.BigEndian},
	} {
		t.Run(name, func(t *testing.T) {
			f.version, f.b = 6, build(6).b
			r, got := importAndList(t, full(f, later).save(t), filepath.Join(t.TempDir(), "new"), Options{})
			if name == "big" { // its identifiers have another order here
				lines := strings.Split(got, "\n")
				slices.Sort(lines)
				if len(lines) != 14 {
					t.Errorf("got %d lines, want 14:\n%s", len(lines), got)
				}
			} else {
				until := when(later)
				since := when(later - 3600)
				same(t, got, fmt.Sprintf(`
session four of "ada", 4294967295; a/# 0 2 false false; sent 1 true; sent 2 false; held []
session five of "bob", 3600 after %s; $share/g/a/b 0 1 false false; a/+ 7 1 false true; a/5 0 1 true false; held [77]
for five: state/lamp=on QoS 1 retain true subscriptions [7]
for four: a/1=first expires %s [[unit grad]] QoS 2 retain false subscriptions []
for five: a/1=first expires %s [[unit grad]] QoS 1 retain true subscriptions [7]
for five: a/1=first expires %s [[unit grad]] QoS 1 retain false subscriptions []
for four: a/3=third QoS 2 retain false subscriptions []
for four: a/2=/wA= QoS 1 retain false subscriptions []
for four: a/5=not released QoS 2 retain false subscriptions []
for five: a/5=not released QoS 1 retain true subscriptions [7]
retained a/1=first expires %s [[unit grad]]
retained a/5=not released
retained state/lamp=on
`, since, until, until, until, until))
			}
			want := Report{Retained: 3, Sessions: 2, Subscriptions: 4, Queued: 8, Left: []Left{
				{1, "session", "they have expired"}, {1, "queued message", "their sessions are not imported"},
				{1, "session", "they end with the connection"},
				{1, "queued message", "they have expired"}, {1, "queued message", "QoS 0 is not stored for offline clients"},
				{1, "retained message", "they have expired"},
			}}
			if !reflect.DeepEqual(r, want) {
				t.Errorf("%+v\nwant %+v", r, want)
			}
		})
	}
}

// TestImportVersion5 checks that no client can resume a queue without a user, unless client identifiers are trusted.
func TestImportVersion5(t *testing.T) {
	f := build(5).message(1, 0, "t", "secret", [2]byte{1, 1}, "").client("c", "", 0, 0).
		delivery("c", 1, 1, 1, maxState, 0, 1, "").sub("c", "t", 0, 1, 0).retained(1)
	r, got := importAndList(t, f.save(t), t.TempDir(), Options{})
	same(t, got, "session c of \"\", 4294967295; t 0 1 false false; held []\nretained t=secret\n")
	if len(r.Left) != 1 || r.Left[0].N != 1 || !strings.Contains(r.Left[0].Why, "--trust-client-ids") {
		t.Errorf("got %+v, want one item left out, with advice to use --trust-client-ids", r)
	}
	_, got = importAndList(t, f.save(t), t.TempDir(), Options{TrustClientIDs: true})
	if !strings.Contains(got, "for c: t=secret") {
		t.Errorf("want the message queued for c, got:\n%s", got)
	}
}

// TestImportForeignUsers covers a bug of Mosquitto 2.0, which writes the previous client's user name for a client
// without one.
func TestImportForeignUsers(t *testing.T) {
	f := build(6).message(1, 0, "t", "x", [2]byte{1, 0}, "")
	for _, c := range [][2]string{
		{"a", "ada"}, {"b", "ada\x00" + strings.Repeat("\xAA", 764)}, {"c", "ada"}, {"d", "ada"}, {"e", "eve"},
	} {
		f.client(c[0], c[1], 0, never).delivery(c[0], 1, 1, 1, maxState, 0, 1, "")
	}
	r, got := importAndList(t, f.save(t), t.TempDir(), Options{})
	same(t, got, `
session a of "ada", 4294967295; held []
session b of "", 4294967295; held []
session c of "", 4294967295; held []
session d of "ada", 4294967295; held []
session e of "eve", 4294967295; held []
for a: t=x QoS 1 retain false subscriptions []
for b: t=x QoS 1 retain false subscriptions []
for d: t=x QoS 1 retain false subscriptions []
for e: t=x QoS 1 retain false subscriptions []
`)
	if len(r.Left) != 1 || r.Queued != 4 {
		t.Errorf("got %+v, want 4 queued messages and one entry in Left", r)
	}
	_, got = importAndList(t, f.save(t), t.TempDir(), Options{TrustClientIDs: true})
	if strings.Count(got, `of ""`) != 5 || strings.Count(got, "for ") != 5 {
		t.Errorf("want 5 sessions without a user and 5 queued messages, got:\n%s", got)
	}
}

// TestImportSaved: a file that Debian's Mosquitto has saved.
func TestImportSaved(t *testing.T) {
	_, got := importAndList(t, "testdata/2.0.11.db", t.TempDir(), Options{})
	same(t, got, `
session sub2 of "ada", 4294967295; x/# 0 2 false false; sent 1 true; sent 2 false; sent 3 false; held []
session pub2 of "", 4294967295; held [5]
for sub2: x/1=m1 QoS 2 retain false subscriptions []
for sub2: x/1=m2 QoS 2 retain false subscriptions []
for sub2: x/1=m3 QoS 2 retain false subscriptions []
for sub2: x/1=m4 QoS 2 retain false subscriptions []
for sub2: x/1=m5 QoS 2 retain false subscriptions []
`)
}

// TestImportIntoAStore checks that existing data stays, except a retained message that is known to be older.
func TestImportIntoAStore(t *testing.T) {
	dir := t.TempDir()
	old := build(6).message(1, 0, "r/1", "mine", [2]byte{1, 1}, "").message(idAt(2024), 0, "r/2", "mine", [2]byte{1, 1}, "").
		message(idAt(2026), 0, "r/3", "mine", [2]byte{1, 1}, "")
	importAndList(t, old.client("c", "ada", 0, never).sub("c", "mine", 0, 1, 0).retained(1).
		retained(idAt(2024)).retained(idAt(2026)).save(t), dir, Options{})
	f := build(6).message(1, 0, "r/1", "theirs", [2]byte{1, 1}, "").message(idAt(2025), 0, "r/2", "theirs", [2]byte{1, 1}, "").
		message(idAt(2025)+1, 0, "r/3", "theirs", [2]byte{1, 1}, "")
	f.message(4, 0, "r/4", "theirs", [2]byte{1, 0}, "").client("c", "eve", 0, never).client("d", "eve", 0, never).
		sub("c", "theirs", 0, 1, 0)
	r, got := importAndList(t, f.retained(1).retained(idAt(2025)).retained(idAt(2025)+1).retained(4).save(t), dir, Options{})
	same(t, got, `
session c of "ada", 4294967295; mine 0 1 false false; held []
session d of "eve", 4294967295; held []
retained r/1=mine
retained r/2=theirs
retained r/3=mine
retained r/4=theirs
`)
	if want := (Report{Retained: 2, Sessions: 1, Left: []Left{
		{1, "session", "the store has sessions with these client IDs"},
		{2, "retained message", "the store has others for these topics"},
	}}); !reflect.DeepEqual(r, want) {
		t.Errorf("got %+v, want %+v", r, want)
	}
}

// idAt returns an identifier that Mosquitto 2.1 gives a message.
func idAt(year int) int64 {
	return (time.Date(year, 1, 2, 0, 0, 0, 0, time.UTC).Unix() - idEpoch) << 23
}

// TestImportRefuses checks that an incomplete or foreign file is refused with the cause, and that the directory does
// not change.
func TestImportRefuses(t *testing.T) {
	whole := full(build(6), time.Now().Add(time.Hour).Unix()).b
	bad := build(6)
	place := fmt.Sprintf("byte %d", bad.at())
	with := func(f func(*builder)) []byte {
		b := build(6)
		f(b)
		return b.b
	}
	for _, x := range []struct {
		name string
		file []byte
		want []string
	}{
		{"empty", nil, []string{"it is empty"}},
		{"text", []byte("persistence true\n"), []string{"it is not a Mosquitto database"}},
		{"SQLite", []byte("SQLite format 3\x00..."), []string{"persist-sqlite"}},
		{"gzip", []byte("\x1f\x8b\x08..."), []string{"compressed"}},
		{"part of the head", whole[:20], []string{"truncated within"}},
		{"version 4", build(4).b, []string{"version 4"}},
		{"version 7", build(7).b, []string{"version 7"}},
		{"last byte missing", whole[:len(whole)-1], []string{"the file ends after 7", fmt.Sprintf("byte %d", len(whole)-16)}},
		{"last record is a stub", append(slices.Clone(whole), 0, 0, 0), []string{"file is truncated", fmt.Sprintf("byte %d", len(whole))}},
		{"endless record", append(slices.Clone(bad.b), 0, 0, 0, 2, 0xFF, 0xFF, 0xFF, 0xFF), []string{"the file ends after 0", place}},
		{"topic with a wildcard", with(func(f *builder) { f.message(1, 0, "a/#", "x", [2]byte{}, "") }), []string{`"a/#"`, place}},
		{"topic is no text", with(func(f *builder) { f.message(1, 0, "a\xff", "x", [2]byte{}, "") }), []string{"UTF-8", place}},
		{"QoS 3", with(func(f *builder) { f.message(1, 0, "a", "x", [2]byte{3, 0}, "") }), []string{"QoS 3", place}},
		{"properties", with(func(f *builder) { f.message(1, 0, "a", "x", [2]byte{}, "\x09\x26\x00") }), []string{"properties", place}},
		{"filter", with(func(f *builder) { f.client("c", "", 0, never).sub("c", "a/#/b", 0, 1, 0) }), []string{`"a/#/b"`}},
		{
			"message twice", with(func(f *builder) {
				f.message(1, 0, "a", "x", [2]byte{}, "").message(1, 0, "b", "y", [2]byte{}, "")
			}), []string{"identifier 1"},
		},
		{
			"client twice", with(func(f *builder) {
				f.client("c", "", 0, never).client("c", "", 0, never)
			}), []string{`client "c" has two sessions`},
		},
		{"short record", with(func(f *builder) { f.put(kindClient, []byte{1, 2, 3}) }), []string{"3 bytes", place}},
	} {
		t.Run(x.name, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "mosquitto.db")
			dir := filepath.Join(t.TempDir(), "new")
			if err := os.WriteFile(name, x.file, 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := Import(t.Context(), name, dir, Options{})
			var wrong *FileError
			var damage *DamageError
			text := fmt.Sprint(err)
			switch {
			case errors.As(err, &damage) && damage.N > 0 && damage.Hint() != "":
				text = fmt.Sprint(damage.Faults[0])
			case !errors.As(err, &wrong) || wrong.Hint == "":
				t.Fatalf("%v", err)
			}
			for _, w := range x.want {
				if !strings.Contains(text, w) {
					t.Errorf("%s, want %s", text, w)
				}
			}
			if _, err := os.Stat(dir); err == nil {
				t.Error("the directory is there")
			}
		})
	}
	var wrong *FileError
	if _, err := Import(t.Context(), t.TempDir(), t.TempDir(), Options{}); !errors.As(err, &wrong) ||
		!strings.Contains(err.Error(), "directory") {
		t.Errorf("directory: %v", err)
	}
}

// TestImportSkipsDamage checks that only the damaged records are lost, and that they are listed.
func TestImportSkipsDamage(t *testing.T) {
	f := build(6)
	at := map[string]int{}
	note := func(name string) { at[name] = f.at() }
	note("old")
	f.message(1, 0, "r/1", "old", [2]byte{1, 1}, "")
	for i := range int64(4) {
		note(fmt.Sprint("r/", i+1))
		f.message(i+2, 0, fmt.Sprint("r/", i+1), "new", [2]byte{1, 1}, "")
	}
	note("client")
	f.client("c", "ada", 0, never)
	note("queued")
	f.delivery("c", 1, 1, 1, maxState, 0, 1, "").delivery("c", 2, 2, 1, maxState, 0, 1, "")
	note("sub")
	f.sub("c", "r/+", 0, 1, 0)
	note("retained")
	f.retained(2).retained(3).retained(4).retained(5)
	const (
		session  = "session c of \"ada\", 4294967295; r/+ 0 1 false false; held []\n"
		queue    = "for c: r/1=old QoS 1 retain false subscriptions []\nfor c: r/1=new QoS 1 retain false subscriptions []\n"
		retained = "retained r/1=new\nretained r/2=new\nretained r/3=new\nretained r/4=new\n"
	)
	for _, x := range []struct {
		name   string
		damage func(b []byte) []byte
		want   string
		left   []Left
	}{
		{"cut in the list of retained messages", func(b []byte) []byte { return b[:at["retained"]+20] }, session + queue + retained, nil},
		{
			"cut before the subscriptions", func(b []byte) []byte { return b[:at["sub"]+3] },
			strings.Replace(session, " r/+ 0 1 false false;", "", 1) + queue + retained, nil,
		},
		{"a topic with a wildcard", func(b []byte) []byte {
			b[at["r/2"]+recordHead+messageSize+5] = '#'
			return b
		}, session + queue + "retained r/1=new\nretained r/3=new\nretained r/4=new\n",
			[]Left{{1, "retained message", "the file does not have them"}}},
		{"a topic that is another one's", func(b []byte) []byte {
			b[at["r/2"]+recordHead+messageSize+7] = '1'
			return b
		}, session + queue + "retained r/1=new\nretained r/3=new\nretained r/4=new\n",
			[]Left{{1, "retained message", "the file has others for these topics"}}},
		{"zeros over two messages", func(b []byte) []byte { clear(b[at["r/2"]:at["r/4"]]); return b },
			session + queue + "retained r/1=new\nretained r/4=new\n",
			[]Left{{2, "retained message", "the file does not have them"}}},
		{"a length", func(b []byte) []byte { b[at["r/3"]+4] = 1; return b },
			session + queue + "retained r/1=new\nretained r/2=new\nretained r/4=new\n",
			[]Left{{1, "retained message", "the file does not have them"}}},
		{"the client", func(b []byte) []byte {
			clear(b[at["client"]:at["queued"]])
			return b
		}, retained, []Left{{3, "record", "their clients have no session"}}},
	} {
		t.Run(x.name, func(t *testing.T) {
			b := &builder{b: x.damage(slices.Clone(f.b))}
			name := b.save(t)
			var damage *DamageError
			silent := strings.HasPrefix(x.name, "a topic that is") // this damage cannot be detected
			if _, err := Import(t.Context(), name, t.TempDir(), Options{}); errors.As(err, &damage) == silent {
				t.Errorf("without the option: %v", err)
			}
			r, got := importAndList(t, name, t.TempDir(), Options{SkipDamaged: true})
			same(t, got, x.want)
			if !reflect.DeepEqual(r.Left, x.left) || (r.Damage.N != 1) != silent {
				t.Errorf("got %+v with faults %v, want Left = %+v and one fault = %t", r, r.Damage.Faults, x.left, !silent)
			}
		})
	}
}

func TestRetainedMessagesAreMarkedAsImported(t *testing.T) {
	dir := t.TempDir()
	file := build(6).message(1, 0, "a", "on", [2]byte{1, 1}, "").retained(1).save(t)
	if _, err := Import(t.Context(), file, dir, Options{}); err != nil {
		t.Fatal(err)
	}
	e, err := disk.Open(disk.Options{Dir: dir, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(t.Context())
	if m := e.RetainedMessage("a"); m == nil || !store.IsImported(m) {
		t.Errorf("got %v, want a message with the mark", m)
	}
}
