package encryption

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/test/need"
)

// TestMemory recognizes the messages of a file, which stays short and may be damaged.
func TestMemory(t *testing.T) {
	need.Long(t)
	name := filepath.Join(t.TempDir(), "received")
	m, err := openReplayLog(name, newReplayGuard())
	if err != nil {
		t.Fatal(err)
	}
	const sent = 100_000
	for n := range uint64(sent) {
		m.add(record{kind: recordLive, sender: sender{1, 2}, number: n, value: topicHash("t"), at: 1000})
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if len(b) > slack+slack/10 {
		t.Errorf("the file has %d bytes", len(b))
	}
	b[len(b)-1] ^= 1               // the last message is damaged
	b = append(b, "incomplete"...) // by a crash
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		x := newReplayGuard()
		m, err := openReplayLog(name, x)
		if err != nil {
			t.Fatal(err)
		}
		for n := range uint64(sent - 1) {
			if x.accept(header{key: 1, sender: 2, counter: n}, "t", false, time.Now()) {
				t.Fatalf("%d is new", n)
			}
		}
		if !x.accept(header{key: 1, sender: 2, counter: sent - 1}, "t", false, time.Now()) {
			t.Error("a message that was never processed is old")
		}
		if x.accept(header{key: 1, sender: 2, counter: 5}, "t", true, time.Now()) {
			t.Error("an old retained message is accepted")
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSummaryKeepsTimes refuses a retained message that another sender has replaced, also after several restarts.
func TestSummaryKeepsTimes(t *testing.T) {
	one := header{sender: 1, counter: 2}
	two := header{sender: 2, counter: 1}
	begin := time.Unix(1000, 0)
	later := begin.Add(time.Hour)
	before := newReplayGuard()
	before.accept(header{sender: 1, counter: 1}, "t", false, begin)
	before.accept(two, "t", false, begin)
	before.accept(one, "t", false, later)
	name := filepath.Join(t.TempDir(), "received")
	if err := os.WriteFile(name, before.summarize(), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		x := newReplayGuard()
		m, err := openReplayLog(name, x)
		if err != nil {
			t.Fatal(err)
		}
		if old, current := x.accept(two, "t", true, later), x.accept(one, "t", true, later); old || !current {
			t.Errorf("the replaced message is accepted: %t, the last one: %t", old, current)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMemoryLimit(t *testing.T) {
	if longest := 2*(maxSenders+maxBlocks+maxTopics*maxWriters)*recordBytes + slack; longest > maxReplayLog/3 {
		t.Errorf("a file can have %d bytes, which is too close to the limit of %d", longest, maxReplayLog)
	}
	name := filepath.Join(t.TempDir(), "received")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, maxReplayLog+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := openReplayLog(name, newReplayGuard()); !errors.Is(err, readable.TooLarge(maxReplayLog)) {
		t.Errorf("got %v, want a refusal", err)
	}
}
