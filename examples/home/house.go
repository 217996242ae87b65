package main

import (
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"
)

// house is the environment that the devices measure and control: heated rooms that cool down, a door, and electricity.
type house struct {
	mu       sync.Mutex
	rooms    map[string]*room
	door     bool    // open
	minutes  int     // since the start
	battery  float64 // of the thermometer in the garden, in percent
	readings int     // of the meter
	energy   float64 // kWh
}

type room struct {
	temperature, target float64
	off                 bool
}

const (
	outdoors         = 4.0
	coldest, hottest = 5.0, 30.0 // set points
)

func newHouse() *house {
	return &house{battery: 100, energy: 1204, rooms: map[string]*room{
		"kitchen": {temperature: 19.5, target: 21},
		"bath":    {temperature: 22.5, target: 23},
		"bedroom": {temperature: 17, target: 17.5},
	}}
}

// pass advances the simulation by one minute.
func (h *house) pass() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.minutes++
	for _, r := range h.rooms {
		r.temperature -= (r.temperature - outdoors) / 400
		if r.heats() {
			r.temperature += 0.15
		}
	}
	h.battery = max(1, h.battery-0.05)
}

// garden returns the temperature in the garden, which rises and falls with the clouds. The caller holds mu.
func (h *house) garden() float64 { return outdoors + math.Sin(float64(h.minutes)/10) }

func (r *room) heats() bool { return !r.off && r.temperature < r.target }

// charge sets the battery level of the garden thermometer.
func (h *house) charge(percent float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.battery = percent
}

// devices returns everything in the house that has a connection.
func (h *house) devices() []*device {
	return []*device{
		h.heater("kitchen"),
		h.heater("bath"),
		h.heater("bedroom"),
		h.thermometer("bedroom", func() float64 { return h.rooms["bedroom"].temperature }, func() float64 { return 100 }),
		h.thermometer("garden", h.garden, func() float64 { return h.battery }),
		h.frontDoor(),
		h.meter(),
	}
}

// heaterState is what a heater publishes.
type heaterState struct {
	Temperature float64 `json:"temperature"`
	Target      float64 `json:"target"`
	Mode        string  `json:"mode"`   // heat or off
	Action      string  `json:"action"` // heating, idle or off
}

// heater returns the device that heats the named room. It accepts three commands: "heat", "off", or a target
// temperature.
func (h *house) heater(name string) *device {
	r := h.rooms[name]
	return &device{
		room: name, kind: "heater",
		sleeps: name == "bath",
		state: func() any {
			h.mu.Lock()
			defer h.mu.Unlock()
			s := heaterState{Temperature: tenth(r.temperature), Target: r.target, Mode: "heat", Action: "idle"}
			switch {
			case r.off:
				s.Mode = "off"
				s.Action = "off"
			case r.heats():
				s.Action = "heating"
			}
			return s
		},
		command: func(text string) error {
			h.mu.Lock()
			defer h.mu.Unlock()
			switch text {
			case "heat", "off":
				r.off = text == "off"
				return nil
			}
			t, err := strconv.ParseFloat(text, 64)
			if err != nil {
				return fmt.Errorf("unknown command %.20q", text)
			}
			if !(t >= coldest && t <= hottest) {
				return fmt.Errorf("%v °C is not between %v and %v", t, coldest, hottest)
			}
			r.target = t
			return nil
		},
		answer: func() string {
			h.mu.Lock()
			defer h.mu.Unlock()
			return strconv.FormatFloat(tenth(r.temperature), 'f', 1, 64)
		},
	}
}

// thermometerState is what a thermometer publishes.
type thermometerState struct {
	Temperature float64 `json:"temperature"`
	Battery     int     `json:"battery"` // percent
}

func (h *house) thermometer(room string, temperature, battery func() float64) *device {
	return &device{
		room: room, kind: "thermometer",
		state: func() any {
			h.mu.Lock()
			defer h.mu.Unlock()
			return thermometerState{tenth(temperature()), int(math.Ceil(battery()))}
		},
	}
}

// doorState is what the front door publishes.
type doorState struct {
	Open bool `json:"open"`
}

func (h *house) frontDoor() *device {
	return &device{
		room: "hall", kind: "door",
		state: func() any {
			h.mu.Lock()
			defer h.mu.Unlock()
			return doorState{h.door}
		},
	}
}

// meterState is what the meter publishes. Readings are numbered, so gaps can be detected.
type meterState struct {
	Reading int     `json:"reading"`
	Power   int     `json:"power"`  // W
	Energy  float64 `json:"energy"` // kWh
}

// meter returns the electricity meter, which sits in the cellar and has a poor signal. Its readings are used for
// billing, so none may be lost.
func (h *house) meter() *device {
	last := time.Now()
	return &device{
		room: "cellar", kind: "meter",
		complete: true,
		state: func() any {
			h.mu.Lock()
			defer h.mu.Unlock()
			power := 210
			for _, r := range h.rooms {
				if r.heats() {
					power += 900
				}
			}
			h.readings++
			h.energy += float64(power) / 1000 * time.Since(last).Hours()
			last = time.Now()
			return meterState{h.readings, power, math.Round(h.energy*10000) / 10000}
		},
	}
}

func tenth(x float64) float64 { return math.Round(10*x) / 10 }
