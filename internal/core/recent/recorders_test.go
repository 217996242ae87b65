package recent

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
)

func TestWhichMessageIsRecorded(t *testing.T) {
	type message struct {
		second int64
		topic  string
		size   int
	}
	const s = time.Second
	long := strings.Repeat("x", TextBytes-1)
	for name, x := range map[string]struct {
		sent []message
		want event.LastSent
	}{
		"none":             {nil, event.LastSent{Quiet: 10 * s}},
		"the last":         {[]message{{1, "a", 900}, {7, "b", 2}}, event.LastSent{Quiet: 3 * s, Topic: "b", Size: 2, Before: 3 * s}},
		"survived before":  {[]message{{1, "a", 2}, {9, "a", 3}}, event.LastSent{Quiet: s}},
		"larger this time": {[]message{{1, "a", 2}, {9, "a", 900}}, event.LastSent{Quiet: s, Topic: "a", Size: 900, Before: s}},
		"long topic":       {[]message{{9, long + "äöü", 2}}, event.LastSent{Quiet: s, Topic: long, Size: 2, Before: s}},
		"amid a stream": {
			[]message{{1, "a", 2}, {7, "b", 2}, {9, "a", 2}}, event.LastSent{Quiet: s, Topic: "b", Size: 2, Before: 3 * s},
		},
		"the largest of a burst": {
			[]message{{9, "a", 300}, {9, "b", 900}, {9, "c", 2}}, event.LastSent{Quiet: s, Topic: "b", Size: 900, Several: true, Before: s},
		},
	} {
		var all Recorders[int]
		all.Start(1, 0, 1)
		for _, m := range x.sent {
			all.Note(1, []byte(m.topic), m.size, false, m.second*1e9)
		}
		if got := all.Stop(1, 10e9); *got != x.want {
			t.Errorf("%s: got %+v, want %+v", name, *got, x.want)
		}
	}
}

func TestRecordingIsBounded(t *testing.T) {
	var all Recorders[int]
	for key := range 3 {
		all.Start(key, 0, 2)
	}
	topic := []byte("a")
	if all.Note(0, topic, 1, false, 0) || all.Stop(0, 0) != nil {
		t.Error("the oldest of three connections is recorded, want a limit of two")
	}
	noted := 0
	for noted <= maxRecorded && all.Note(1, topic, 1, false, 0) {
		noted++
	}
	if noted != maxRecorded || all.Stop(1, 0) != nil {
		t.Errorf("got %d recorded messages, want %d and then no result", noted, maxRecorded)
	}
	if all.Stop(2, 0) == nil || all.order.Len() != 0 {
		t.Errorf("%d recorders are left, want a result for the newest connection and then none", all.order.Len())
	}
}
