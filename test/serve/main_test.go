// Package serve tests the daemon with all parts, in the process of the test.
package serve

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/test/need"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // see process
	// The parallel tests mostly wait for the disk and for timers, unless the race detector slows them.
	if !need.Race {
		if err := flag.Set("test.parallel", "4"); err != nil {
			panic(err)
		}
	}
	goleak.VerifyTestMain(m)
}

// inBackground runs the body of a top-level test that waits for minutes. t.Parallel would start it only after all tests
// of clusters, which run in turn (see onBothSites). So it starts at once, in a process of its own.
func inBackground(t *testing.T, body func()) {
	const childEnv = "MYELINTEST_CHILD"
	if os.Getenv(childEnv) != "" || !need.All() { // the short form does not wait
		t.Parallel()
		body()
		return
	}
	var out bytes.Buffer
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=10m")
	child.Env = append(os.Environ(), childEnv+"=1")
	child.Stdout = &out
	child.Stderr = &out
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Parallel()
	if err := child.Wait(); err != nil || !bytes.Contains(out.Bytes(), []byte("--- PASS: "+t.Name())) {
		t.Errorf("got %v, want that the test passes in its process:\n%s", err, &out)
	}
}
