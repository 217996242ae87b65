package disk

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
)

// withCatalog returns an open store whose last change, the third, has left neither a record nor an audit entry.
func withCatalog(t *testing.T, long int) (dir string, e *Engine) {
	t.Helper()
	dir = t.TempDir()
	e = open(t, Options{Dir: dir}, storetest.Limits{})
	t.Cleanup(func() { shut(e) })
	storetest.Change(t, e.Catalog(), "one", storetest.Put("a", "1", 0), storetest.Put("gone", "1", 0))
	storetest.Change(t, e.Catalog(), "two", storetest.Put("b\xff", "\xfe\x00", 0), storetest.Put("long", strings.Repeat("x", long), 0))
	storetest.Change(t, e.Catalog(), "", storetest.Put("gone", "", 1))
	return dir, e
}

func TestCatalogSurvivesBackupRestoreAndImport(t *testing.T) {
	long := shortFields * 5 / 4
	if !need.AllCases() {
		long = 1
	}
	dir, e := withCatalog(t, long)
	want := storetest.Follow(t, e.Catalog(), "").Take()
	backup := filepath.Join(t.TempDir(), "backup")
	if err := e.Backup(t.Context(), backup); err != nil {
		t.Fatal(err)
	}
	shut(e)
	restored, n := restore(t, bytes.NewReader(dumped(t, dir)))
	if n.Records != 3 {
		t.Errorf("restored %+v, want 3 records", n)
	}
	if _, err := Import(t.Context(), dir, func(_ Contents, yield func(any) error) error { return newcomer(t, yield) }); err != nil {
		t.Fatal(err)
	}
	_, err := Import(t.Context(), dir, func(_ Contents, yield func(any) error) error {
		return yield(&CatalogLine{Kind: "version", Version: 1})
	})
	if err == nil {
		t.Error("a catalog is imported into another one")
	}
	for name, dir := range map[string]string{"backup": backup, "restore": restored, "import": dir} {
		if s := expectNoFaults(t, dir, nil); s.Format != format || s.Records != 3 || s.AuditEntries != 2 {
			t.Errorf("%s: got %+v, want format %d, 3 records and 2 audit entries", name, s, format)
		}
		e := open(t, Options{Dir: dir}, storetest.Limits{})
		storetest.Follow(t, e.Catalog(), "").Expect(t, want)
		storetest.Change(t, e.Catalog(), name)
		storetest.ExpectAudit(t, e.Catalog(), 0, name+"@4", "two@2", "one@1")
		shut(e)
	}
}

func TestRestoreRefusesCatalogLines(t *testing.T) {
	for _, fields := range []string{
		`"kind":"record","key":"a","version":1,"value":"again"`,
		`"kind":"record","key":"b","value":"x"`,
		`"kind":"record","key":"b","version":1`,
		`"kind":"record","key":"b","version":1,"value":"x","value_base64":"eA=="`,
		`"kind":"audit","key":"b","version":1,"value":"x"`,
		`"kind":"other","version":1,"value":"x"`,
	} {
		dump := `{"type":"catalog","kind":"record","key":"a","version":1,"value":"x"}` + "\n" + `{"type":"catalog",` + fields + "}"
		_, err := Restore(t.Context(), t.TempDir(), strings.NewReader(dump))
		if bad, ok := errors.AsType[*LineError](err); !ok || bad.Line != 2 {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func TestDamagedCatalogRows(t *testing.T) {
	dir, e := withCatalog(t, 1)
	err := errors.Join(e.db.Set([]byte("cra"), []byte{1}, pebble.Sync), e.db.Set([]byte("crnew"), []byte{9, 'x'}, pebble.Sync))
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Catalog().Follow("", func([]store.Record) {}); !errors.Is(err, store.ErrDamaged) {
		t.Errorf("following a damaged catalog: %v", err)
	}
	shut(e)
	got := faults(t, dir)
	for _, want := range []string{`record "a" of the catalog`, "it has version 9, but the last change has 3"} {
		if !strings.Contains(got, want) {
			t.Errorf("the check does not say %s:\n%s", want, got)
		}
	}
	_, found, dump := damagedDump(t, dir)
	restored, n := restore(t, bytes.NewReader(dump))
	expectNoFaults(t, restored, nil)
	if len(found) != 1 || n.Records != 3 {
		t.Errorf("the dump has the faults %q, and restores %+v", found, n)
	}
}

func TestDumpDamagedCatalogTable(t *testing.T) {
	dir := t.TempDir()
	e := open(t, Options{Dir: dir}, storetest.Limits{})
	edits := make([]store.Edit, 2000)
	for i := range edits {
		edits[i] = storetest.Put(fmt.Sprintf("u/%04d", i), strings.Repeat(fmt.Sprint(i), 50), 0)
	}
	storetest.Change(t, e.Catalog(), "", edits...)
	shut(e)
	compact(t, dir)
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	text, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}
	text[len(text)/3] ^= 0xFF
	if err := os.WriteFile(tables[0], text, 0o600); err != nil {
		t.Fatal(err)
	}
	lines, faults, _ := damagedDump(t, dir)
	if lines < 1800 || lines >= 2000 || len(faults) != 1 || !strings.Contains(faults[0], `from record "u/0`) {
		t.Errorf("%d lines, and the faults %q", lines, faults)
	}
}
