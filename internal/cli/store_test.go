package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store/disk"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// TestServiceFound checks that the service's data directory is used if none is given or found here.
func TestServiceFound(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	file := filepath.Join(dir, "service.yaml")
	if err := os.WriteFile(file, []byte("data: /served\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	usual := config.Default().Data
	for _, x := range []struct {
		d    dataDir
		want string
	}{
		{dataDir{service: file}, "/served"},
		{dataDir{service: file + "x"}, usual},
		{dataDir{service: file, data: "/mine"}, "/mine"},
		{dataDir{service: file, settings: settings{env: []string{"MYELIN_DATA=/mine"}}}, "/mine"},
		{dataDir{service: file, settings: settings{env: []string{"MYELIN_LISTEN=tls://:8883"}}}, "/served"},
	} {
		if got, err := x.d.find(nil); err != nil || got != x.want {
			t.Errorf("%+v: %s %v, want %s", x.d, got, err, x.want)
		}
	}
	if got, err := (&dataDir{settings: settings{env: []string{"MYELIN_DATUM=/mine"}}}).find(nil); err == nil {
		t.Errorf("a misspelled variable leads to %s", got)
	}
	if err := os.Mkdir(usual, 0o700); err != nil {
		t.Fatal(err)
	}
	if got, err := (&dataDir{service: file}).find(nil); err != nil || got != usual {
		t.Errorf("with a directory here: %s %v", got, err)
	}
}

// TestFormatRefused checks that every command refuses a directory of another version, with a hint.
func TestFormatRefused(t *testing.T) {
	for version, want := range map[byte]string{
		250: "format version 250, and this program knows version",
		0:   "format version 0, and this program knows version",
	} {
		dir := t.TempDir()
		e, err := disk.Open(disk.Options{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		if err := e.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
		db, err := pebble.Open(dir, &pebble.Options{FormatMajorVersion: pebble.FormatNewest, Logger: quietDB{}})
		if err != nil {
			t.Fatal(err)
		}
		if err := db.Set([]byte("xformat"), []byte{version}, pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		hint := "myelin: hint: a newer myelin wrote it: run that one, or name another directory with --data"
		if version == 0 {
			hint = "myelin: hint: an older myelin wrote it: run that one, or name another directory with --data"
		}
		for _, args := range [][]string{
			{"serve", "--listen", "tcp://127.0.0.1:0", "--data", dir}, {"store", "check", dir}, {"store", "dump", dir},
			{"store", "queues", dir}, {"store", "backup", t.TempDir(), "--data", dir},
		} {
			var out, errs bytes.Buffer
			code := Run(context.Background(), Process{Parts: someParts(), Args: args, Stdout: &out, Stderr: &errs})
			if code != 1 || !strings.Contains(errs.String(), want) || !strings.Contains(errs.String(), hint) {
				t.Errorf("%v: exit code %d, %s", args, code, errs.String())
			}
			if strings.Contains(errs.String(), "--durability memory") {
				t.Errorf("%v: %s", args, errs.String())
			}
		}
	}
}

// TestDumpOfDamage: the rest is dumped, the fault is in both outputs, and the exit code is 1.
func TestDumpOfDamage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if _, err := disk.Restore(t.Context(), dir, strings.NewReader(smallDump)); err != nil {
		t.Fatal(err)
	}
	db, err := pebble.Open(dir, &pebble.Options{FormatMajorVersion: pebble.FormatNewest, Logger: quietDB{}})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Set([]byte("rtopic"), []byte{1}, pebble.Sync), db.Close()); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	code := Run(t.Context(), Process{Parts: someParts(), Args: []string{"store", "dump", dir}, Stdout: &out, Stderr: &errs})
	if code != 1 || !strings.Contains(out.String(), `"payload":"x"`) ||
		!strings.Contains(out.String(), `{"type":"fault","key":"72746f706963"`) ||
		!strings.Contains(errs.String(), `fault: retained message of "topic": damaged record`) {
		t.Errorf("exit code %d\n%s\n%s", code, out.String(), errs.String())
	}
}

func TestDumpShowsTheCatalogOnlyWithSecrets(t *testing.T) {
	const record = `{"type":"catalog","kind":"record","key":"u/ada","version":2,"value":"hash"}` + "\n"
	const lines = record + `{"type":"catalog","kind":"version","version":3}` + "\n"
	const restored = record + `{"type":"catalog","kind":"version","version":4}` + "\n" // it follows the entry in the audit trail
	const begin, end = `{"type":"begin"}` + "\n", `{"type":"end"}` + "\n"
	dir := filepath.Join(t.TempDir(), "data")
	for _, c := range []struct{ args, out, notes string }{
		{"restore -", "restored 1 record of the catalog", ""},
		{"check", "catalog: 1 record,", ""},
		{"dump", begin + end, "omits 3 lines"},
		{"dump --sessions", "", ""},
		{"dump --secrets", restored + end, ""},
		{"dump --sessions --secrets", restored, ""},
	} {
		var out, notes bytes.Buffer
		args := append(strings.Fields("store "+c.args), "--data", dir)
		code := Run(t.Context(), Process{Parts: someParts(), Args: args, Stdin: strings.NewReader(lines), Stdout: &out, Stderr: &notes})
		has := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if code != 0 || !has(out.String(), c.out) || !has(notes.String(), c.notes) {
			t.Errorf("%s: exit code %d\n%s\n%s", c.args, code, out.String(), notes.String())
		}
	}
}

type quietDB struct{}

func (quietDB) Infof(string, ...any)  {}
func (quietDB) Errorf(string, ...any) {}
func (quietDB) Fatalf(f string, args ...any) {
	panic(fmt.Sprintf(f, args...))
}

// smallDump has a session for which a message waits.
const smallDump = `{"type":"session","client_id":"a","session":1,"expiry":9,"subscriptions":[],"queued":1,"queued_bytes":2}
{"type":"queued","client_id":"a","session":1,"message":1,"delivery_qos":1,"topic":"t","qos":1,"received":"2026-01-02T03:04:05Z","payload":"x"}
`

func TestPrintQueues(t *testing.T) {
	var out bytes.Buffer
	q := api.Queues{
		Holders: 2, Messages: 12, Bytes: 345, Top: []api.Holder{
			{ClientID: "a b", Messages: 11, Bytes: 300, Connected: true}, {ClientID: "c", Messages: 1, Bytes: 45},
		},
	}
	if err := printQueues(&out, q, true); err != nil {
		t.Fatal(err)
	}
	want := "CLIENT          MESSAGES  BYTES  CONNECTED\n\"a b\"           11        300    yes\n" +
		"\"c\"             1         45     no\nall 2 sessions  12        345    \n"
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", out.String(), want)
	}
}
