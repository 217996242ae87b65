package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
)

// live runs the home until ctx is done.
func live(ctx context.Context, s settings, out io.Writer) error {
	if err := os.MkdirAll(s.folder, 0o700); err != nil {
		return err
	}
	h := &home{server: s.server, folder: s.folder, pace: 2 * time.Second, keepAlive: 10 * time.Second, out: out}
	service, err := openService(ctx, func(n notice) { h.say(n.To, "notified: %s: %s", n.State, n.Summary) })
	if err != nil {
		return err
	}
	if err := h.createKeys(); err != nil {
		return err
	}
	var b *brokerProcess // nil if the home uses an external broker
	if s.server == "" {
		b, err = startBroker(ctx, s, monitoring{
			Service:  service.url,
			Interval: 5 * time.Second,
			Rarely:   15 * time.Second,
			Patience: 30 * time.Second,
			Group:    time.Second,
		})
		if err != nil {
			return err
		}
		defer b.stop()
		h.server = "mqtt://" + b.mqtt
	}
	if err := h.open(ctx); err != nil {
		return err
	}
	defer h.close()
	family, err := client.Dial(ctx, h.server, client.Options{ClientID: "family", KeepAlive: h.keepAlive})
	if err != nil {
		return err
	}
	defer family.Close()
	if err := service.follow(ctx, family); err != nil {
		return err
	}
	if err := h.remember(); err != nil {
		return err
	}
	defer os.Remove(h.serverFile())
	if err := welcome(out, b); err != nil {
		return err
	}
	h.day(ctx)
	fmt.Fprintln(out, "\nThe home ends.")
	return nil
}

// welcome prints the link to the web UI and some commands to try. b is nil if the home uses an external broker.
func welcome(out io.Writer, b *brokerProcess) error {
	fmt.Fprint(out, "The home runs. ")
	if b != nil {
		page, err := b.page()
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "Open the web UI in a browser. This single-use login link expires in 10 minutes:\n\n  %s\n\n", page)
	}
	fmt.Fprint(out, `Try this in a second terminal:

  bin/home display       everything on one screen
  bin/home ask kitchen   how warm is it? Also ask the bedroom, the attic, and the bath, which sleeps most of the time
  bin/home set kitchen 23
`)
	if b != nil {
		_, port, _ := strings.Cut(b.mqtt, ":")
		fmt.Fprintf(out, `  bin/myelin sub -p %s -t 'home/#' -v
                         what the broker sees: it cannot read the bedroom
  bin/myelin pub -p %[1]s -t home/mode -m away -r
                         nobody is at home. Wait until the front door opens
  %[2]s
                         an alert on a value: the garden is too cold. It appears on the page, and here
`, port, strings.Join(b.alertCommand(), " "))
		if port != "1883" {
			fmt.Fprintf(out, "\nThe broker listens on port %s, because another program uses port 1883.\n", port)
		}
	}
	_, err := fmt.Fprint(out, "\nCtrl-C ends everything. What happens:\n\n")
	return err
}

// day simulates everyday events in a loop until ctx is done: the meter loses its signal for a while, and the front door
// opens and closes.
func (h *home) day(ctx context.Context) {
	meter := h.devices["cellar-meter"]
	for ctx.Err() == nil {
		sleep(ctx, 20*time.Second)
		meter.line.cut()
		sleep(ctx, 15*time.Second)
		meter.line.mend()
		h.openDoor(true)
		sleep(ctx, 10*time.Second)
		h.openDoor(false)
		if ctx.Err() == nil {
			h.say("cellar-meter", "had no signal for 15 s: %s", h.controller.readings())
		}
	}
}
