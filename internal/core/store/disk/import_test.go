package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// newcomer yields a session with three messages, and two retained messages.
func newcomer(t *testing.T, yield func(any) error) error {
	t.Helper()
	lines := []any{&SessionLine{
		ClientID: "new", User: "ada", Expiry: 50, Subscriptions: []SubLine{{Filter: "n/#", QoS: 2}}, Queued: 3,
		Inbound: []uint16{9}, Outbound: []OutboundLine{{ID: 4, Message: 1}},
	}}
	for i := range 3 {
		m := message(t, fmt.Sprint("n/", i), "new", 2, false)
		lines = append(lines, &QueuedLine{ClientID: "new", Message: uint64(i + 1), DeliveryQoS: 2,
			MessageLine: MessageLine{Topic: string(m.Topic()), Made: m}})
	}
	for _, name := range []string{"kept", "new"} {
		lines = append(lines, &RetainedLine{MessageLine: MessageLine{Topic: name, Made: message(t, name, "from elsewhere", 1, true)}})
	}
	for _, l := range lines {
		if err := yield(l); err != nil {
			return err
		}
	}
	return nil
}

func populated(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	populate(t, e)
	shut(e)
	return dir
}

// TestImportAddsToAStore checks that the existing contents are unchanged and the new ones complete.
func TestImportAddsToAStore(t *testing.T) {
	dir := populated(t)
	before := strings.SplitAfter(string(dumped(t, dir)), "\n")
	for round := range 2 {
		n, err := Import(t.Context(), dir, func(was Contents, yield func(any) error) error {
			if _, kept := was.Retained("kept"); !kept || !was.HasSession("a") || was.HasSession("new") != (round > 0) {
				t.Errorf("round %d: the contents are not seen", round)
			}
			if was.HasSession("new") {
				return nil
			}
			return newcomer(t, yield)
		})
		if want := (Restored{Sessions: 1, Subscriptions: 1, Messages: 3, Queued: 3, Retained: 2}); err != nil || (round == 0 && n != want) {
			t.Fatalf("%+v, %v", n, err)
		}
		expectNoFaults(t, dir, nil)
		after := string(dumped(t, dir))
		for _, line := range before {
			if !strings.Contains(after, line) && !strings.Contains(line, `"topic":"kept"`) {
				t.Errorf("round %d: gone or changed: %s", round, line)
			}
		}
		if got := strings.Count(after, "\n"); got != len(before)-1+1+3+1 {
			t.Errorf("round %d: %d lines:\n%s", round, got, after)
		}
		for _, want := range []string{`"client_id":"new","user":"ada"`, `"inbound":[9],"outbound":[{"id":4,`,
			`"payload":"from elsewhere"`} {
			if !strings.Contains(after, want) {
				t.Errorf("round %d: %s is missing", round, want)
			}
		}
	}
	if names, _ := filepath.Glob(filepath.Join(dir, ".import*")); len(names) > 0 {
		t.Errorf("%v is left", names)
	}

	// New messages come after the imported ones.
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	c := claim(t, e, store.ClaimRequest{ClientID: "new", Expiry: 50, User: "ada"})
	do(t, func(done store.Completer) (bool, error) {
		return e.Publish(message(t, "n/last", "x", 1, false), []store.Target{{To: c.s, QoS: 1}}, store.Inbound{}, done, 0)
	})
	buf := make([]store.Delivery, 9)
	var got []string
	for len(got) < 3 { // the first one is a QoS 2 message in flight
		n, _ := next(c.s, buf, 0)
		for _, d := range buf[:n] {
			got = append(got, string(d.Msg.Topic()))
		}
	}
	if text := strings.Join(got, " "); text != "n/1 n/2 n/last" {
		t.Errorf("delivered %s, want n/1 n/2 n/last", text)
	}
}

// TestImportAllOrNothing checks that an error or a kill during Import leaves the store unchanged.
func TestImportAllOrNothing(t *testing.T) {
	dir := populated(t)
	killed := filepath.Join(t.TempDir(), "killed")
	before := string(dumped(t, dir))
	broken := errors.New("broken")
	_, err := Import(t.Context(), dir, func(_ Contents, yield func(any) error) error {
		return errors.Join(newcomer(t, yield), os.CopyFS(killed, os.DirFS(dir)), broken)
	})
	if !errors.Is(err, broken) {
		t.Error(err)
	}
	for _, at := range []string{dir, killed} {
		if after := string(dumped(t, at)); after != before {
			t.Errorf("%s\nwant:\n%s", after, before)
		}
	}
	if _, err := Import(t.Context(), killed, func(_ Contents, yield func(any) error) error { return newcomer(t, yield) }); err != nil {
		t.Errorf("again: %v", err)
	}
}

// TestImportRefuses checks that a store in use and a directory with other files are not modified.
func TestImportRefuses(t *testing.T) {
	never := func(Contents, func(any) error) error { t.Error("it has begun"); return nil }
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	defer shut(e)
	var used *InUseError
	if _, err := Import(t.Context(), dir, never); !errors.As(err, &used) {
		t.Errorf("in use: %v", err)
	}
	other := t.TempDir()
	if err := os.WriteFile(filepath.Join(other, "letter"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Import(context.Background(), other, never); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("not empty: %v", err)
	}
}
