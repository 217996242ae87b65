package incidents

import (
	"flag"
	"os"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update the expected messages; read the diff before you commit it")

func TestMain(m *testing.M) {
	if url := os.Getenv(commandURL); url != "" { // a monitor runs this program as its notifier
		os.Exit(runCommand(url))
	}
	flag.Parse()
	// Incidents wait for something most of the time, so they run side by side.
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("32") // it is a number
	}
	os.Exit(m.Run())
}
