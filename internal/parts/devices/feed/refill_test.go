package feed

import (
	"os"
	"testing"
	"testing/synctest"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
)

func TestMessagesFromTheFutureAreNotHidden(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../../forward/history/testdata/format1")); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // it begins in 2000, and client c has published 21.5 to b in 2026
		f := Feed{Table: current.New(current.Options{Bytes: 1 << 20}), history: recorder.New(recorder.Options{Dir: dir})}
		f.kept.Store(&history.Settings{Topics: []string{"#"}})
		f.refill(t.Context())
		if latest := f.Find(current.Selection{Topic: "b"})[0].Values; len(latest) != 1 {
			t.Errorf("got %d latest values, want 1", len(latest))
		}
	})
}
