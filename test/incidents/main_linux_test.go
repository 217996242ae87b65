package incidents

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update the expected messages; read the diff before you commit it")

// myelin is the path of the program under test, that of TESTED_PROGRAM or a new one; TestMain sets it before the first
// test.
var myelin string

func TestMain(m *testing.M) {
	if url := os.Getenv(commandURL); url != "" { // a monitor runs this program as its notifier
		os.Exit(runCommand(url))
	}
	flag.Parse()
	// Incidents wait for something most of the time, so they run side by side.
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("32") // it is a number
	}
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "incidents:", err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (int, error) {
	if myelin = os.Getenv("TESTED_PROGRAM"); myelin != "" {
		return m.Run(), nil
	}
	dir, err := os.MkdirTemp("", "incidents")
	if err != nil {
		return 1, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // any leftovers are in the temporary directory
	myelin = filepath.Join(dir, "myelin")
	if out, err := exec.Command("go", "build", "-o", myelin, "github.com/myelin-mqtt/myelin/cmd/myelin").CombinedOutput(); err != nil {
		return 1, fmt.Errorf("build the program: %w\n%s", err, out)
	}
	return m.Run(), nil
}
