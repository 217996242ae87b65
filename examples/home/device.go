package main

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// device is a simulated appliance with its own MQTT connection. It publishes its state as a retained message on
// home/ROOM/KIND, and its online status on devices/ROOM/KIND/status. It receives commands on home/ROOM/KIND/set, and
// requests on home/ROOM/KIND/get.
type device struct {
	room, kind string
	state      func() any         // what it publishes, as JSON
	command    func(string) error // nil if it accepts no commands
	answer     func() string      // nil if it answers no requests

	complete bool // every state is delivered exactly once, even if the device was offline at the time
	sleeps   bool // connects only occasionally, to save battery

	private bool // its state is encrypted, so Home Assistant cannot read it
	home    *home
	line    line
	changed chan struct{} // its state has changed
	greet   chan struct{} // the device must announce itself, because it has connected or Home Assistant has started

	mu   sync.Mutex
	pull context.CancelCauseFunc
	done chan struct{}
}

// errPulled stops a device without sending a DISCONNECT.
var errPulled = errors.New("the plug was pulled")

func (d *device) name() string   { return d.room + "-" + d.kind }
func (d *device) topic() string  { return "home/" + d.room + "/" + d.kind }
func (d *device) online() string { return "devices/" + d.room + "/" + d.kind + "/status" }

// plugIn starts the device. It runs until ctx is done or the plug is pulled.
func (d *device) plugIn(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.line.mend()
	ctx, d.pull = context.WithCancelCause(ctx)
	done := make(chan struct{})
	d.done = done
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := d.run(ctx); err != nil && ctx.Err() == nil {
				d.home.say(d.name(), "%v", err)
				sleep(ctx, d.home.pace)
			}
		}
	}()
}

// pullPlug stops the device as a power cut would. The broker receives no DISCONNECT, and does not even see the
// connection close.
func (d *device) pullPlug() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.line.cut()
	d.pull(errPulled)
	<-d.done
}

// run connects the device and runs until ctx is done or it is time to sleep.
func (d *device) run(ctx context.Context) error {
	o, err := d.options()
	if err != nil {
		return err
	}
	if o.Store != nil {
		defer o.Store.Close()
	}
	c, err := client.New(o)
	if err != nil {
		return err
	}
	defer c.Close()
	awake := ctx
	if d.sleeps {
		var cancel context.CancelFunc
		awake, cancel = context.WithTimeout(ctx, 5*d.home.pace)
		defer cancel()
	}
	err = d.work(awake, c)
	if awake.Err() == nil || errors.Is(context.Cause(ctx), errPulled) {
		return err // without a DISCONNECT
	}
	last := "offline"
	if ctx.Err() == nil {
		last = "sleeping"
	}
	bye, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if _, err = c.Publish(bye, d.status(last)); err == nil {
		err = c.Disconnect(bye)
	}
	if ctx.Err() == nil {
		sleep(ctx, 20*d.home.pace)
	}
	return err
}

// options returns the client options of the device. The broker keeps the session for an hour, so that commands wait for
// the device. If the device disappears, the broker publishes its will.
func (d *device) options() (client.Options, error) {
	will := d.status("offline")
	o := client.Options{
		Servers:       []string{d.home.server},
		ClientID:      d.name(),
		SessionExpiry: time.Hour,
		KeepAlive:     d.home.keepAlive,
		AckTimeout:    d.home.keepAlive,
		MaxBackoff:    d.home.keepAlive,
		RetryConnect:  true,
		Will:          &packet.Will{Message: *will},
		Dial:          d.line.dial,
		OnMessage:     d.receive, // queued commands
		OnState: func(e client.StateEvent) {
			if e.State == client.Connected {
				wake(d.greet)
			}
		},
	}
	keys, err := d.home.encryption(d.name())
	if err != nil {
		return o, err
	}
	if keys != nil {
		o.Encryption = keys
		d.private = keys.Encrypts(d.topic())
	}
	if d.complete {
		session, err := client.OpenFile(filepath.Join(d.home.folder, d.name()), client.FileOptions{})
		if err != nil {
			return o, err
		}
		o.Store = session
	}
	return o, nil
}

// work publishes the device's state on each change and at regular intervals.
func (d *device) work(ctx context.Context, c *client.Client) error {
	connected := make(chan error, 1)
	go func() { connected <- d.connect(ctx, c) }()
	var greet chan struct{} // nil until the device can answer
	tick := time.NewTicker(d.home.pace)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-connected:
			if err != nil {
				return err
			}
			connected = nil
			greet = d.greet
		case <-greet:
			d.publish(ctx, c, d.status("online"))
			if !d.private {
				d.publish(ctx, c, d.discovery())
			}
		case <-d.changed:
		case <-tick.C:
		}
		if d.complete || (greet != nil && c.State() == client.Connected) {
			payload, err := json.Marshal(d.state())
			if err != nil {
				return err
			}
			m := &client.Message{Topic: d.topic(), Payload: payload, QoS: 1, Retain: true, ContentType: "application/json"}
			if d.complete {
				m.QoS = 2
			}
			d.publish(ctx, c, m)
		}
	}
}

// connect waits for the connection and subscribes.
func (d *device) connect(ctx context.Context, c *client.Client) error {
	err := c.Connect(ctx)
	if err == nil && d.command != nil {
		_, err = c.Subscribe(ctx, d.receive, client.Filter(d.topic()+"/set", 2))
	}
	if err == nil && d.answer != nil {
		err = c.Respond(ctx, client.Filter(d.topic()+"/get", 1), func(*client.Received) *client.Message {
			return &client.Message{Payload: []byte(d.answer()), QoS: 1}
		})
	}
	if err == nil && !d.private {
		_, err = c.Subscribe(ctx, func(m *client.Received) {
			if string(m.Payload) == "online" {
				wake(d.greet)
			}
		}, client.Filter("homeassistant/status", 1))
	}
	return err
}

// receive handles a command.
func (d *device) receive(m *client.Received) {
	if d.command == nil || m.Topic != d.topic()+"/set" {
		return
	}
	if err := d.command(string(m.Payload)); err != nil {
		d.home.say(d.name(), "%v", err)
	}
	wake(d.changed)
}

// publish sends m without waiting for the acknowledgement, so that the device keeps measuring while its network is
// down.
func (d *device) publish(ctx context.Context, c *client.Client, m *client.Message) {
	if err := c.PublishAsync(ctx, m, nil); err != nil && ctx.Err() == nil {
		d.home.say(d.name(), "%v", err)
	}
}

// status returns the device's online status message.
func (d *device) status(text string) *client.Message {
	return &client.Message{Topic: d.online(), Payload: []byte(text), QoS: 1, Retain: true}
}

// wake signals the reader of a channel, unless a signal is already pending.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
