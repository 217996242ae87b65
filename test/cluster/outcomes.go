package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

const (
	commandTopic  = "commands/all"
	commandPeriod = 150 * time.Millisecond
	// withdrawalPeriod is how often the commands that still wait are withdrawn, even during a fault.
	withdrawalPeriod = 3 * time.Second
)

// The recipients of the commands. All but the sleeper keep moving between the nodes.
const (
	pump    = "pump"    // subscribes with QoS 1
	valve   = "valve"   // with QoS 2
	display = "display" // with QoS 0
	sleeper = "sleeper" // never connects again
	crew    = "crew"    // a shared subscription; its members have a digit after that name
)

var recipients = []string{pump, valve, display, sleeper, crew}

// recipientOf returns the recipient to which a client belongs.
func recipientOf(clientID string) string { return strings.TrimRight(clientID, "0123456789") }

// outcome has the fields of an outcome that the checks compare. The correlation is the number of the command.
type outcome struct {
	ID, Correlation, Client string
	State, Reason, Time     string
	Uncertain               bool
}

// delivery names a command for one client or recipient.
type delivery struct{ command, to string }

// commands accounts for the tracked messages. They have QoS 2, so each is accepted at most once.
type commands struct {
	mu          sync.Mutex
	sent        int
	trackedFrom int // the first command that every node tracks; 0 until the upgrade is complete
	confirmed   []int
	received    map[delivery]bool    // by client, and by recipient
	published   map[delivery]outcome // by recipient
}

func newCommands() *commands {
	return &commands{received: map[delivery]bool{}, published: map[delivery]outcome{}}
}

func (c *commands) send() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent++
	return c.sent
}

func (c *commands) confirm(number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed = append(c.confirmed, number)
}

func (c *commands) receive(command, clientID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.received[delivery{command, clientID}] = true
	c.received[delivery{command, recipientOf(clientID)}] = true
}

// learn records a published outcome, and returns an error if its recipient already has another one.
func (c *commands) learn(o outcome) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := delivery{o.Correlation, recipientOf(o.Client)}
	if first, known := c.published[key]; known && first != o {
		return fmt.Errorf("command %s has two outcomes for %s: %+v and %+v", key.command, key.to, first, o)
	}
	c.published[key] = o
	return nil
}

// checkTrue returns an error unless each confirmed command has an outcome for each recipient, and all outcomes agree
// with what the clients have received.
func (c *commands) checkTrue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, number := range c.confirmed {
		for _, to := range recipients {
			if _, known := c.published[delivery{strconv.Itoa(number), to}]; !known && number >= c.trackedFrom {
				return fmt.Errorf("command %d has no outcome for %s", number, to)
			}
		}
	}
	for key, o := range c.published {
		switch {
		case !slices.Contains(possibleFates(key.to), strings.TrimSpace(o.State+" "+o.Reason)):
			return fmt.Errorf("nothing has caused the outcome %+v", o)
		case o.State == "acknowledged" && !c.received[delivery{key.command, o.Client}]:
			return fmt.Errorf("%s has not received command %s, which is called acknowledged", o.Client, key.command)
		case o.State == "dropped" && !o.Uncertain && c.received[key]:
			return fmt.Errorf("%s has received command %s, which is called dropped: %s", key.to, key.command, o.Reason)
		}
	}
	return nil
}

func possibleFates(recipient string) []string {
	switch recipient {
	case display:
		return []string{"sent", "dropped offline", "dropped broker failed", "dropped slow consumer"}
	case sleeper:
		return []string{"dropped withdrawn"}
	}
	return []string{"acknowledged", "dropped withdrawn"}
}

// checkListed returns an error unless a node lists exactly the published outcomes.
func (c *commands) checkListed(node string, listed []outcome) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := maps.Clone(c.published)
	for _, o := range listed {
		key := delivery{o.Correlation, recipientOf(o.Client)}
		if left[key] != o {
			return fmt.Errorf("%s lists %+v, but %+v was published", node, o, left[key])
		}
		delete(left, key)
	}
	if len(left) > 0 {
		return fmt.Errorf("%s lacks %d of %d published outcomes", node, len(left), len(c.published))
	}
	return nil
}

func (c *commands) summary() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	states := map[string]int{}
	for _, o := range c.published {
		states[o.State]++
	}
	return fmt.Sprintf("%d true outcomes of tracked messages on each node: %d acknowledged, %d sent, %d dropped",
		len(c.published), states["acknowledged"], states["sent"], states["dropped"])
}

// startCommands starts the recipients, the backend that gets the outcomes, the sender, and the withdrawals.
func (s *suite) startCommands() {
	obey := func(d device, filter string, qos packet.QoS) {
		s.listenWith(d, client.Filter(filter, qos), func(m *client.Received) error {
			s.commands.receive(string(m.Payload), d.id)
			return nil
		})
	}
	obey(device{id: pump, version: packet.V311}, commandTopic, 1)
	obey(device{id: valve, version: packet.V5}, commandTopic, 2)
	obey(device{id: display, version: packet.V5}, commandTopic, 0)
	obey(device{id: crew + "1", version: packet.V5}, "$share/crew/"+commandTopic, 1)
	obey(device{id: crew + "2", version: packet.V5}, "$share/crew/"+commandTopic, 2)
	s.leaveSession(s.leader, sleeper, commandTopic, sessionExpiry)
	s.listen(device{id: "backend", version: packet.V5}, "$outcomes/#", func(m *client.Received) error {
		var o outcome
		if err := json.Unmarshal(m.Payload, &o); err != nil {
			return fmt.Errorf("the backend got the outcome %q: %w", m.Payload, err)
		}
		return s.commands.learn(o)
	})
	if c := s.connect(device{id: "commander", version: packet.V5}); c != nil {
		s.publishing.Go(func() { s.sendCommands(c) })
	}
	s.publishing.Go(func() {
		for s.sleep(withdrawalPeriod) && !s.finishing.Load() {
			_ = s.withdrawCommands(s.nodes[rand.IntN(len(s.nodes))]) // a fault may prevent it
		}
	})
}

// sendCommands returns when all its commands are answered. A node with a full disk may refuse them.
func (s *suite) sendCommands(c *client.Client) {
	var unanswered sync.WaitGroup
	defer unanswered.Wait()
	slots := make(chan struct{}, window)
	for s.sleep(commandPeriod) && !s.finishing.Load() {
		select {
		case slots <- struct{}{}:
		default:
			continue
		}
		number := s.commands.send()
		text := []byte(strconv.Itoa(number))
		unanswered.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, s.o.patience)
			defer cancel()
			if _, err := c.Publish(ctx, &client.Message{Topic: commandTopic, Payload: text, Correlation: text, QoS: 2}); err == nil {
				s.commands.confirm(number)
			}
			<-slots
		})
	}
}

func (s *suite) withdrawCommands(n *node) error {
	ctx, cancel := context.WithTimeout(s.ctx, attemptTime)
	defer cancel()
	_, err := command(ctx, s.o.program, "ctl", "message", "withdraw", "--filter", commandTopic, "--data", n.data())
	return err
}

// awaitTracking waits until all nodes track the commands, unless one has the previous version. A node tracks once it
// has applied any tracked message.
func (s *suite) awaitTracking() {
	c := s.commands
	if s.previousRuns.Load() || c.trackedFrom > 0 {
		return
	}
	s.await(func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.published) == 0 {
			return errors.New("no outcome is published")
		}
		return nil
	})
	s.verify()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trackedFrom = c.sent + 1
}

// checkOutcomes accounts for all commands. It needs the sender to have stopped.
func (s *suite) checkOutcomes() {
	s.await(func() error { return s.withdrawCommands(s.nodes[0]) })
	s.await(s.commands.checkTrue)
	for _, n := range s.nodes {
		s.await(func() error {
			listed, err := list[outcome](s, n, "message", "outcomes", "--filter", commandTopic, "--limit", "0", "--json")
			if err != nil {
				return err
			}
			return s.commands.checkListed(n.name, listed)
		})
	}
	s.check(s.commands.checkTrue())
}
