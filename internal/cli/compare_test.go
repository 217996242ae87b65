package cli

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/tools/compare"
)

func TestCompare(t *testing.T) {
	f := func(want int, args ...string) (out, messages string) {
		t.Helper()
		var stdout, stderr bytes.Buffer
		code := Run(t.Context(), Process{Args: append([]string{"compare"}, args...), Stdout: &stdout, Stderr: &stderr})
		if code != want {
			t.Errorf("%q: exit code %d, want %d: %s", args, code, want, stderr.String())
		}
		return stdout.String(), stderr.String()
	}
	out, _ := f(0, "--short", "--job", "report", "--transport", "mqtt5-qos1", "--transport", "http1", "--tls", "both")
	if strings.Count(out, "\n  mqtt5-qos1 ") != 2 || strings.Count(out, "\n  http1-new ") != 2 ||
		!strings.Contains(out, "\nsent, received: ") || !strings.Contains(out, "key exchange X25519 ") {
		t.Errorf("got:\n%s\nwant two rows for each transport, and a legend that names X25519", out)
	}
	out, _ = f(0, "--short", "--job", "idle", "--transport", "events", "--key-exchange", "post-quantum", "--pause", "1ms", "--json")
	var got struct {
		Results []struct {
			Transport   string
			KeyExchange string  `json:"key_exchange"`
			Pause       float64 `json:"pause_seconds"`
		}
	}
	if err := json.Unmarshal([]byte(out), &got); err != nil || len(got.Results) != 1 || got.Results[0].Transport != "events" ||
		got.Results[0].KeyExchange != "X25519MLKEM768" || got.Results[0].Pause != 0.001 {
		t.Errorf("%v in %s", err, out)
	}
	for _, c := range []struct{ flag, value, want string }{
		{"--job", "reprot", "did you mean report?"},
		{"--transport", "coap", "the names are mqtt3-qos0"},
		{"--key-exchange", "rsa", "one of x25519, post-quantum"},
		{"--tls", "yes", "one of on, off, both"},
	} {
		if _, messages := f(2, c.flag, c.value); !strings.Contains(messages, c.want) {
			t.Errorf("%s %s: %s, want %q", c.flag, c.value, messages, c.want)
		}
	}
	if _, messages := f(2, "--job", "report", "--transport", "events"); !strings.Contains(messages, "none of the selected transports") {
		t.Errorf("got %q, want an error with \"none of the selected transports\"", messages)
	}
}

// TestCompareProgress writes the number and the name of each measurement, and removes them again.
func TestCompareProgress(t *testing.T) {
	var out bytes.Buffer
	p := compareProgress{out: &out, all: 2}
	p.next("report over http1")
	p.next("report over mqtt5-qos1")
	p.clear()
	if got := out.String(); got != "\r\x1b[K1 of 2: report over http1\r\x1b[K2 of 2: report over mqtt5-qos1\r\x1b[K" {
		t.Errorf("got %q, want two progress lines, each erased afterwards", got)
	}
	jobs, err := compare.FindJobs([]string{"report"})
	if err != nil {
		t.Fatal(err)
	}
	transports, err := compare.FindTransports([]string{"mqtt5", "events"})
	if err != nil {
		t.Fatal(err)
	}
	if p := (&comparison{tls: "both"}).progress(&out, jobs, transports); p.all != 6 || p.out != nil {
		t.Errorf("%d measurements, shown %t", p.all, p.out != nil)
	}
}
