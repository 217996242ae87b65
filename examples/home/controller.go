package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// controller implements the home's automation rules:
//
//   - While the front door is open, the heating pauses.
//   - If the door opens while home/mode is away, the alarm is raised.
//   - A request to a room without a heater is refused.
//   - Each reading of the energy meter counts once.
type controller struct {
	home *home
	c    *client.Client

	mu       sync.Mutex
	heaters  map[string]string // their modes, by room
	paused   []string          // rooms
	away     bool
	open     bool // the door
	reading  int  // the latest meter reading
	missing  int
	repeated int
}

// startController returns a controller that runs until it is closed.
func startController(ctx context.Context, h *home) (*controller, error) {
	x := &controller{home: h, heaters: map[string]string{}}
	keys, err := h.encryption("controller")
	if err != nil {
		return nil, err
	}
	x.c, err = client.Dial(ctx, h.server, client.Options{
		ClientID: "controller", SessionExpiry: time.Hour, KeepAlive: h.keepAlive, MaxBackoff: h.keepAlive, Encryption: keys,
	})
	if err != nil {
		return nil, err
	}
	for filter, handle := range map[string]client.Handler{
		"home/+/heater":     x.onHeater,
		"home/hall/door":    x.onDoor,
		"home/cellar/meter": x.onReading,
		"home/mode":         x.onMode,
	} {
		if _, err := x.c.Subscribe(ctx, handle, client.Filter(filter, 2)); err != nil {
			return nil, err
		}
	}
	return x, x.c.Respond(ctx, client.Filter("home/+/heater/get", 1), x.refuse)
}

func (x *controller) onHeater(m *client.Received) {
	var s heaterState
	if json.Unmarshal(m.Payload, &s) == nil {
		x.mu.Lock()
		x.heaters[roomOf(m.Topic)] = s.Mode
		x.mu.Unlock()
	}
}

// refuse answers requests to rooms that have no heater. In any other room, the heater answers.
func (x *controller) refuse(m *client.Received) *client.Message {
	x.mu.Lock()
	defer x.mu.Unlock()
	room := roomOf(m.Topic)
	if x.heaters[room] != "" {
		return nil
	}
	return &client.Message{QoS: 1, User: []packet.UserProperty{{Key: "error", Value: "there is no heater in the " + room}}}
}

func (x *controller) onDoor(m *client.Received) {
	var s doorState
	if json.Unmarshal(m.Payload, &s) != nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if s.Open == x.open {
		return
	}
	x.open = s.Open
	if !s.Open {
		for _, room := range x.paused {
			x.publish("home/"+room+"/heater/set", "heat", false)
		}
		x.paused = nil
		x.home.say("controller", "the front door is closed, the heating continues")
		return
	}
	for room, mode := range x.heaters {
		if mode == "heat" {
			x.paused = append(x.paused, room)
			x.publish("home/"+room+"/heater/set", "off", false)
		}
	}
	x.home.say("controller", "the front door is open, the heating pauses")
	x.watch()
}

func (x *controller) onMode(m *client.Received) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.away = string(m.Payload) == "away"; !x.away {
		x.publish("home/alarm", "", true) // removes it
	}
	x.watch()
}

// watch raises the alarm if the door is open while nobody is at home; mu is held.
func (x *controller) watch() {
	if x.away && x.open {
		x.home.say("controller", "ALARM: the front door is open, and nobody is at home")
		x.publish("home/alarm", "The front door was opened at "+time.Now().Format("15:04:05")+", and nobody is at home.", true)
	}
}

func (x *controller) onReading(m *client.Received) {
	var s meterState
	if json.Unmarshal(m.Payload, &s) != nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case s.Reading <= x.reading && m.Retain: // a retained message
	case s.Reading <= x.reading:
		x.repeated++
	default:
		if x.reading > 0 {
			x.missing += s.Reading - x.reading - 1
		}
		x.reading = s.Reading
	}
}

// readings describes what has arrived from the meter.
func (x *controller) readings() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return fmt.Sprintf("%d readings, %d missing, %d repeated", x.reading, x.missing, x.repeated)
}

// complete returns an error unless each of the first n readings has arrived once.
func (x *controller) complete(n int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.reading < n || x.missing > 0 || x.repeated > 0 {
		return fmt.Errorf("%d readings were measured; %d have arrived, %d are missing, %d came twice", n, x.reading, x.missing, x.repeated)
	}
	return nil
}

// publish sends a command or a retained message. It uses QoS 2, so the message takes effect exactly once even if the
// connection breaks.
func (x *controller) publish(topic, payload string, retain bool) {
	m := &client.Message{Topic: topic, Payload: []byte(payload), QoS: 2, Retain: retain}
	if err := x.c.PublishAsync(context.Background(), m, nil); err != nil {
		x.home.say("controller", "%v", err)
	}
}

// roomOf returns the second level of a topic.
func roomOf(topic string) string { return strings.Split(topic, "/")[1] }
