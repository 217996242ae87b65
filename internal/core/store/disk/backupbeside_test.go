package disk

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// meddling is a context that acts whenever it is asked for its error.
type meddling struct {
	context.Context
	act func()
}

func (m meddling) Err() error {
	m.act()
	return nil
}

// A node replaces files of its history when it copies messages from another node.
func TestABackupFollowsAReplacementInTheHistory(t *testing.T) {
	for _, old := range []string{"1.history", "3.history"} { // the backup has it already, or not yet
		dir := t.TempDir()
		copied := t.TempDir()
		path := func(name string) string { return filepath.Join(dir, HistoryDir, name) }
		err := os.Mkdir(path(""), 0o700)
		for _, name := range []string{"1.history", "3.history", "copies.json"} {
			err = errors.Join(err, os.WriteFile(path(name), nil, 0o600))
		}
		replace := sync.OnceFunc(func() { err = errors.Join(err, os.Rename(path(old), path("2.history"))) })
		failure := copyHistory(meddling{t.Context(), replace}, dir, copied)
		if err != nil || failure != nil {
			t.Fatal(err, failure)
		}
		got, _ := os.ReadDir(filepath.Join(copied, HistoryDir))
		want, _ := os.ReadDir(path(""))
		if !slices.EqualFunc(got, want, func(a, b os.DirEntry) bool { return a.Name() == b.Name() }) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
