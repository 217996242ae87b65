package main

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

func TestTheDocumentHasTheTable(t *testing.T) {
	text, err := os.ReadFile("../../../internal/cluster/replicated/DESIGN.md")
	if want := table(); !strings.Contains(string(text), want) {
		t.Errorf("the design note (%v) lacks this table:\n%s", err, want)
	}
}

func TestCostsAreThoseOfTheBenchmarks(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		fmt.Sprintf("| resident bytes each | %s |", phrase.Grouped(fmt.Sprint(connectionBytes))),
		fmt.Sprintf("handshake with CONNECT, µs | %s |", phrase.Grouped(fmt.Sprint(handshakeTime*1e6))),
		fmt.Sprintf("| %g |\n", serveMessage*1e6),
		fmt.Sprintf("| a message and its acknowledgement | %d bytes |", messageBytes),
		fmt.Sprintf("| applying them | %g µs |", applyMessage*1e6),
		fmt.Sprintf("with its subscription | %g µs |", applyConnect*1e6),
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("docs/reference/benchmarks.md lacks %q: copy its figure to simulate.go", want)
		}
	}
}

// With one customer in small groups, the results can be calculated.
func TestAnEvenFleet(t *testing.T) {
	o := simulate(newFleet(6_000_000, 1, 100), 4)
	for name, x := range map[string]struct{ got, want float64 }{
		"devices":  {o.devices, 1_500_000},
		"crossing": {o.crossingShare, 0.05 * 3 / 4},
		"moving":   {o.movingShare, 1.0 / 5},
		"log":      {o.logRate, 25_000 * 1.0375},
	} {
		if math.Abs(x.got/x.want-1) > 0.03 {
			t.Errorf("%s: got %g, want %g", name, x.got, x.want)
		}
	}
}
