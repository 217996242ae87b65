package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// renumbered replaces the numbers of sessions and messages in a dump by consecutive ones.
func renumbered(dump []byte) string {
	numbers := map[string]string{}
	return regexp.MustCompile(`"(session|message)":\d+`).ReplaceAllStringFunc(string(dump), func(s string) string {
		if numbers[s] == "" {
			kind, _, _ := strings.Cut(s, ":")
			numbers[s] = fmt.Sprintf("%s:n%d", kind, len(numbers))
		}
		return numbers[s]
	})
}

// withoutIDs is renumbered without the packet identifiers of queued messages, which older dumps lack.
func withoutIDs(dump []byte) string {
	return regexp.MustCompile(`"last_id":\d+,|"id":\d+,("delivery_qos")`).ReplaceAllString(renumbered(dump), "$1")
}

// restore restores a dump to a new directory.
func restore(t testing.TB, dump io.Reader) (string, Restored) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "new")
	n, err := Restore(context.Background(), dir, dump)
	if err != nil {
		t.Fatal(err)
	}
	expectNoFaults(t, dir, nil)
	return dir, n
}

// TestRestoreIsTheSame restores the dump of a store, and compares the dump of the result.
func TestRestoreIsTheSame(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	populate(t, e)
	shut(e)
	for name, dir := range map[string]string{"today's": dir, "an earlier one": storetest.OldStore(t)} {
		want := dumped(t, dir)
		again, n := restore(t, bytes.NewReader(want))
		if got := dumped(t, again); renumbered(got) != renumbered(want) {
			t.Errorf("%s:\n%s\nwant:\n%s", name, got, want)
		}
		if n.Missing != 0 || n.Faults != 0 {
			t.Errorf("%s: restored %+v, want no missing messages and no faults", name, n)
		}
		if names, _ := filepath.Glob(filepath.Join(again, "*RESTORING*")); len(names) > 0 {
			t.Errorf("%v is left", names)
		}
	}
}

// TestRestoreOldDump restores a dump written by the release 1b3d19d.
func TestRestoreOldDump(t *testing.T) {
	text := storetest.OldDump()
	dir, n := restore(t, strings.NewReader(text))
	if want := (Restored{Sessions: 4, Subscriptions: 6, Messages: 12, Queued: 25, Retained: 3}); n != want {
		t.Errorf("%+v, want %+v", n, want)
	}
	if got := dumped(t, dir); withoutIDs(got) != withoutIDs([]byte(text)) {
		t.Errorf("%s\nwant:\n%s", got, text)
	}
	for name, changed := range map[string]string{
		"byte-order mark": "\ufeff" + text,
		"Windows":         strings.ReplaceAll(text, "\n", "\r\n"),
		"empty lines":     "\n  \n" + strings.ReplaceAll(text, "\n", "\n\n"),
		"no last newline": strings.TrimSpace(text),
		"UTF-16":          toUTF16(text),
	} {
		dir, _ := restore(t, iotest.OneByteReader(strings.NewReader(changed)))
		if got := dumped(t, dir); withoutIDs(got) != withoutIDs([]byte(text)) {
			t.Errorf("%s: got the dump\n%s\nwant, apart from identifiers:\n%s", name, got, text)
		}
	}
}

// toUTF16 encodes text in UTF-16, as PowerShell does.
func toUTF16(text string) string {
	b := []byte{0xFF, 0xFE}
	for _, x := range utf16.Encode([]rune(text)) {
		b = append(b, byte(x), byte(x>>8))
	}
	return string(b)
}

const aSession = `{"type":"session","client_id":"a","session":1,"expiry":9,"subscriptions":[],"queued":0,"queued_bytes":0}` + "\n"

// TestRestoreRefuses checks the error for each kind of invalid line, and that no files are left.
func TestRestoreRefuses(t *testing.T) {
	queued := func(more string) string {
		return `{"type":"queued","client_id":"a","session":1,"message":4,"delivery_qos":1,"topic":"t",` +
			`"qos":1,"received":"2026-01-02T03:04:05Z"` + more + "}\n"
	}
	for _, x := range []struct{ text, want string }{
		{aSession + aSession, `line 2: client "a" has a session already`},
		{"\n" + queued(""), `line 2: client "a" has no session in the lines before`},
		{aSession + queued("") + queued(""), `line 3: message 4 of client "a" comes after message 4`},
		{aSession + queued(`,"color":"red"`), `line 2: field "color" is not known`},
		{aSession + `{"type":"note"}`, `line 2: type "note" is not known`},
		{aSession + queued(`,"payload":"x","size":7`), `line 2: topic and payload have 2 bytes, but size is 7`},
		{aSession + queued(`,"payload":5`), `line 2: field "payload" cannot be a number`},
		{aSession + queued("")[:50], "line 2: its end is missing"},
		{aSession + "client,topic\n", "line 2: it is not a JSON object"},
		{aSession + "{\"type\":\"retained\",\"topic\":\"\xe4\"}", "line 2: it has characters that are not UTF-8"},
		{toUTF16(aSession)[2:], "line 1: it is not UTF-8 text"},
		{`{"type":"retained","topic":"a/#","qos":1,"received":"2026-01-02T03:04:05Z","payload":"x"}`, "line 1: "},
		{`{"type":"retained","topic":"a","qos":1,"received":"yesterday","payload":"x"}`, `line 1: received: "yesterday"`},
		{`{"type":"retained","topic":"a","qos":1,"received":"2026-01-02T03:04:05Z"}`, "line 1: a retained message needs a payload"},
		{strings.Replace(aSession, `"subscriptions":[]`, `"subscriptions":[{"filter":"a/#/b","qos":1}]`, 1),
			`line 1: subscription to "a/#/b"`},
	} {
		for _, made := range []bool{false, true} {
			dir := filepath.Join(t.TempDir(), "new")
			if made {
				if err := os.Mkdir(dir, 0o700); err != nil {
					t.Fatal(err)
				}
			}
			_, err := Restore(context.Background(), dir, strings.NewReader(x.text))
			if err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%q: %v, want %s", x.text, err, x.want)
			}
			names, err := os.ReadDir(dir)
			if made != (err == nil) || len(names) > 0 {
				t.Errorf("%q: %v is left: %v", x.text, names, err)
			}
		}
	}
}

// TestRestoreInterrupted checks that the directory of a killed Restore can neither be opened nor overwritten.
func TestRestoreInterrupted(t *testing.T) {
	dir := t.TempDir()
	killed := filepath.Join(t.TempDir(), "killed")
	r, w := io.Pipe()
	done := make(chan error, 1)
	ctx, stop := context.WithCancel(context.Background())
	go func() { _, err := Restore(ctx, dir, r); done <- err }()
	if _, err := io.WriteString(w, aSession+"\n"); err != nil { // when this returns, the first line was read
		t.Fatal(err)
	}
	if err := os.CopyFS(killed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	stop()
	w.Close()
	if err := wait.Receive(t, "the end of the restore", done); !errors.Is(err, context.Canceled) {
		t.Errorf("it ended with %v", err)
	}
	_, opened := Open(Options{Dir: killed})
	_, viewed := OpenView(killed, nil)
	_, checked := Check(context.Background(), killed, nil, func(f Fault) { t.Errorf("got the fault %+v, want none", f) })
	_, again := Restore(context.Background(), killed, strings.NewReader(aSession))
	for _, err := range []error{opened, viewed, checked, again} {
		if !errors.Is(err, ErrRestoring) {
			t.Errorf("%v", err)
		}
	}
	if _, err := Restore(context.Background(), storetest.OldStore(t), strings.NewReader(aSession)); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("into a store: %v", err)
	}
}
