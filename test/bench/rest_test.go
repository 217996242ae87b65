//go:build linux

package bench

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPublishRest(t *testing.T) {
	const (
		details = "| load | metric | Myelin | FlashMQ | other |\n| --- | --- | ---: | ---: | ---: |\n| a | b | 1 | 2 | 3 |\n"
		title   = "| the generated configuration, mostly idle | resident memory without clients, MiB |"
		last    = "| last | 4 | 5 |\n\ntext\n"
	)
	root := copyDocuments(t)
	file := filepath.Join(root, document)
	if err := os.WriteFile(file, []byte(details+title+" 1 | 1 | - |\n"+last), 0o600); err != nil {
		t.Fatal(err)
	}
	r := Report{
		Loads:   []Load{atRest()},
		Brokers: []Broker{{Name: myelin, Role: Product}, {Name: flashMQ, Version: "1.2"}},
		Results: []Result{
			{Load: "quiet", Broker: myelin, Figures: figures{"resident": 52, "private": 9}},
			{Load: "quiet", Broker: flashMQ, Figures: figures{"resident": 11, "private": 2}},
		},
	}
	const want = details + title + " 52 | 11 | - |\n|  | the private part of it, MiB | 9 | 2 | - |\n" + last
	for range 2 { // the first run inserts a row, and the second replaces it
		if err := r.publishRest(root); err != nil {
			t.Fatal(err)
		}
		if got := readDocument(t, root, document); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}

	if renewRows(file, "| load |\n| --- |\n| unknown |\n", 1) == nil {
		t.Error("a row without a place in the table is accepted")
	}
}
