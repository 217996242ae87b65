package history

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

func numbersBack(t *testing.T, s *Store, p Period, of Senders) (numbers []uint64) {
	t.Helper()
	p.To = time.Unix(1<<32, 0)
	must(t, s.ReadBack(t.Context(), p, &of, func(r *Record) bool {
		numbers = append(numbers, r.Number)
		return true
	}))
	return numbers
}

func set(key string) map[string]bool { return map[string]bool{key: true} }

// TestReadBackWithoutASummary reads a file that was written before there were summaries.
func TestReadBackWithoutASummary(t *testing.T) {
	s := New(Options{Dir: "testdata/format1"})
	if got := numbersBack(t, s, Period{}, Senders{Clients: set("d")}); !slices.Equal(got, []uint64{4, 3}) {
		t.Errorf("got the messages %v", got)
	}
}

func TestUserOf(t *testing.T) {
	for _, name := range []string{"", "lamp", `a"b\`, "ä\n"} {
		for _, id := range []string{"id", `","user":"other`} {
			if got := userOf(&Record{Message: *store.Online("t", nil, id, name, "", time.Now()).Message()}); got != name {
				t.Errorf("the user of %s is %q, want %q", id, got, name)
			}
		}
	}
}

func TestReadBack(t *testing.T) {
	s := New(Options{Dir: t.TempDir()})
	now := time.Unix(1_798_000_000, 0)
	for n := uint64(1); n < 12; n += 4 {
		online := store.Online(store.PresenceTopic("id"), nil, "id", "lamp", "", now).Message()
		large := bytes.Repeat([]byte{1}, blockSize) // so that each has a block
		save(t, s, now,
			Record{Message: *online, Number: n, Millis: now.UnixMilli()},
			Record{Message: packet.Message{Topic: "z", Payload: large}, Client: "id", Number: n + 1, Millis: now.UnixMilli()},
			Record{Message: packet.Message{Topic: "m", Payload: large}, Client: "other", Number: n + 2, Millis: now.UnixMilli()},
			Record{Message: packet.Message{Topic: "a", Payload: large}, Client: "id", Number: n + 3, Millis: now.UnixMilli()})
	}
	for want, got := range map[string][]uint64{
		"[12 10 8 6 4 2]": numbersBack(t, s, Period{}, Senders{Clients: set("id")}),
		"[6 4]":           numbersBack(t, s, Period{After: 2, Before: 8}, Senders{Clients: set("id")}),
		"[9 5 1]":         numbersBack(t, s, Period{}, Senders{Users: set("lamp")}),
		"[5 1]":           numbersBack(t, s, Period{Before: 9}, Senders{Topics: set(store.PresenceTopic("id"))}),
		"[11 7 3]":        numbersBack(t, s, Period{}, Senders{Topics: set("m")}),
		"[6 5 4 3]":       numbersBack(t, s, Period{After: 2, Before: 7}, *AllSenders()),
		"[]":              numbersBack(t, s, Period{}, Senders{Clients: set("lamp")}),
	} {
		if fmt.Sprint(got) != want {
			t.Errorf("got the messages %v, want %s", got, want)
		}
	}
	content, err := os.ReadFile(s.path(&s.files[0]))
	must(t, err)
	blocks, known := newDecoder().blocksWith(bytes.NewReader(content), int64(len(content)), []uint32{hashOf("other")})
	if !known || len(blocks) != 1 {
		t.Errorf("the summary names the blocks %v for one message", blocks)
	}
	content[bytes.LastIndex(content, []byte(summaryMagic))+summaryHead]++
	if _, err := newDecoder().index(bytes.NewReader(content), int64(len(content))); err == nil {
		t.Error("a damaged summary is not noticed")
	}
}
