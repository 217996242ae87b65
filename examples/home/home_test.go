package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/program"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestFaults is `make home-faults`. TestLive runs the same home without faults.
func TestFaults(t *testing.T) {
	need.Long(t)
	t.Parallel()
	var told bytes.Buffer
	err := faults(t.Context(), program.Path(t), &told)
	t.Logf("%s", told.Bytes())
	if err != nil {
		t.Error(err)
	}
}

// TestLive is `make home`: it prints the address of the page, and the phone reaches the heaters.
func TestLive(t *testing.T) {
	need.Long(t)
	s := settings{program: program.Path(t), folder: t.TempDir(), mqttPort: 23883, httpPort: 29090}
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		if err := live(ctx, s, out); err != nil {
			t.Error(err)
		}
	})
	x := &story{out: t.Output()}
	x.check(ctx, "the page is at the printed address", func() error {
		text, err := os.ReadFile(out.Name())
		if err != nil {
			return err
		}
		page, err := http.Get(regexp.MustCompile(`http://[^/\s]+/`).FindString(string(text)))
		if err != nil {
			return fmt.Errorf("%w; the home has printed %q", err, text)
		}
		defer page.Body.Close()
		if kind := page.Header.Get("Content-Type"); page.StatusCode != http.StatusOK || !strings.HasPrefix(kind, "text/html") {
			return fmt.Errorf("got %s with %s, want a page", page.Status, kind)
		}
		return nil
	})
	for _, command := range []string{"ask kitchen", "ask bedroom", "set kitchen 23"} {
		x.check(ctx, command, func() error {
			return run(ctx, append([]string{"-data", s.folder}, strings.Fields(command)...), x.out, x.out)
		})
	}
	if need.All() { // the probes take seconds to hear all devices
		x.check(ctx, "each device is listed once", func() error { return listsEachOnce(s) })
	}
	if x.failed > 0 {
		t.Errorf("%d checks failed", x.failed)
	}
}

// listsEachOnce checks the list of devices, once the probes have heard all seven.
func listsEachOnce(s settings) error {
	data := filepath.Join(s.folder, "broker")
	out, err := exec.Command(s.program, "ctl", "device", "list", "--sort", "name", "--json", "--data", data).Output()
	var got []string
	for line := range bytes.Lines(out) {
		var d struct {
			Name string
			Bell bool
		}
		err = errors.Join(err, json.Unmarshal(line, &d))
		got = append(got, fmt.Sprint(d.Name, "=", d.Bell))
	}
	want := strings.Fields(`bath-heater=true bedroom-heater=true bedroom-thermometer=true cellar-meter=true controller=false
		family=false garden-thermometer=true hall-door=true kitchen-heater=true`)
	if err == nil && !slices.Equal(got, want) {
		return fmt.Errorf("got the devices %q, want %q:\n%s", got, want, out)
	}
	return err
}

// TestRemove: a home leaves nothing on someone else's broker.
func TestRemove(t *testing.T) {
	b, err := broker.New(broker.Options{NoListeners: true, SysInterval: -1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	go b.Serve(context.WithoutCancel(t.Context()))
	defer b.Close()
	url, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	h := &home{server: url, folder: t.TempDir(), pace: 20 * time.Millisecond, keepAlive: 10 * time.Second, out: io.Discard}
	if err := h.createKeys(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if err := h.open(ctx); err != nil {
		t.Fatal(err)
	}
	const messages = 7 + 7 + 5 // states, presence, and the discovery topics of Home Assistant
	wait.Until(t, "the retained messages of all devices", func() bool { return b.Stats().Retained >= messages })
	cancel()
	h.close()
	if err := remove(t.Context(), url); err != nil {
		t.Fatal(err)
	}
	if n := b.Stats().Retained; n != 0 {
		t.Errorf("%d retained messages are left", n)
	}
}
