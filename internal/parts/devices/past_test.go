package devices

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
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

		f := feed{Table: current.New(current.Options{Bytes: 1 << 20}), history: h}
		f.kept.Store(&history.Settings{Topics: []string{"#"}})
		f.refill(t.Context())
		if latest := f.Find(x.selection())[0].Values; len(latest) != 1 {
			t.Errorf("got %d latest values, want 1", len(latest))
		}
		timeline := openChart(1)
		if err := readChart(t.Context(), h, x, timeline, now.Add(-day), now); err != nil || len(timeline.series) != 1 {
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

func TestADeviceIsUnknownWhileItsGatewayIsAway(t *testing.T) {
	gateway := &subject{traced: true, stays: []stay{{from: 30, to: 60, unknown: 10}, {from: 0, to: 20}, {from: 60, to: 90}}}
	x := &subject{entry: new(entry), gateway: gateway, traced: true}
	x.stays = []stay{{from: 80, to: 200}, {from: 0, to: 20}, {from: 30, to: 70}}
	x.markAbsentGateway()
	got := ""
	for _, g := range x.line(time.UnixMilli(0), time.UnixMilli(100)).Gaps {
		got += fmt.Sprintf("%d-%d %v; ", g.From.UnixMilli(), g.To.UnixMilli(), g.Unknown)
	}
	if want := "20-30 true; 50-60 true; 70-80 false; 90-100 true; "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
