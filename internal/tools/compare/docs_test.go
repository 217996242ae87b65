package compare

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write the table of radios in docs/concepts/mqtt-and-http.md anew")

// TestDocumentedRadios: the document has the parameters of the estimates, with their sources.
func TestDocumentedRadios(t *testing.T) {
	const name, begin, end = "../../../docs/concepts/mqtt-and-http.md", "| radio | parameter | value | source |\n", "\nSources: "
	var b strings.Builder
	b.WriteString(begin + "| --- | --- | --- | --- |\n")
	for _, x := range Radios() {
		for _, p := range []struct {
			name string
			Parameter
		}{
			{"asleep", x.Asleep}, {"awake", x.Awake}, {"awake after an exchange", x.Tail},
			{"round trip", x.RoundTrip}, {"throughput", x.Throughput},
		} {
			fmt.Fprintf(&b, "| %s | %s | %g %s | %s |\n", x.Name, p.name, p.Value, p.Unit, p.Source)
		}
	}
	old, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut(string(old), begin)
	_, tail, ended := strings.Cut(rest, end)
	if !ok || !ended {
		t.Fatal("the document has no place for the table")
	}
	text := head + b.String() + end + tail
	if *rewrite {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if text != string(old) {
		t.Error("the table of radios is out of date: go test ./internal/tools/compare -run TestDocumentedRadios -rewrite")
	}
}
