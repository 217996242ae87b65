package storetest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	_ "embed" // files of earlier releases
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// The data directory of a killed broker of commit 1b3d19d, and the output of its `store dump`. Later releases must be
// able to read both.
var (
	//go:embed testdata/1b3d19d.tar.gz
	oldStore []byte
	//go:embed testdata/1b3d19d.jsonl
	oldDump string
)

// OldDump returns the dump of OldStore, written by the same release.
func OldDump() string { return oldDump }

// OldStore copies a data directory of an earlier release to a new directory. The clients kitchen and online belong to
// the user alice, garden and old to bob. kitchen has QoS 2 messages in flight in both directions.
func OldStore(t testing.TB) (dir string) {
	t.Helper()
	dir = t.TempDir()
	z, err := gzip.NewReader(bytes.NewReader(oldStore))
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Typeflag != tar.TypeReg {
			continue
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(h.Name)), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
