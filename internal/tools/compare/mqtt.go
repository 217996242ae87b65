package compare

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// mqttService is the MQTT server of the comparison: an embedded broker, on which the server application publishes and
// subscribes without using the network.
type mqttService struct {
	transport Transport
	url       string
	broker    *broker.Broker
	served    chan error // the result of Serve
}

func startMQTT(ln net.Listener, t Transport, secure *security, reading func([]byte)) (*mqttService, error) {
	s := &mqttService{transport: t, served: make(chan error, 1)}
	l := broker.Listener{URL: "tcp://" + ln.Addr().String(), Open: ln}
	if secure != nil {
		l.URL = "tls://" + ln.Addr().String()
		l.TLS = secure.server.Clone()
	}
	started := make(chan struct{})
	var err error
	s.broker, err = broker.New(broker.Options{
		Listeners: []broker.Listener{l}, SysInterval: -1, MaxReconnects: -1, Logger: slog.New(slog.DiscardHandler),
		Events: broker.Events{Started: func() { close(started) }},
	})
	if err != nil {
		return nil, fmt.Errorf("start a broker: %w", err)
	}
	go func() { s.served <- s.broker.Serve(context.Background()) }()
	select {
	case <-started:
	case err := <-s.served:
		return nil, fmt.Errorf("start a broker: %w", err)
	}
	s.url = s.broker.Addresses()[0]
	_, err = s.broker.Subscribe(fmt.Sprintf(readingsOf, "+"), broker.SubscribeOptions{}, func(m *broker.Message) { reading(m.Payload) })
	if err != nil {
		s.close()
		return nil, fmt.Errorf("subscribe to the readings: %w", err)
	}
	return s, nil
}

func (s *mqttService) close() {
	s.broker.Close()
	<-s.served // what failed was reported by the devices
}

// ready waits until the devices have acknowledged every message that the broker has sent them.
func (s *mqttService) ready(ctx context.Context, _ int) error {
	for s.broker.Inflight() > 0 {
		if clock.Sleep(ctx, rest) != nil {
			return fmt.Errorf("wait until all commands are acknowledged: %w", ctx.Err())
		}
	}
	return nil
}

func (s *mqttService) send(ctx context.Context, payload []byte) error {
	if err := s.broker.Publish(ctx, broker.Message{Topic: commands, Payload: payload, QoS: s.transport.qos}); err != nil {
		return fmt.Errorf("publish a command: %w", err)
	}
	return nil
}

// mqttDevice is a device with this module's MQTT client.
type mqttDevice struct {
	service   *mqttService
	link      *link
	topic     string
	client    *client.Client
	connected chan struct{} // receives a value for each connection
}

func (s *mqttService) connect(ctx context.Context, name string, l *link, command func([]byte)) (device, error) {
	d := &mqttDevice{service: s, link: l, topic: fmt.Sprintf(readingsOf, name), connected: make(chan struct{}, 100)}
	o := client.Options{
		Servers: []string{s.url}, Version: s.transport.version, ClientID: name, TLS: l.tls, Dial: l.dial,
		KeepAlive: keepAlive, MinBackoff: retryAfter, MaxBackoff: retryAfter, QueueQoS0: true,
		SendAliases: -1, TopicAliasMaximum: -1,
		OnState: func(e client.StateEvent) {
			if e.State == client.Connected {
				d.connected <- struct{}{}
			}
		},
	}
	if s.transport.qos > 0 {
		o.SessionExpiry = time.Hour
	}
	if s.transport.aliases {
		o.SendAliases = 1
		o.TopicAliasMaximum = 1
	}
	var err error
	if d.client, err = client.New(o); err != nil {
		return nil, fmt.Errorf("create a device: %w", err)
	}
	if err = d.client.Connect(ctx); err == nil {
		err = d.reconnected(ctx)
	}
	if err == nil && command != nil {
		_, err = d.client.Subscribe(ctx, func(m *client.Received) { command(m.Payload) }, client.Filter(commands, s.transport.qos))
	}
	if err != nil {
		_ = d.client.Close() // the first error counts
		return nil, fmt.Errorf("connect %s: %w", name, err)
	}
	return d, nil
}

func (d *mqttDevice) report(ctx context.Context, payload []byte) error {
	d.link.sending()
	if _, err := d.client.Publish(ctx, &client.Message{Topic: d.topic, Payload: payload, QoS: d.service.transport.qos}); err != nil {
		return fmt.Errorf("publish a reading: %w", err)
	}
	return nil
}

func (d *mqttDevice) reconnected(ctx context.Context) error {
	select {
	case <-d.connected:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a connection: %w", ctx.Err())
	}
}

func (d *mqttDevice) close(ctx context.Context) {
	d.link.leave()
	if err := d.client.Disconnect(ctx); err != nil {
		_ = d.client.Close() // its session ends with the broker
	}
}

// idle simulates a device that only sends pings for the duration d. It uses a raw connection, because the client
// library would schedule pings in real time rather than simulated time.
func (s *mqttService) idle(ctx context.Context, l *link, d time.Duration) error {
	target, err := dial.Parse(s.url)
	if err != nil {
		return fmt.Errorf("idle device: %w", err)
	}
	v := &raw.Client{
		Server: target, Net: dial.Options{Dial: l.dial, TLS: l.tls}, Version: s.transport.version,
		ConnectTimeout: patience, Timeout: patience, MaxPacket: 1 << 16,
	}
	c, err := v.Connect(ctx, packet.Connect{ClientID: "idle", CleanStart: true, KeepAlive: uint16(keepAlive / time.Second)})
	if err == nil {
		_, err = c.Subscribe(ctx, s.transport.qos, commands)
	}
	for ; err == nil && d > 0; d -= keepAlive {
		l.pause(ctx, keepAlive)
		err = c.Ping(ctx)
	}
	l.leave()
	if err = errors.Join(err, v.Cleanup(ctx)); err != nil {
		return fmt.Errorf("idle device: %w", err)
	}
	return nil
}
