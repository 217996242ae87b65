package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

// display is the tablet on the wall. It stores nothing: when it starts, it gets the full state from retained messages.
type display struct {
	c       *client.Client
	changed chan struct{}

	mu     sync.Mutex
	states map[string]string // by topic
}

func openDisplay(ctx context.Context, h *home) (*display, error) {
	keys, err := h.encryption("display")
	if err != nil {
		return nil, err
	}
	x := &display{changed: make(chan struct{}, 1), states: map[string]string{}}
	x.c, err = client.Dial(ctx, h.server, client.Options{ClientID: "display", Encryption: keys})
	if err != nil {
		return nil, err
	}
	_, err = x.c.Subscribe(ctx, func(m *client.Received) {
		x.mu.Lock()
		defer x.mu.Unlock()
		topic := printable(m.Topic)
		x.states[topic] = printable(string(m.Payload))
		if len(m.Payload) == 0 {
			delete(x.states, topic)
		}
		wake(x.changed)
	}, client.Filter("home/+/+", 1), client.Filter("devices/+/+/status", 1), client.Filter("home/alarm", 1), client.Filter("alerts/+/+", 1))
	return x, err
}

// show redraws the display whenever something changes, until ctx is done.
func (x *display) show(ctx context.Context, out io.Writer, before string) error {
	for {
		sleep(ctx, 200*time.Millisecond) // batch several changes
		if _, err := io.WriteString(out, before+x.String()); err != nil {
			return err
		}
		select {
		case <-x.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// String returns what the display shows.
func (x *display) String() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 3, ' ', 0)
	for _, topic := range slices.Sorted(maps.Keys(x.states)) {
		device, ok := strings.CutPrefix(topic, "home/")
		if !ok || topic == "home/alarm" {
			continue
		}
		room, kind, _ := strings.Cut(device, "/")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", room, kind, describe(kind, x.states[topic]), x.states["devices/"+device+"/status"])
	}
	_ = w.Flush() // writing to a Builder cannot fail
	if alarm := x.states["home/alarm"]; alarm != "" {
		fmt.Fprintf(&b, "\nALARM: %s\n", alarm)
	}
	return b.String()
}

// describe returns the state of a device in plain language.
func describe(kind, state string) string {
	var s struct { // the fields of all kinds
		Temperature, Target, Energy float64
		Battery, Power, Reading     int
		Action                      string
		Open                        bool
	}
	if err := json.Unmarshal([]byte(state), &s); err != nil {
		return state
	}
	switch kind {
	case "heater":
		return fmt.Sprintf("%.1f °C, set to %.1f °C, %s", s.Temperature, s.Target, s.Action)
	case "thermometer":
		return fmt.Sprintf("%.1f °C, battery %d %%", s.Temperature, s.Battery)
	case "door":
		if s.Open {
			return "open"
		}
		return "closed"
	case "meter":
		return fmt.Sprintf("%d W, %.4f kWh, reading %d", s.Power, s.Energy, s.Reading)
	default:
		return state
	}
}
