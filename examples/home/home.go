package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/client"
)

// home holds the MQTT clients of the simulated home: the devices and the controller.
type home struct {
	server    string        // URL of the broker
	folder    string        // for keys and for readings queued while offline
	pace      time.Duration // interval between device reports; one simulated minute
	keepAlive time.Duration // a silent device counts as offline after 1.5 times this

	house      *house
	devices    map[string]*device
	controller *controller

	mu  sync.Mutex
	out io.Writer
}

// open starts the controller and the devices, which run until ctx is done. Call close afterwards to wait for them.
func (h *home) open(ctx context.Context) error {
	var err error
	if h.controller, err = startController(ctx, h); err != nil {
		return err
	}
	h.house = newHouse()
	h.devices = map[string]*device{}
	for _, d := range h.house.devices() {
		d.home = h
		d.changed = make(chan struct{}, 1)
		d.greet = make(chan struct{}, 1)
		h.devices[d.name()] = d
		d.plugIn(ctx)
	}
	go func() {
		for ctx.Err() == nil {
			sleep(ctx, h.pace)
			h.house.pass()
		}
	}()
	return nil
}

func (h *home) close() {
	for _, d := range h.devices {
		<-d.done
		d.line.mend() // unblocks calls waiting for the network
	}
	_ = h.controller.c.Close()
}

// remove removes the retained messages of a home from a broker. Home Assistant then forgets the devices.
func remove(ctx context.Context, server string) error {
	if server == "" {
		return errors.New("name the broker with -broker, before the command")
	}
	c, err := client.Dial(ctx, server, client.Options{})
	if err != nil {
		return err
	}
	topics := []string{"home/mode", "home/alarm"}
	for _, d := range newHouse().devices() {
		topics = append(topics, d.discovery().Topic, d.topic(), d.online())
	}
	for _, t := range topics {
		if _, err := c.Publish(ctx, &client.Message{Topic: t, QoS: 1, Retain: true}); err != nil {
			return err
		}
	}
	return c.Disconnect(ctx)
}

// openDoor opens or closes the front door.
func (h *home) openDoor(open bool) {
	h.house.mu.Lock()
	h.house.door = open
	h.house.mu.Unlock()
	wake(h.devices["hall-door"].changed)
}

// say prints a progress message to the terminal.
func (h *home) say(who, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fmt.Fprintf(h.out, "%s  %-16s %s\n", time.Now().Format("15:04:05"), who, printable(fmt.Sprintf(format, args...)))
}

// printable replaces the characters in text that could confuse a terminal. Use it for received text, which anybody may
// have published.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, text)
}

// remember stores the address of the broker, for the display and the phone.
func (h *home) remember() error { return os.WriteFile(h.serverFile(), []byte(h.server), 0o600) }

func (h *home) serverFile() string { return filepath.Join(h.folder, "server") }

// running finds the home that is already running in folder, so that the display or the phone can connect to it. Only
// the folder and the broker's address are set in the result.
func running(folder string) (*home, error) {
	h := &home{folder: folder}
	server, err := os.ReadFile(h.serverFile())
	if err != nil {
		return nil, fmt.Errorf("the home does not run, start it with make home: %w", err)
	}
	h.server = string(server)
	return h, nil
}
