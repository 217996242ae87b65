package monitor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
)

// TestDevicesAreKept checks that a probe's devices survive a restart, a crash, and a reload that changes another field.
// If their file is damaged, the monitor learns them again.
func TestDevicesAreKept(t *testing.T) {
	b, err := broker.New(broker.Options{NoListeners: true, SysInterval: -1, Logger: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	address, err := b.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan struct{})
	serving, stop := context.WithCancel(context.Background())
	go func() {
		defer close(served)
		_ = b.Serve(serving)
	}()
	defer func() {
		stop()
		b.Close()
		<-served
	}()
	heater, err := client.New(client.Options{Servers: []string{address}, ClientID: "heater"})
	if err == nil {
		err = heater.Connect(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer heater.Close() //nolint:errcheck // a test's

	h := store(t)
	config := func(more string) *Config {
		return read(t,
			fmt.Sprintf("probes:\n  - {name: home, kind: silence, target: '%s', subscribe: home/+, silent: 1h, interval: 1s%s}\n",
				address, more))
	}
	var log bytes.Buffer
	// monitored runs a monitor until a result has the given number of devices, and then does so with another
	// configuration.
	monitored := func(devices float64, speak bool, then *Config) (first probe.Result) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		results := make(chan probe.Result, 1000)
		m := New(config(""), h, slog.New(slog.NewTextHandler(&log, nil)), func(rs []probe.Result) {
			for _, x := range rs {
				results <- x
			}
		})
		ended := make(chan error)
		go func() { ended <- m.Run(ctx) }()
		defer func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
		}()
		await := func(good func(probe.Result) bool) (r probe.Result) {
			for {
				select {
				case r = <-results:
					if good(r) {
						return r
					}
				case <-ctx.Done():
					t.Fatalf("the last run was %+v", r)
				}
			}
		}
		first = await(func(r probe.Result) bool { return !r.Missed })
		if speak {
			if _, err := heater.Publish(t.Context(), &client.Message{Topic: "home/heater", Payload: []byte("21"), QoS: 1}); err != nil {
				t.Fatal(err)
			}
		}
		await(func(r probe.Result) bool { return r.Values["devices"] == devices })
		afterCrash := New(config(""), h, quiet()).allJobs()["home"].tracker
		if got := afterCrash.ListDevices("", 10, func(*track.DeviceState) bool { return true }); len(got) != int(devices) {
			t.Errorf("a crash would leave the devices %v, want %v", got, devices)
		}
		if then != nil {
			m.SetConfig(then)
			r := await(func(r probe.Result) bool { _, connected := r.Took(probe.Connect); return connected })
			if r.Values["devices"] != devices || strings.Contains(r.Message, "new") {
				t.Errorf("after the reload the first run has %v, %q", r.Values, r.Message)
			}
		}
		return first
	}
	if r := monitored(1, true, config(", qos: 0")); r.Values["devices"] != 0 {
		t.Errorf("the first run of all has %v", r.Values)
	}
	if r := monitored(1, false, nil); r.Values["devices"] != 1 || r.Message != "" {
		t.Errorf("after the restart the first run has %v, %q", r.Values, r.Message)
	}
	files, err := filepath.Glob(filepath.Join(h.Dir(), "devices", "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the files are %v, %v", files, err)
	}
	if err := os.WriteFile(files[0], []byte("\x00\x00\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if log.Len() > 0 {
		t.Errorf("the log has\n%s", log.String())
	}
	if r := monitored(1, true, nil); r.Values["devices"] != 0 {
		t.Errorf("with a damaged file the first run has %v", r.Values)
	}
	if !strings.Contains(log.String(), "must be learned again") {
		t.Errorf("the log has\n%s", log.String())
	}
}

func TestOnlyTheOldFilesOfRemovedProbesAreDeleted(t *testing.T) {
	m := New(read(t, "probes:\n  - {name: leak, kind: value, target: 'mqtt://127.0.0.1', subscribe: leak, is: wet}\n"), store(t), quiet())
	old := time.Now().Add(-2 * unusedDevices)
	for name, want := range map[string]bool{"leak": true, "removed": false} {
		file := m.deviceFile(name).Name
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600), os.Chtimes(file, old, old))
		if err != nil {
			t.Fatal(err)
		}
		m.sweepDevices()
		if _, err := os.Stat(file); (err == nil) != want {
			t.Errorf("%s: got %v, want the file to exist: %v", name, err, want)
		}
	}
}

func TestTheCopyOfACrashIsDeleted(t *testing.T) {
	m := New(read(t, "probes:\n  - {name: leak, kind: value, target: 'mqtt://127.0.0.1', subscribe: leak, is: wet}\n"), store(t), quiet())
	dir, name := filepath.Split(m.deviceFile("leak").Name)
	leftover := filepath.Join(dir, "."+name+".123")
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(leftover, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	m.sweepDevices()
	if _, err := os.Stat(leftover); err == nil {
		t.Error("the copy is still there")
	}
}
