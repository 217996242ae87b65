package devices

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
)

// failingCatalog refuses one change, and passes the others to its follower.
type failingCatalog struct {
	store.Catalog
	follower func([]store.Record)
	version  uint64
	failsAt  uint64
}

func (c *failingCatalog) Follow(_ string, f func([]store.Record)) error {
	c.follower = f
	return nil
}

func (c *failingCatalog) Change(_ context.Context, change store.Change) (uint64, error) {
	c.version++
	if c.version == c.failsAt {
		return 0, errors.New("the disk is full")
	}
	c.follower(each(change.Edits, func(e store.Edit) store.Record { return store.Record{Key: e.Key, Value: e.Value, Version: c.version} }))
	return c.version, nil
}

func TestAFailedRemovalCanBeRepeated(t *testing.T) {
	for failsAt := range uint64(2) {
		t.Run(fmt.Sprint("change ", failsAt+1), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { removeTwice(startRuledHome(t), &failingCatalog{failsAt: failsAt + 1}) })
		})
	}
}

func removeTwice(h *ruledHome, catalog store.Catalog) {
	quiet := slog.New(slog.DiscardHandler)
	b := h.server.Broker()
	_, err := h.api.removed.Follow(catalog, quiet)
	h.check(err)
	privileged.Of(b).DiscardWillsOf(h.api.removed.IsLeaving)
	table, stop := visits.Start(b, nil, &h.api.removed, "", quiet)
	defer stop()
	h.api.visits = table
	h.startGateway()
	h.publish(h.clients["zigbee"], "zigbee2mqtt/cellar", `{"water_leak":true}`, true)
	h.pass(1)
	h.mustStore(watchIn{Device: "door"}, watchIn{All: "detectors"})
	h.pass(1)
	h.expect("before", "firing home: detectors")

	in := &removalIn{deviceIn: deviceIn{"zigbee"}}
	if _, err := h.api.removeDevice(h.t.Context(), h.server, in); err == nil {
		h.t.Fatal("the first attempt has succeeded, want an error")
	}
	_, err = h.api.removeDevice(h.t.Context(), h.server, in)
	h.check(err)
	delete(h.clients, "zigbee")
	h.cache = nil
	h.pass(10)
	h.expect("after", "removed home: detectors")
	ids := each(h.roster().all, func(e entry) string { return e.id() })
	slices.Sort(ids)
	if want := []string{"client:boiler", "client:chest", "client:freezer"}; !slices.Equal(ids, want) {
		h.t.Errorf("got the devices %q, want %q", ids, want)
	}
	eachRetained(b, "zigbee2mqtt/#", func(m *broker.RetainedInfo) { h.t.Errorf("got a retained message on %s, want none", m.Topic) })
}

// The first attempt ends right after it has cleared the discovery message, which alone names the device and its topics.
func TestAKilledRemovalCanBeRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := startRuledHome(t)
		b := h.server.Broker()
		catalog := &failingCatalog{failsAt: 2}
		_, err := h.api.removed.Follow(catalog, slog.New(slog.DiscardHandler))
		h.check(err)
		retain := func(name, payload string) {
			h.check(b.Publish(t.Context(), broker.Message{Topic: name, Payload: []byte(payload), QoS: 1, Retain: true}))
		}
		retain("homeassistant/sensor/shed/config",
			`{"state_topic": "shed/state", "availability_topic": "shed/status", "device": {"identifiers": ["shed"], "name": "Shed"}}`)
		retain("shed/state", "12")
		retain("shed/status", "online")
		h.pass(1)

		in := &removalIn{deviceIn: deviceIn{"Shed"}}
		if x, err := h.api.removeDevice(t.Context(), h.server, in); err == nil || len(x.Retained) != 2 {
			t.Fatalf("the first attempt: got %+v, %v; want two retained messages and an error", x, err)
		}
		retain("shed/state", "12") // as if it had not been deleted yet
		h.pass(5)
		retain("shed/status", "another device")
		h.pass(1)

		x, err := h.api.removeDevice(t.Context(), h.server, in)
		if want := []string{"shed/state"}; err != nil || !slices.Equal(x.Retained, want) {
			t.Fatalf("the second attempt deletes %q, %v; want %q", x.Retained, err, want)
		}
		if b.RetainedLevel("shed/state").Message != nil || b.RetainedLevel("shed/status").Message == nil {
			t.Error("want only the newer message to stay")
		}
		if _, err := h.api.removeDevice(t.Context(), h.server, in); err == nil {
			t.Error("a third attempt still finds the device")
		}
	})
}

func TestRemovalStepShowsNoControlCharacters(t *testing.T) {
	for name, want := range map[string][]string{"a\x03b": nil, "Ann's": {`myelin ctl device remove 'client:Ann'\''s'`}} {
		if got := removalStep(&entry{name: name, source: fromClient}).Commands; !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
