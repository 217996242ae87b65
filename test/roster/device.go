package roster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/packet"
)

// device is what a clerk knows about the clients of its user.
type device struct {
	generation int    // counts the users of this name
	revoked    string // the last password that has ended
	session    certainty
}

// certainty says whether the user has a session.
type certainty uint8

const (
	none  certainty = iota
	maybe           // a CONNECT got no answer
	surely
)

// attemptTime limits an attempt that is repeated if it fails.
const attemptTime = 10 * time.Second

func (c *clerk) login(ctx context.Context, n Node, password string, o client.Options) (*client.Client, error) {
	o.Username = c.name
	o.Password = []byte(password)
	o.Version = packet.V5
	o.NoReconnect = true
	return client.Dial(ctx, "tcp://"+n.address, o)
}

// checkRefusals tries the passwords that must not work.
func (c *clerk) checkRefusals(n Node) error {
	ctx, cancel := context.WithTimeout(c.ctx, attemptTime)
	defer cancel()
	for why, password := range map[string]string{"revoked": c.revoked, "disabled": c.is.password} {
		if password == "" || (why == "disabled" && !c.is.disabled) {
			continue
		}
		x, err := c.login(ctx, n, password, client.Options{})
		if err == nil {
			x.Close()
			return fmt.Errorf("%w: %s accepts a password that is %s", errFault, n.address, why)
		}
		e, ok := errors.AsType[*client.ReasonError](err)
		if !ok || (e.Code != packet.NotAuthorized && e.Code != packet.BadUserNameOrPassword) {
			return err
		}
		c.refusals.Add(1)
	}
	return nil
}

// checkSession resumes the session of the user, reads its queue, and leaves a message in it.
func (c *clerk) checkSession(n Node) error {
	if c.is.disabled || !identity.IsGenerated([]byte(c.is.password)) {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.ctx, attemptTime)
	defer cancel()
	own := fmt.Sprint("generation ", c.generation, " ")
	m := client.Message{Topic: "roster/" + c.name, Payload: []byte(own + c.newMark()), QoS: 1}
	last := string(m.Payload)
	end := make(chan error, 1)
	receive := func(m *client.Received) {
		var err error
		if text := string(m.Payload); !strings.HasPrefix(text, own) {
			err = fmt.Errorf("%w: %sinherits the message %q on %s", errFault, own, text, n.address)
		} else if text != last {
			return
		}
		select {
		case end <- err:
		default:
		}
	}
	had := c.session
	c.session = max(had, maybe)
	const expiry = 10_000 * time.Hour // clocks may be set
	x, err := c.login(ctx, n, c.is.password, client.Options{ClientID: c.name, SessionExpiry: expiry, Inline: true, OnMessage: receive})
	if err != nil {
		return err
	}
	defer x.Close()
	if s, ok := x.Session(); ok && had != maybe && s.Connack.SessionPresent != (had == surely) {
		return fmt.Errorf("%w: %sgets Session Present %t on %s", errFault, own, s.Connack.SessionPresent, n.address)
	}
	c.session = surely
	c.logins.Add(1)
	if _, err := x.Subscribe(ctx, receive, client.Filter(m.Topic, 1)); err != nil {
		return err
	}
	if _, err := x.Publish(ctx, &m); err != nil {
		return err
	}
	select {
	case err = <-end:
	case <-x.Done():
		err = x.Err()
	case <-ctx.Done():
		err = errors.New("its own message does not arrive")
	}
	x.Close()
	if err != nil {
		return err
	}
	sender, err := c.login(ctx, n, c.is.password, client.Options{})
	if err != nil {
		return err
	}
	defer sender.Close()
	_, err = sender.Publish(ctx, &m)
	return err
}
