package loglimit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
)

// journal is a log with methods to check its lines.
type journal struct {
	*slog.Logger
	t   *testing.T
	mu  sync.Mutex
	out bytes.Buffer
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.out.Write(p)
}

// within runs f with a log and a simulated clock.
func within(t *testing.T, f func(j *journal)) {
	synctest.Test(t, func(t *testing.T) {
		j := &journal{t: t}
		j.Logger = slog.New(New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelDebug})))
		defer Close(j.Logger)
		f(j)
	})
}

// lines returns the lines written since the last call.
func (j *journal) lines() []string {
	synctest.Wait()
	j.mu.Lock()
	defer j.mu.Unlock()
	defer j.out.Reset()
	return strings.Split(strings.TrimSuffix(j.out.String(), "\n"), "\n")
}

// remembered returns the number of entries in the limiter.
func (j *journal) remembered() (clients, kinds, counts int) {
	l := j.Handler().(*Handler).limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all, len(l.kinds), len(l.pending)
}

// wrote compares the lines written since the last call with regular expressions.
func (j *journal) wrote(want ...string) {
	j.t.Helper()
	lines := j.lines()
	for i, line := range lines {
		if len(lines) != len(want) || !regexp.MustCompile(want[i]).MatchString(line) {
			j.t.Errorf("%d lines, want %d as %q:\n%s", len(lines), len(want), want, strings.Join(lines[:min(len(lines), 20)], "\n"))
			return
		}
	}
}

// TestMisbehavingDevices checks that a device with repeated errors causes one line, and a count every hour.
func TestMisbehavingDevices(t *testing.T) {
	for _, x := range []struct {
		name  string
		every time.Duration
		line  func(log *slog.Logger, i int)
	}{
		{"health check", 2 * time.Second, func(log *slog.Logger, i int) {
			log.Warn("connection refused", "client", "", "address", fmt.Sprint("192.0.2.7:", 1024+i), "code", "Unspecified error (0x80)",
				"err", fmt.Sprintf("read: read tcp 192.0.2.1:1883->192.0.2.7:%d: read: connection reset by peer", 1024+i))
		}},
		{"wrong password", time.Second, func(log *slog.Logger, i int) {
			log.With("user", "ada", "client", "lamp", "address", fmt.Sprintf("[2001:db8::%x]:%d", i, 1024+i)).
				Warn("authentication refused", "code", "Bad user name or password (0x86)", "err", "wrong password")
		}},
		{"denied publish", 5 * time.Second, func(log *slog.Logger, i int) {
			log.Warn("message dropped", "client", "lamp", "address", fmt.Sprint("192.0.2.7:", 1024+i), "why",
				"not authorized", "topic", fmt.Sprint("t/", i))
		}},
		{"keep alive", 90 * time.Second, func(log *slog.Logger, i int) {
			log.Info("keep alive timeout", "client", "lamp", "address", fmt.Sprint("192.0.2.7:", 1024+i))
		}},
		{"expired certificate", 10 * time.Second, func(log *slog.Logger, i int) {
			log.Warn("connection refused", "address", fmt.Sprint("192.0.2.7:", 1024+i), "err",
				fmt.Errorf("tls handshake: %w",
					errors.New("x509: certificate has expired: current time "+time.Now().
						Format(time.RFC3339)+" is after 2020-01-01T00:00:00Z")))
		}},
	} {
		t.Run(x.name, func(t *testing.T) {
			within(t, func(j *journal) {
				n := 0
				for began := time.Now(); time.Since(began) < 10*time.Minute; time.Sleep(x.every) {
					x.line(j.Logger, n)
					n++
				}
				j.wrote("address=.*1024")
				time.Sleep(time.Hour)
				j.wrote(fmt.Sprintf("address=.*1024.* left_out=%d within=1h0m0s$", n-1))
				x.line(j.Logger, n)
				time.Sleep(time.Hour)
				j.wrote("left_out=1 ")
				time.Sleep(2 * time.Hour)
				x.line(j.Logger, n)
				j.wrote(fmt.Sprint("address=.*", 1024+n)) // forgotten, so it is logged again
			})
		})
	}
}

// TestOtherLines checks that a different client, address, message or reason makes a different line.
func TestOtherLines(t *testing.T) {
	within(t, func(j *journal) {
		line := func(message, client, address, code, err string) {
			j.Warn(message, "client", client, "address", address, "code", code, "err", err)
		}
		for range 3 {
			line("packet refused", "a", "192.0.2.1:1", "Malformed packet (0x81)", "bad")
			line("packet refused", "b", "192.0.2.1:1", "Malformed packet (0x81)", "bad")
			line("packet refused", "a", "192.0.2.2:1", "Malformed packet (0x81)", "worse")
			line("packet refused", "a", "192.0.2.1:1", "Protocol error (0x82)", "bad")
			line("connection refused", "a", "192.0.2.1:1", "Protocol error (0x82)", "bad")
			line("connection refused", "a", "192.0.2.1:1", "Unspecified error (0x80)", "reset")
			line("connection refused", "a", "192.0.2.1:1", "Unspecified error (0x80)", "timeout")
			line("connection refused", "a", "unix", "Unspecified error (0x80)", "timeout")
		}
		if n := len(j.lines()); n != 8 {
			t.Errorf("%d lines, want 8", n)
		}
	})
}

// TestNeverLeftOut checks that debug lines, audit lines and errors of the program are all logged.
func TestNeverLeftOut(t *testing.T) {
	within(t, func(j *journal) {
		for range 50 {
			j.Debug("authenticated", "client", "a", "address", "192.0.2.1:1")
			j.Info("audit", "address", "192.0.2.1:1", "operation", "x")
			j.Info("configuration reloaded")
			j.Error("the state of a message cannot be stored", "client", "a")
		}
		if n := len(j.lines()); n != 200 {
			t.Errorf("%d lines, want 200", n)
		}
	})
}

var counted = regexp.MustCompile(`left_out=(\d+)`)

// account returns the number of lines and the number of events that they report.
func account(lines []string) (written, events int) {
	for _, line := range lines {
		if m := counted.FindStringSubmatch(line); m != nil {
			n, _ := strconv.Atoi(m[1])
			events += n
		} else {
			events++
		}
	}
	return len(lines), events
}

// TestManyClients checks that of many clients with the same error the first ones are named and the others counted
// together, that the numbers add up, and that the memory is limited.
func TestManyClients(t *testing.T) {
	need.Long(t)
	need.NoRace(t)
	for _, x := range []struct {
		name  string
		most  int // lines in an hour, including counts
		event func(i int) (client, address, code string)
	}{
		{"fleet", 2*maxNamed + 2, func(i int) (string, string, string) {
			return fmt.Sprint("lamp", i%5000), fmt.Sprintf("10.0.%d.%d:%d", i%5000/250, i%250, i%60000), "wrong password"
		}},
		{"fleet behind one address", 2*maxOfAddress + 2, func(i int) (string, string, string) {
			return fmt.Sprint("lamp", i%30), fmt.Sprint("192.0.2.1:", i%60000), "wrong password"
		}},
		{"changing identifier", maxOnce + 2, func(i int) (string, string, string) {
			return fmt.Sprint("random", i), fmt.Sprint("192.0.2.1:", i%60000), "wrong password"
		}},
		{"everything changes", 5000, func(i int) (string, string, string) {
			return fmt.Sprint("random", i), fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255), fmt.Sprint("reason ", i%1000)
		}},
	} {
		t.Run(x.name, func(t *testing.T) {
			within(t, func(j *journal) {
				const events = 100_000
				for i := range events {
					client, address, code := x.event(i)
					j.Warn("connection refused", "client", client, "address", address, "code", code)
				}
				if clients, kinds, counts := j.remembered(); clients > maxAll || kinds > maxReasons+1 || counts > 2*maxAll {
					t.Errorf("%d clients, %d kinds and %d counts are remembered", clients, kinds, counts)
				}
				time.Sleep(period)
				if written, n := account(j.lines()); n != events || written > x.most {
					t.Errorf("%d lines stand for %d events, want at most %d for %d", written, n, x.most, events)
				}
				time.Sleep(2 * period)
				if clients, kinds, counts := j.remembered(); clients+kinds+counts > 0 {
					t.Errorf("later %d clients, %d kinds and %d counts are remembered", clients, kinds, counts)
				}
			})
		})
	}
}

// TestConcurrentCountsAddUp checks the counts while several goroutines are logging, and the log is closed meanwhile.
func TestConcurrentCountsAddUp(t *testing.T) {
	within(t, func(j *journal) {
		var wg sync.WaitGroup
		const loops, each = 8, 2000
		for range loops {
			wg.Go(func() {
				for i := range each {
					j.Warn("connection refused", "client", fmt.Sprint(i%50), "address", fmt.Sprintf("192.0.2.%d:1", i%7))
					if i%500 == 0 {
						time.Sleep(period)
					}
				}
			})
		}
		time.Sleep(3*period + time.Minute)
		Close(j.Logger)
		wg.Wait()
		if _, n := account(j.lines()); n != loops*each {
			t.Errorf("the lines stand for %d events, want %d", n, loops*each)
		}
	})
}

// TestWords checks that errors which differ only in their values are equal.
func TestWords(t *testing.T) {
	same := hashErrorText(`read tcp 192.0.2.1:1883->192.0.2.7:4711: topic "a b": reset`)
	if other := hashErrorText(`read tcp 192.0.2.1:1883->192.0.2.9:1: topic "c 7 d": reset`); other != same {
		t.Error("values make a difference")
	}
	if other := hashErrorText(`read tcp 192.0.2.1:1883->192.0.2.9:1: topic "c": timeout`); other == same {
		t.Error("words make no difference")
	}
}

// TestFewClientsBehindOneAddress checks that each client is named if it tries again.
func TestFewClientsBehindOneAddress(t *testing.T) {
	within(t, func(j *journal) {
		for i := range 10 * 15 {
			j.Warn("connection refused", "client", fmt.Sprint("lamp", i%15, ";"), "address", "192.0.2.1:1", "err", "wrong password")
		}
		log := strings.Join(j.lines(), "\n")
		for i := range 15 {
			if want := fmt.Sprint("client=lamp", i, ";"); !strings.Contains(log, want) {
				t.Errorf("no %q in\n%s", want, log)
			}
		}
	})
}

// TestClose checks that counts are logged when the log is closed, and that no line is left out afterwards.
func TestClose(t *testing.T) {
	within(t, func(j *journal) {
		for range 3 {
			j.Warn("connection refused", "address", "192.0.2.1:1")
		}
		for range burst + 5 {
			j.Warn("accept failed")
		}
		j.lines()
		time.Sleep(time.Minute)
		Close(j.Logger)
		j.wrote("connection refused.* left_out=2 within=1m0s", "accept failed.* left_out=5 ")
		j.Warn("connection refused", "address", "192.0.2.1:1")
		j.wrote("connection refused")
	})
}

// TestLongTexts checks that long texts of clients are truncated.
func TestLongTexts(t *testing.T) {
	within(t, func(j *journal) {
		long := strings.Repeat("ä", 60_000)
		for range 2 {
			j.Warn("connection refused", "client", long, "address", "192.0.2.1:1", "err", errors.New(long))
		}
		j.lines()
		time.Sleep(period)
		if lines := j.lines(); len(lines) != 1 || len(lines[0]) > 3*maxKept {
			t.Errorf("%d lines, the first has %d bytes", len(lines), len(lines[0]))
		}
	})
}

// TestLogLimit checks that a message about the program which is repeated very often is limited, that the log says how
// many lines are missing, and that other messages are not affected.
func TestLogLimit(t *testing.T) {
	within(t, func(j *journal) {
		for range 5000 {
			j.With("listener", "x").Warn("accept failed")
		}
		j.Info("stopped")
		if n := len(j.lines()); n != burst+1 {
			t.Errorf("%d lines, want %d", n, burst+1)
		}
		time.Sleep(time.Second)
		for range 5000 {
			j.WithGroup("g").Warn("accept failed")
		}
		if lines := j.lines(); len(lines) != rate || !strings.Contains(lines[0], "left_out=4800") {
			t.Errorf("%d lines, want %d, the first with left_out=4800:\n%s", len(lines), rate, lines[0])
		}
	})
}

// BenchmarkRefused simulates a flood of rejected connections.
func BenchmarkRefused(b *testing.B) {
	refuse := func(log *slog.Logger, address string) {
		log.Warn("connection refused", "client", "", "address", address, "code", "Unspecified error (0x80)", "err",
			"read: connection reset by peer")
	}
	addresses := make([]string, 5000)
	for i := range addresses {
		addresses[i] = fmt.Sprintf("10.0.%d.%d:4711", i/250, i%250)
	}
	for _, x := range []struct {
		name string
		log  *slog.Logger
		n    int
	}{
		{"written", slog.New(slog.NewTextHandler(io.Discard, nil)), 1},
		{"one address", slog.New(New(slog.NewTextHandler(io.Discard, nil))), 1},
		{"many addresses", slog.New(New(slog.NewTextHandler(io.Discard, nil))), len(addresses)},
	} {
		b.Run(x.name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				refuse(x.log, addresses[i%x.n])
			}
		})
		Close(x.log)
	}
}

func TestNoChangeOfAKnownCallerIsLeftOut(t *testing.T) {
	var text strings.Builder
	log, end := Wrap(slog.New(slog.NewTextHandler(&text, nil)))
	defer end()
	for range 2 * burst {
		log.Info("audit", "who", "webapp", "address", "192.0.2.1:1")
	}
	if got := strings.Count(text.String(), "who=webapp"); got != 2*burst {
		t.Errorf("got %d lines, want %d", got, 2*burst)
	}
}
