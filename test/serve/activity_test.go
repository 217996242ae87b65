package serve

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestActivityOutlastsARestart lets a sensor fail in each way, and asks about it before and after a restart.
func TestActivityOutlastsARestart(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		const secret, own, foreign = "typed-password", "devices/freezer/state", "cold/lyon/freezer"
		s := startWithDevices(t, size)
		defer s.stop()
		s.ctl("user-add", values{"user": "freezer", "password": "secret"})
		s.ctl("user-add", values{"user": "home", "password": "secret", "kind": "app"})
		home := s.dial(0, "home", client.Options{ClientID: "home"})
		freezer := s.dial(1, "freezer", client.Options{ClientID: "freezer", MaxPacket: 200})
		var received atomic.Bool
		_, err := freezer.Subscribe(s.ctx, func(*client.Received) { received.Store(true) }, client.Filter("devices/freezer/in", 1))
		if err != nil {
			t.Fatal(err)
		}
		s.send(home, "devices/freezer/in", strings.Repeat("x", 300), false)
		s.send(home, "devices/freezer/in", "abc", false)
		answers(s, "device-activity", values{"device": "freezer", "show": "problems"}, "dropped too large 1", eventsOf)
		wait.Until(t, "the small message arrives", received.Load)
		awaitNextMillisecond(t)
		s.send(freezer, own, "-18", false)
		for range 5 {
			_, _ = freezer.Publish(s.ctx, &client.Message{Topic: foreign, Payload: []byte("-17"), QoS: 1}) // it is denied
		}
		s.leave(freezer)
		const visit = "disconnected 18/3, denied denied 5, message, dropped too large 1, connected"
		answers(s, "device-activity", values{"device": "freezer"}, visit, eventsOf)
		awaitNextMillisecond(t)
		swapped := client.Options{ClientID: "freezer", Username: secret, Password: []byte("freezer"), NoReconnect: true}
		if _, err := dialPatiently(s.ctx, s.nodes[1%size].url, swapped); err == nil {
			t.Fatal("a wrong login is accepted")
		}
		all := "refused " + packet.BadUserNameOrPassword.String() + " 1, " + visit
		answers(s, "device-activity", values{"device": "freezer"}, all, eventsOf)

		s.restart(nil)
		at := func(d time.Duration) string { return time.Now().Add(d).Format(time.RFC3339) }
		answers(s, "device-activity", values{"device": "freezer"}, all, eventsOf)
		answers(s, "device-activity", values{"device": "freezer", "at": at(0)}, all, eventsOf)
		answers(s, "device-activity", values{"device": "freezer", "at": at(-time.Hour)}, "", eventsOf)
		if got := eventsOf(s.pagedActivity("freezer")); got != all {
			t.Errorf("page by page: got %q, want %q", got, all)
		}
		for _, x := range []struct {
			ask  values
			want string
		}{
			{values{"client": "freezer"}, "no: connection refused, publisher refused, no session, too large"},
			{values{"publisher": "freezer", "topic": foreign}, "no: connection refused, publisher refused, publisher absent"},
			{values{"client": "freezer", "topic": foreign}, "no: connection refused, publisher refused, publisher absent, own topic"},
			{values{"client": "freezer", "topic": own}, "no: connection refused, published, publisher absent, own topic"},
			{
				values{"publisher": "freezer", "at": at(time.Minute)},
				"some: connection refused, publisher refused, published, publisher absent",
			},
			{values{"publisher": "freezer", "at": at(-time.Hour)}, "unknown: not confirmed, not confirmed"},
		} {
			answers(s, "why", x.ask, x.want, reasonsOf)
		}
		for _, wrong := range []values{{"topic": own}, {"client": "freezer", "at": "noon"}, {"client": "freezer", "at": at(time.Hour)}} {
			err := api.Local(s.dataOf(0)).Call(s.ctx, operation("why"), wrong, new(values))
			if api.ProblemOf(err).Status != http.StatusBadRequest {
				t.Errorf("why %v: got %v, want a bad request", wrong, err)
			}
		}
		file := filepath.Join(s.dataOf(1), "activity.jsonl")
		if text, err := os.ReadFile(file); !strings.Contains(string(text), foreign) || strings.Contains(string(text), secret) {
			t.Errorf("got %s and %v, want the denied topic, and not the typed user name", text, err)
		}

		s.ctl("device-remove", values{"device": "freezer"})
		s.ctl("user-add", values{"user": "freezer", "password": "secret"})
		answers(s, "device-activity", values{"device": "freezer"}, "", eventsOf)
		s.stop()
		if text, err := os.ReadFile(file); err != nil || strings.Contains(string(text), "freezer") {
			t.Errorf("after the removal: got %s and %v, want a file without the device", text, err)
		}
	})
}

// TestActivityHasTheOutcomesOfCommands sends commands to an offline pump, and withdraws one of them.
func TestActivityHasTheOutcomesOfCommands(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := startWithDevices(t, size)
		defer s.stop()
		s.ctl("user-add", values{"user": "pump", "password": "secret"})
		s.ctl("subscribe", values{"client_id": "pump", "filter": "devices/pump/#", "qos": 1, "create": true, "user": "pump"})
		publish := func(level, payload string, track bool) (answer api.Published) {
			v := values{"topic": "devices/pump/" + level, "payload": payload, "qos": 1, "track": track}
			wait.NoError(t, "publishing", func() error { return api.Local(s.dataOf(0)).Call(s.ctx, operation("publish"), v, &answer) })
			awaitNextMillisecond(t)
			return answer
		}
		wrong := publish("firmware", "1.9", true)
		publish("set", "stop", false)
		publish("firmware", "2.0", true)
		publish("set", "start", true)
		s.ctl("withdraw-tracked", values{"id": wrong.ID})

		const states = "[waiting] start, [waiting] 2.0, [outcome unknown] stop, [dropped: withdrawn] 1.9"
		want := strings.ReplaceAll(states, "] ", "] from $api/control socket: ")
		textsOf := func(l devices.DeviceActivity) string {
			var all []string
			for _, e := range l.Items {
				if e.Kind == "command" {
					all = append(all, e.InWords().(devices.DeviceEvent).Text)
				}
			}
			return strings.Join(all, ", ")
		}
		answers(s, "device-activity", values{"device": "pump"}, want, textsOf)
		answers(s, "device-activity", values{"device": "pump", "at": time.Now().Add(-time.Hour).Format(time.RFC3339)}, "", textsOf)
		if got := textsOf(s.pagedActivity("pump")); got != want {
			t.Errorf("page by page: got %q, want %q", got, want)
		}
	})
}

// awaitNextMillisecond separates two events, because the history rounds its times.
func awaitNextMillisecond(t *testing.T) {
	start := time.Now()
	wait.Until(t, "the clock advances", func() bool { return time.Since(start) > 2*time.Millisecond })
}

func eventsOf(l devices.DeviceActivity) string {
	var all []string
	for _, e := range l.Items {
		text := e.Kind
		if e.Count > 0 {
			text += fmt.Sprint(" ", e.Reason, " ", e.Count)
		}
		if e.PayloadIn != nil {
			text += fmt.Sprint(" ", *e.PayloadIn, "/", *e.PayloadOut)
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// pagedActivity reads the activity of a device in pages of one event.
func (s *site) pagedActivity(device string) devices.DeviceActivity {
	var all devices.DeviceActivity
	for {
		var page devices.DeviceActivity
		v := values{"device": device, "limit": 1, "cursor": all.Next}
		must(api.Local(s.dataOf(0)).Call(s.ctx, operation("device-activity"), v, &page))
		all.Items = append(all.Items, page.Items...)
		all.Next = page.Next
		if all.Next == "" {
			return all
		}
	}
}

// reasonsOf returns the verdict and the reasons of an answer, and any advice that misleads the owner of a sensor.
func reasonsOf(d diagnose.Delivery) string {
	var all []string
	for _, r := range d.Reasons {
		all = append(all, r.Reason)
		if strings.Contains(r.Hint, "firewall") || strings.Contains(r.Hint, "must subscribe") {
			all = append(all, r.Hint)
		}
	}
	return d.Gets + ": " + strings.Join(all, ", ")
}
