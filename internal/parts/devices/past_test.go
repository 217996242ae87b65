package devices

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestMessagesFromTheFutureAreNotHidden(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../forward/history/testdata/format1")); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) { // it begins in 2000, and client c has published 21.5 to b in 2026
		h := recorder.New(recorder.Options{Dir: dir})
		a := &API{history: &history.API{Messages: func() *recorder.Store { return h }}}
		x := &subject{entry: &entry{source: fromClient}, clients: map[string]bool{"c": true}}
		now := time.Now()

		latest := new(chart)
		if err := a.readLatest(t.Context(), map[*subject]*chart{x: latest}, time.Time{}); err != nil || len(latest.series) != 1 {
			t.Errorf("got %d latest values and %v, want 1", len(latest.series), err)
		}
		timeline := &chart{step: 1}
		if err := a.readChart(t.Context(), h, x, timeline, now.Add(-day), now); err != nil || len(timeline.series) != 1 {
			t.Errorf("got %d charts and %v, want 1", len(timeline.series), err)
		}
		if events, err := a.readActivity(t.Context(), h, x, &activityIn{Show: "messages"}, 0); err != nil || len(events) != 1 {
			t.Errorf("got %d events and %v, want 1", len(events), err)
		}
		signs := signsOfLife{devices: map[string]*lastSign{"b": {}}}
		signs.readHistory(t.Context(), h, "zigbee2mqtt/")
		if got := signs.devices["b"].heard; !got.Equal(now) {
			t.Errorf("the last sign of life is from %v, want %v", got, now)
		}
	})
}

func TestAValueFromTheFutureYieldsToALaterMessage(t *testing.T) {
	now := time.Now()
	c := new(chart)
	c.add(&recorder.Record{Message: packet.Message{Topic: "t", Payload: []byte("2")}, Number: 2, Millis: now.UnixMilli()})
	c.add(&recorder.Record{Message: packet.Message{Topic: "t", Payload: []byte("1")}, Number: 1, Millis: now.Add(day).UnixMilli()})
	if got := c.ranked(nil); len(got) != 1 || got[0].Value != "2" {
		t.Errorf("got %+v, want the value 2", got)
	}
}
