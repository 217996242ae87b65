package current

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func anyValue(*Value) bool { return true }

// restarted returns a new table with the saved values of another.
func restarted(t *testing.T, before *Table) *Table {
	after := New(before.o)
	for s := range before.Save(anyValue) {
		text, _ := json.Marshal(s)
		var read Saved
		if err := json.Unmarshal(text, &read); err != nil || !after.Restore(&read, anyValue) {
			t.Fatalf("cannot restore %s: %v", text, err)
		}
	}
	return after
}

// inDetail lists all that the table knows about its values, apart from what Memos keeps.
func inDetail(table *Table) string {
	var all []string
	for _, v := range table.Matching(anyValue) {
		all = append(all, fmt.Sprintf("%+v %v %v %v %v", v.Reading, v.Sender, v.At, v.Failed, v.AlarmSince.IsZero()))
	}
	slices.Sort(all)
	return strings.Join(all, "\n")
}

// TestSavedValuesAndTheHistoryGiveTheSameTable saves at a random point, and has a history that reaches back to it or
// further. Several messages share a millisecond.
func TestSavedValuesAndTheHistoryGiveTheSameTable(t *testing.T) {
	texts := []string{
		`t {"a":1,"b":"x"}`, `t {"a":3}`, `t {"a":null}`, `t `, `t {"smoke":true}`, `t {"smoke":false}`, `t {"smoke":"test"}`,
		`u {"value":2,"unit":"W"}`, `u 7`, `u `, `stat/p/POWER OFF`, `tele/p/STATE {"POWER":"ON"}`,
		`tele/p/SENSOR {"DS18B20-1":{"Temperature":4}}`, `tele/p/SENSOR {"DS18B20-2":{"Temperature":5}}`,
	}
	for seed := range uint64(1000) {
		random := rand.New(rand.NewPCG(seed, 0))
		live := New(Options{Bytes: 1 << 20})
		savedAfter := random.IntN(12)
		var history []Message
		var after *Table
		for i := range 12 {
			history = append(history, message("c", texts[random.IntN(len(texts))], int64(1+i/3)))
			live.Add(history[i])
			if i == savedAfter {
				after = restarted(t, live)
			}
		}
		refill := after.Refill(anyTopic)
		for _, m := range slices.Backward(history[random.IntN(savedAfter+2):]) {
			refill.Add(m)
		}
		if got, want := inDetail(after), inDetail(live); got != want {
			t.Fatalf("seed %d: got\n%s\nwant\n%s", seed, got, want)
		}
	}
}

func TestAFullTableStillTakesTheMessagesSinceItWasSaved(t *testing.T) {
	before := New(Options{Bytes: 1 << 20})
	for i := 0; before.bytes < before.room()-1000; i++ {
		before.merge(&numbered{message("c", fmt.Sprint("t", i, " old"), 1), 1}, Sender{}, false)
	}
	after := restarted(t, before)
	refill := after.Refill(anyTopic)
	refill.SavedAt = 2
	refill.Add(message("c", "t0 new", 3))
	if got := after.Find(Selection{Topic: "t0"})[0].Values; len(got) != 1 || got[0].Text != "new" {
		t.Errorf("got %+v, want the new value", got)
	}
}

func FuzzRestore(f *testing.F) {
	f.Add(`{"filter":"t","ms":5,"entries":[{"f":"smoke","v":"true","text":true},{"kind":4,"f":"t","order":1},{"kind":2,"f":"a"}]}`)
	f.Add(`{"filter":"t","entries":[{"f":"*value:1"},{"kind":1,"f":"smoke","v":"true"},{"kind":9}]}`)
	f.Fuzz(func(t *testing.T, line string) {
		var s Saved
		_ = json.Unmarshal([]byte(line), &s)
		table := New(Options{Bytes: 1 << 20})
		table.Restore(&s, anyValue)
		table.Alarms()
		restarted(t, table).Recall(table.Memos())
		table.evict(0, func(*entry) bool { return true })
		if table.bytes != 0 {
			t.Errorf("an empty table has %d bytes", table.bytes)
		}
	})
}
