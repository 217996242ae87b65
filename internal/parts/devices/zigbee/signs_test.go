package zigbee

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
)

func TestARepeatIsNoSignOfLife(t *testing.T) {
	// Each event is a letter and a second: s for the gateway's state, m for a message, r for a rename.
	for events, want := range map[string]int64{
		"m10":                     10,
		"s10 m11":                 0,
		"s10 m71":                 71,
		"s10 m11 m12":             12,
		"m10 s100 m101":           10,
		"m10 s100 m101 s102":      10, // zigbee2mqtt repeats its state two seconds after its start
		"m10 s100 m101 s130 m131": 10,
		"m10 r100 m100":           10,
		"m10 r100 m100 m200":      200,
	} {
		var s signsOfLife
		name := "first"
		s.follow("z/", []listedDevice{{Name: name, Address: "0x1"}}, time.Time{})
		for _, event := range strings.Fields(events) {
			var second int64
			if _, err := fmt.Sscan(event[1:], &second); err != nil {
				t.Fatal(err)
			}
			switch at := time.Unix(second, 0); event[0] {
			case 's':
				s.note(signal{nil, at})
			case 'm':
				s.note(signal{s.devices["z/"+name], at})
			case 'r':
				name = "second"
				s.follow("z/", []listedDevice{{Name: name, Address: "0x1"}}, at)
			}
		}
		if got := max(s.devices["z/"+name].heard.Unix(), 0); got != want {
			t.Errorf("%s: heard at %d, want %d", events, got, want)
		}
	}
}

func TestASignOfLifeIsNeverInTheFuture(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../../forward/history/testdata/format1")); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // it begins in 2000, and client c has published 21.5 to b in 2026
		signs := signsOfLife{devices: map[string]*lastSign{"b": {}}}
		signs.readHistory(t.Context(), recorder.New(recorder.Options{Dir: dir}), DefaultBase)
		if got := signs.devices["b"].heard; !got.Equal(time.Now()) {
			t.Errorf("the last sign of life is from %v, want %v", got, time.Now())
		}
	})
}
