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
		front   = "| with four event loops | Myelin | FlashMQ 1.2 |\n| --- | ---: | ---: |\n| a | 1 | 2 |\n"
		title   = "| 4 loops, the generated configuration, mostly idle | resident memory without clients, MiB |"
		last    = "| last | 4 | 5 |\n\ntext\n"
	)
	root := copyDocuments(t)
	for name, text := range map[string]string{
		document:    details + title + " 1 | 1 | - |\n" + last,
		"README.md": front + "| memory at rest | 1 MiB | 1 MiB |\n" + last,
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := Report{
		Loads:   []Load{atRest()},
		Brokers: []Broker{{Name: myelin, Role: Product}, {Name: flashMQ, Version: "1.2"}},
		Results: []Result{
			{Load: "quiet", Broker: myelin, Figures: figures{"resident": 52, "private": 9}},
			{Load: "quiet", Broker: flashMQ, Figures: figures{"resident": 11, "private": 2}},
		},
	}
	want := map[string]string{
		document:    details + title + " 52 | 11 | - |\n|  | the private part of it, MiB | 9 | 2 | - |\n" + last,
		"README.md": front + "| memory at rest | 52 MiB | 11 MiB |\n" + last,
	}
	for range 2 { // the first run inserts a row, and the second replaces it
		if err := r.publishRest(root); err != nil {
			t.Fatal(err)
		}
		for name, text := range want {
			if got := readDocument(t, root, name); got != text {
				t.Errorf("%s: got\n%s\nwant\n%s", name, got, text)
			}
		}
	}

	r.Brokers[1].Version = "1.3"
	if r.publishRest(root) == nil {
		t.Error("the results of another version are put below the old version's name")
	}
	if renewRows(filepath.Join(root, "README.md"), "| with four event loops |\n| --- |\n| unknown |\n", 1) == nil {
		t.Error("a row without a place in the table is accepted")
	}
}
