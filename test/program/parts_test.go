package program

import (
	"bufio"
	"context"
	"debug/buildinfo"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/test/need"
)

// buildBare returns the path of the program without parts. It lies beside the whole one.
func buildBare(t *testing.T) string {
	t.Helper()
	need.NoRace(t) // both programs are built without the detector
	whole := Path(t)
	if _, err := os.ReadFile("bare/main.go"); err != nil { // see build
		t.Fatal(err)
	}
	path := filepath.Join(filepath.Dir(whole), "bare"+filepath.Ext(whole))
	building.Do(func() { _, errBare = Go("build", "-ldflags", "-s -w", "-o", path, "./bare") })
	if errBare != nil {
		t.Fatal(errBare)
	}
	return path
}

var (
	building sync.Once
	errBare  error
)

func TestTheProgramWithoutPartsIsLight(t *testing.T) {
	lists, err := Go("list", "-f", "{{.Deps}}", "./bare", main)
	if err != nil {
		t.Fatal(err)
	}
	bare, whole, _ := strings.Cut(lists, "\n")
	for _, heavy := range []string{"github.com/nats-io/", "github.com/jackc/pgx/", "/internal/parts/", "/internal/monitor"} {
		if strings.Contains(bare, heavy) {
			t.Errorf("the program without parts links %s", heavy)
		}
		if !strings.Contains(whole, heavy) {
			t.Errorf("the whole program does not link %s", heavy)
		}
	}
}

func TestTheProgramWithoutPartsServesAMessage(t *testing.T) {
	path := buildBare(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	serve := exec.CommandContext(ctx, path, "serve", "--data", t.TempDir(), "--listen", "tcp://127.0.0.1:0", "--http-listen", "off")
	serve.Env = []string{}
	log, err := serve.StderrPipe()
	if err == nil {
		err = serve.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer serve.Wait() //nolint:errcheck // it reports that it was killed
	defer cancel()
	c, err := client.Dial(ctx, listening(t, log), client.Options{NoReconnect: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	got := make(chan string, 1)
	if _, err := c.Subscribe(ctx, func(m *client.Received) { got <- string(m.Payload) }, client.Filter("door", 1)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Publish(ctx, &client.Message{Topic: "door", Payload: []byte("open"), QoS: 1}); err != nil {
		t.Fatal(err)
	}
	select {
	case payload := <-got:
		if payload != "open" {
			t.Errorf("got %q, want open", payload)
		}
	case <-ctx.Done():
		t.Error("the message does not arrive")
	}
}

// listening returns the URL of the first listener in a log.
func listening(t *testing.T, log io.Reader) string {
	t.Helper()
	listener := regexp.MustCompile(`msg=listening url=(\S+)`)
	before := ""
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if m := listener.FindStringSubmatch(lines.Text()); m != nil {
			return m[1]
		}
		before += lines.Text() + "\n"
	}
	t.Fatalf("the program has ended:\n%s", before)
	return ""
}

// TestSizes makes growth a decision. The limits are about 1 MB above the stripped programs.
func TestSizes(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the limits are those of linux/amd64")
	}
	info, err := buildinfo.ReadFile(Path(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, setting := range []debug.BuildSetting{{Key: "CGO_ENABLED", Value: "0"}, {Key: "-trimpath", Value: "true"}} {
		if !slices.Contains(info.Settings, setting) {
			t.Skip("the limits are those of a release; make test-long builds the program in that way")
		}
	}
	for path, limit := range map[string]float64{Path(t): 70.0, buildBare(t): 40.9} {
		file, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if size := float64(file.Size()) / 1e6; size > limit {
			t.Errorf("%s has %.1f MB, want at most %v: remove what has made it grow, or raise the limit", file.Name(), size, limit)
		}
	}
}

// The program without parts stores no users, so the file of its init must not open the broker to other machines.
func TestTheProgramWithoutPartsAcceptsItsFirstFile(t *testing.T) {
	path := buildBare(t)
	dir := t.TempDir()
	for _, args := range [][]string{{"init", "--key", "ecdsa"}, {"config", "check", "--config", "myelin.yaml"}} {
		c := exec.CommandContext(t.Context(), path, args...)
		c.Dir = dir
		c.Env = []string{}
		if out, err := c.CombinedOutput(); err != nil || strings.Contains(string(out), "warning") {
			t.Fatalf("%s: %v, want success without a warning:\n%s", args[0], err, out)
		}
	}
	out, err := exec.CommandContext(t.Context(), path, "config", "check", "--authentication-methods", "identity").CombinedOutput()
	if want := "built without stored users"; err == nil || !strings.Contains(string(out), want) {
		t.Errorf("the method identity: %v, want an error with %q:\n%s", err, want, out)
	}
}
