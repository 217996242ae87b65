//go:build linux

package bench

import (
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// visit is what a sleeping device does when it wakes. Every device has a retained will.
type visit struct {
	device   string
	durable  bool
	filters  []string
	messages []*client.Message
}

// sensorVisit publishes one reading from a clean session.
func sensorVisit(n int) visit {
	v := visit{device: fmt.Sprint("sensor", n)}
	v.retain("state", 0, `{"t":21.5}`)
	return v
}

// espHomeVisit imitates ESPHome with its default settings and three sensors.
func espHomeVisit(n int) visit {
	v := visit{device: fmt.Sprint("esphome", n), durable: true}
	v.filters = []string{"bench/discover", v.topic("ping")}
	v.retain("announcement", 2, fmt.Sprintf(
		`{"ip":"192.0.2.%d","name":%q,"version":"2025.4.0","mac":"%012x","platform":"ESP32","board":"esp32dev","network":"wifi"}`,
		n, v.device, n))
	v.retain("status", 0, "online")
	for _, sensor := range []string{"temperature", "humidity", "battery"} {
		v.retain(sensor+"/config", 0, fmt.Sprintf(
			`{"dev_cla":%[1]q,"stat_cla":"measurement","name":%[1]q,"stat_t":%q,"avty_t":%q,"uniq_id":"ESPsensor%[1]s",`+
				`"dev":{"ids":"%012[4]x","name":%q,"sw":"esphome v2025.4.0","mdl":"esp32dev","mf":"espressif"}}`,
			sensor, v.topic(sensor+"/state"), v.topic("status"), n, v.device))
		v.retain(sensor+"/state", 0, "21.5")
	}
	v.retain("status", 0, "offline")
	return v
}

func (v *visit) topic(name string) string { return "bench/" + v.device + "/" + name }

// retain adds a retained message to the visit.
func (v *visit) retain(name string, qos packet.QoS, payload string) {
	v.messages = append(v.messages, &client.Message{Topic: v.topic(name), Payload: []byte(payload), QoS: qos, Retain: true})
}

// play connects the device of a visit, subscribes, publishes and disconnects.
func (x *trial) play(v visit) (err error) {
	c, err := x.connect(func(o *client.Options) {
		o.ClientID = v.device
		o.CleanStart = !v.durable
		if v.durable {
			o.SessionExpiry = time.Hour
		}
		o.Will = &packet.Will{Message: packet.Message{Topic: v.topic("status"), Payload: []byte("offline"), Retain: true}}
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Disconnect(x.ctx)) }()
	for _, filter := range v.filters {
		if _, err := c.Subscribe(x.ctx, func(*client.Received) {}, client.Filter(filter, 2)); err != nil {
			return err
		}
	}
	for _, m := range v.messages {
		if _, err := c.Publish(x.ctx, m); err != nil {
			return err
		}
	}
	return nil
}
