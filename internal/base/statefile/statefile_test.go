package statefile

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type entry struct{ N int }

func newFile(t *testing.T) *File { return &File{Name: filepath.Join(t.TempDir(), "state.jsonl")} }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func batch(all ...entry) func(*os.File) error {
	return func(to *os.File) error { return EncodeBatch(to, slices.Values(all)) }
}

func load(t *testing.T, f *File) (all []int, err error) {
	err = f.Load(func(from io.Reader) error {
		_, err := Decode(t.Context(), from, 100, func(e *entry) bool {
			all = append(all, e.N)
			return true
		})
		return err
	})
	return all, err
}

func wantText(t *testing.T, f *File, want string) {
	t.Helper()
	if got, err := os.ReadFile(f.Name); string(got) != want {
		t.Errorf("the file has %q (%v), want %q", got, err, want)
	}
}

func TestTheFormat(t *testing.T) {
	f := newFile(t)
	check(t, f.Append(batch(entry{1}, entry{2})))
	check(t, f.AppendSection(batch(entry{3})))
	wantText(t, f, "\n{\"N\":1}\n{\"N\":2}\n\n{\"N\":3}\n")
	check(t, f.Replace(func(to *os.File) error { return Encode(to, slices.Values([]entry{{4}})) }))
	wantText(t, f, "{\"N\":4}\n")
	if f.Replace(func(to *os.File) error { return Encode(to, slices.Values([]any{5, t.Name})) }) == nil {
		t.Error("a function was encoded")
	}
	wantText(t, f, "{\"N\":4}\n")
}

func TestABatchCanFollowATornLine(t *testing.T) {
	const last = `{"N":2}`
	for n := 1; n < len(last); n++ {
		f := newFile(t)
		check(t, os.WriteFile(f.Name, []byte("{\"N\":1}\n"+last[:n]), 0o600))
		check(t, f.Append(batch(entry{3})))
		if got, err := load(t, f); !slices.Equal(got, []int{1, 3}) || err == nil {
			t.Errorf("after %s: got %v and %v, want 1, 3 and an error", last[:n], got, err)
		}
	}
}

func TestAMissingFile(t *testing.T) {
	f := newFile(t)
	if got, err := load(t, f); got != nil || err != nil {
		t.Errorf("got %v and %v, want nothing", got, err)
	}
	if err := f.AppendSection(batch(entry{1})); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a section without those before it: got %v", err)
	}
}

func TestLoadRemovesOnlyTheCopiesOfItsFile(t *testing.T) {
	f := newFile(t)
	var left string
	check(t, f.Replace(func(to *os.File) error {
		left = to.Name()
		return nil
	}))
	dir := filepath.Dir(f.Name)
	others := []string{".other.jsonl.1", ".state.jsonl.", ".state.jsonl.1.bak", ".state.jsonl.swp", "state.jsonl", "state.jsonl.1"}
	for _, name := range append(others, filepath.Base(left)) {
		check(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	_, err := load(t, f)
	check(t, err)
	if got, _ := fs.Glob(os.DirFS(dir), "*"); !slices.Equal(got, others) {
		t.Errorf("got %q, want %q", got, others)
	}
}

func TestDecode(t *testing.T) {
	f := func(text string, wantSum int, wantSize Size, wantErr bool) {
		t.Helper()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		sum := 0
		size, err := Decode(ctx, strings.NewReader(text), 5, func(n *int) bool {
			if *n == 9 {
				stop()
			}
			sum += *n
			return *n != 0
		})
		if sum != wantSum || size != wantSize || (err != nil) != wantErr {
			t.Errorf("%q: got %d, %v and %v", text, sum, size, err)
		}
	}
	f("", 0, Size{}, false)
	f("\n1\n \n2", 3, Size{4, 7}, false)
	f("1\n0\n2\n", 3, Size{3, 6}, true)
	f("1\n100000\n2\n", 1, Size{1, 2}, true)
	f("9\n1\n", 9, Size{1, 2}, false)
}

func TestOnlyTheFirstFailureInARowIsLogged(t *testing.T) {
	var log bytes.Buffer
	f := &File{Holds: "the alarms", Log: slog.New(slog.NewTextHandler(&log, nil))}
	for _, err := range []error{nil, io.ErrShortWrite, io.ErrShortWrite, nil, io.ErrShortWrite} {
		f.Report(err)
		if f.Failed() != (err != nil) {
			t.Errorf("after %v, Failed returns %v", err, f.Failed())
		}
	}
	if strings.Count(log.String(), "cannot store the alarms; trying again later") != 2 {
		t.Errorf("got %q, want two warnings", &log)
	}
}
