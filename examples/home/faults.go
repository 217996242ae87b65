package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

// story is a scripted scenario that starts the simulated home, causes failures, and checks how the home reacts.
type story struct {
	out    io.Writer
	failed int

	home    *home
	broker  *brokerProcess
	notices *notices
	phone   phone
}

// faults runs the story in a temporary folder. It returns an error if the home did not behave as it should.
func faults(ctx context.Context, program string, out io.Writer) error {
	folder, err := os.MkdirTemp("", "home")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &story{out: out}
	if err := s.begin(ctx, program, folder); err != nil {
		return err
	}
	defer s.broker.stop()
	defer s.home.close()
	defer cancel()
	s.ordinaryDay(ctx)
	s.burglar(ctx)
	s.storm(ctx)
	s.repairs(ctx)
	s.frost(ctx)
	if s.failed > 0 {
		return fmt.Errorf("%d checks failed", s.failed)
	}
	fmt.Fprintln(out, "\nThe home has recovered, and nothing was lost.")
	return ctx.Err()
}

func (s *story) begin(ctx context.Context, program, folder string) (err error) {
	if s.notices, err = openService(ctx, func(notice) {}); err != nil {
		return err
	}
	s.home = &home{folder: folder, pace: 200 * time.Millisecond, keepAlive: 2 * time.Second, out: io.Discard}
	if err = s.home.createKeys(); err != nil {
		return err
	}
	s.broker, err = startBroker(ctx, settings{program: program, folder: folder, mqttPort: 21883, httpPort: 28090}, monitoring{
		Service:  s.notices.url,
		Interval: time.Second,
		Rarely:   5 * time.Second,
		Patience: 2 * time.Second,
		Group:    100 * time.Millisecond,
	})
	if err != nil {
		return err
	}
	s.home.server = "mqtt://" + s.broker.mqtt
	if err = s.home.open(ctx); err != nil {
		return err
	}
	if s.phone, err = openPhone(ctx, s.home); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = s.phone.c.Close() })
	return s.notices.follow(ctx, s.phone.c)
}

func (s *story) ordinaryDay(ctx context.Context) {
	s.chapter("A home of %d devices starts.", len(s.home.devices))
	s.check(ctx, "a display that starts late shows every device at once", func() error {
		x, err := openDisplay(ctx, s.home)
		if err != nil {
			return err
		}
		defer x.c.Close()
		sleep(ctx, 200*time.Millisecond)
		text := x.String()
		if n := strings.Count(text, "\n"); n != len(s.home.devices) || strings.Contains(text, "offline") {
			return fmt.Errorf("it shows:\n%s", text)
		}
		return nil
	})
	s.check(ctx, "the kitchen's heater tells the phone its temperature", func() error {
		return s.answers(ctx, "kitchen")
	})
	s.check(ctx, "so does the bedroom's, but the broker cannot read it", func() error {
		return errors.Join(s.answers(ctx, "bedroom"), s.isPrivate(ctx, "home/bedroom/heater"))
	})
	s.check(ctx, "a request to a room without a heater is refused", func() error {
		_, err := s.phone.ask(ctx, "attic", 10*time.Second)
		return expect(err, "there is no heater in the attic")
	})
	s.check(ctx, "a request to a heater that sleeps ends in time", func() error {
		_, err := s.phone.ask(ctx, "bath", time.Second)
		return expect(err, "the heater in the bath has not answered within 1s: it sleeps, or it is broken")
	})
	s.check(ctx, "Home Assistant starts, and the devices introduce themselves", func() error { return s.introduced(ctx) })
	s.check(ctx, "the monitor reports no fault", func() error {
		if probes := s.notices.about("family", "firing"); len(probes) > 0 {
			return fmt.Errorf("messages about %q", probes)
		}
		return nil
	})
}

func (s *story) burglar(ctx context.Context) {
	s.chapter("Nobody is at home, and the front door opens.")
	s.check(ctx, "there is an alarm on the display, and the heating pauses", func() error {
		mode := &client.Message{Topic: "home/mode", Payload: []byte("away"), QoS: 2, Retain: true}
		if _, err := s.phone.c.Publish(ctx, mode); err != nil {
			return err
		}
		s.home.openDoor(true)
		return s.displayed(ctx, "ALARM", "off")
	})
	s.home.openDoor(false)
}

func (s *story) storm(ctx context.Context) {
	s.chapter("The battery in the garden is almost empty.")
	s.home.house.charge(7)
	s.check(ctx, "the family is notified in time", func() error { return s.notified("family", "firing", "garden battery") })
	s.chapter("Now it is empty. The kitchen's heater loses its power, and the cellar its signal.")
	s.home.devices["kitchen-heater"].pullPlug()
	s.home.devices["cellar-meter"].line.cut()
	s.home.devices["garden-thermometer"].pullPlug()
	s.check(ctx, "the family is notified of all three", func() error {
		return s.notified("family", "firing", "heaters", "meter", "thermometers")
	})
	s.check(ctx, "the heating service is notified, of the heater only", func() error {
		if others := s.notices.about("heating service", "firing"); len(others) > 1 {
			return fmt.Errorf("messages about %q", others)
		}
		return s.notified("heating service", "firing", "heaters")
	})
	s.check(ctx, "the kitchen is set to 24 °C, although its heater is off", func() error {
		return s.phone.set(ctx, "kitchen", "24")
	})
}

func (s *story) repairs(ctx context.Context) {
	s.chapter("The broker is killed, and starts again. Then everything is repaired.")
	s.broker.kill()
	s.home.devices["cellar-meter"].pullPlug() // its readings are on its own disk
	s.check(ctx, "the broker starts", func() error { return s.broker.start(ctx) })
	s.home.house.charge(100)
	for _, name := range []string{"kitchen-heater", "cellar-meter", "garden-thermometer"} {
		s.home.devices[name].plugIn(ctx)
	}
	s.check(ctx, "the heater has got its command", func() error { return s.displayed(ctx, "set to 24.0 °C") })
	s.check(ctx, "each reading of the meter has arrived once", func() error {
		s.home.house.mu.Lock()
		measured := s.home.house.readings
		s.home.house.mu.Unlock()
		return s.home.controller.complete(measured)
	})
	s.check(ctx, "everybody who was notified learns that it is over", func() error {
		return errors.Join(
			s.notified("family", "resolved", "garden battery", "heaters", "meter", "thermometers"),
			s.notified("heating service", "resolved", "heaters"))
	})
}

func (s *story) frost(ctx context.Context) {
	s.chapter("The family wants to know when the garden is cold.")
	s.check(ctx, "one command stores the rule", func() error {
		command := s.broker.alertCommand()
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	s.check(ctx, "the family is notified of the temperature", func() error {
		return s.notified("family", "firing", "garden-thermometer: temperature below")
	})
}

// answers checks that a heater answers with its temperature.
func (s *story) answers(ctx context.Context, room string) error {
	answer, err := s.phone.ask(ctx, room, 10*time.Second)
	var t float64
	if err == nil {
		err = json.Unmarshal([]byte(answer), &t)
	}
	if err == nil && (t < 10 || t > 30) {
		err = fmt.Errorf("it says %s", answer)
	}
	return err
}

// isPrivate checks that a client without keys sees a message but not its content.
func (s *story) isPrivate(ctx context.Context, topic string) error {
	c, err := client.Dial(ctx, s.home.server, client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	got := make(chan []byte, 100)
	if _, err := c.Subscribe(ctx, func(m *client.Received) { got <- m.Payload }, client.Filter(topic, 0)); err != nil {
		return err
	}
	select {
	case payload := <-got:
		if strings.Contains(string(payload), "temperature") {
			return fmt.Errorf("anybody can read %s", payload)
		}
		return nil
	case <-time.After(10 * time.Second):
		return fmt.Errorf("no message on %s", topic)
	}
}

// introduced publishes Home Assistant's start message, and checks that each device that is awake sends its discovery
// message.
func (s *story) introduced(ctx context.Context) error {
	c, err := client.Dial(ctx, s.home.server, client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	got := make(chan string, 100)
	_, err = c.Subscribe(ctx, func(m *client.Received) { got <- roomOf(strings.TrimPrefix(m.Topic, "homeassistant/")) },
		client.Subscription{Filter: "homeassistant/device/+/config", QoS: 1, RetainHandling: 2}) // only new ones
	if err != nil {
		return err
	}
	if _, err = c.Publish(ctx, &client.Message{Topic: "homeassistant/status", Payload: []byte("online"), QoS: 1}); err != nil {
		return err
	}
	missing := map[string]bool{"cellar-meter": true, "garden-thermometer": true, "hall-door": true, "kitchen-heater": true}
	for limit := time.After(10 * time.Second); len(missing) > 0; {
		select {
		case name := <-got:
			delete(missing, name)
		case <-limit:
			return fmt.Errorf("nothing from %v", slices.Sorted(maps.Keys(missing)))
		}
	}
	return nil
}

// displayed checks that a new display shows the given strings.
func (s *story) displayed(ctx context.Context, texts ...string) error {
	x, err := openDisplay(ctx, s.home)
	if err != nil {
		return err
	}
	defer x.c.Close()
	sleep(ctx, 200*time.Millisecond)
	for _, t := range texts {
		if shown := x.String(); !strings.Contains(shown, t) {
			return fmt.Errorf("the display does not show %q:\n%s", t, shown)
		}
	}
	return nil
}

// notified checks the monitor's notifications to one recipient. For each of the probes, the latest notification must
// report the given state.
func (s *story) notified(who, state string, probes ...string) error {
	got := s.notices.about(who, state)
	for _, p := range probes {
		if !slices.Contains(got, p) {
			return fmt.Errorf("%s: messages about %q, but not about %s", who, got, p)
		}
	}
	return nil
}

func expect(err error, text string) error {
	if err == nil || err.Error() != text {
		return fmt.Errorf("got %v instead of %s", err, text)
	}
	return nil
}

func (s *story) chapter(format string, args ...any) {
	fmt.Fprintf(s.out, "\n"+format+"\n", args...)
}

// check waits up to half a minute for a condition to become true, and prints the result.
func (s *story) check(ctx context.Context, what string, condition func() error) {
	begin := time.Now()
	err := condition()
	for err != nil && time.Since(begin) < 30*time.Second && ctx.Err() == nil {
		sleep(ctx, 100*time.Millisecond)
		err = condition()
	}
	if err != nil {
		s.failed++
		fmt.Fprintf(s.out, "  FAILED  %s: %v\n", what, err)
		return
	}
	fmt.Fprintf(s.out, "  ok  %5.1f s  %s\n", time.Since(begin).Seconds(), what)
}
