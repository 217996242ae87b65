package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// phone asks heaters for their temperature and sets it.
type phone struct{ c *client.Client }

func openPhone(ctx context.Context, h *home) (phone, error) {
	keys, err := h.encryption("phone")
	if err != nil {
		return phone{}, err
	}
	// Responses arrive on a topic under response/ and the client ID.
	id := "phone/" + strconv.Itoa(os.Getpid())
	c, err := client.Dial(ctx, h.server, client.Options{ClientID: id, Encryption: keys, MaxBackoff: h.keepAlive})
	return phone{c}, err
}

// hangUp sends a DISCONNECT, without which the broker would report a broken connection.
func (p phone) hangUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	_ = p.c.Disconnect(ctx) // the command already has its result
	p.c.Close()
}

// ask returns a room's current temperature, as measured by its heater.
func (p phone) ask(ctx context.Context, room string, patience time.Duration) (string, error) {
	if err := checkRoom(room); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	// A heater that sleeps for longer does not get the request, because the phone has stopped waiting for the response.
	answer, err := p.c.Request(ctx, &client.Message{Topic: "home/" + room + "/heater/get", QoS: 1})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "", fmt.Errorf("the heater in the %s has not answered within %v: it sleeps, or it is broken", room, patience)
	case err != nil:
		return "", err
	}
	for _, u := range answer.User {
		if u.Key == "error" {
			return "", errors.New(printable(u.Value))
		}
	}
	return printable(string(answer.Payload)), nil
}

// set changes the target temperature of a room's heater. If the heater is asleep, the broker queues the command until
// it wakes.
func (p phone) set(ctx context.Context, room, temperature string) error {
	if err := checkRoom(room); err != nil {
		return err
	}
	r, err := p.c.Publish(ctx, &client.Message{Topic: "home/" + room + "/heater/set", Payload: []byte(temperature), QoS: 2})
	if err == nil && r.Code == packet.NoMatchingSubscribers {
		err = fmt.Errorf("there is no heater in the %s", room)
	}
	return err
}

func checkRoom(room string) error {
	if topic.CheckName(room) != nil || topic.Depth(room) != 1 {
		return fmt.Errorf("%q is not the name of a room", room)
	}
	return nil
}
