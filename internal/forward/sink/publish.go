package sink

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

type publishSettings struct {
	// Topic can contain placeholders. `{topic}` and named levels are inserted unchanged; in other values, `/`, `+`, `#`
	// and `%` are URL-encoded. The topic cannot start with `$`.
	Topic string `key:"topic"`
	// Payload is an expression; the default is the original payload. Strings are published unchanged, and other values
	// as JSON. If the result is null, nothing is published.
	Payload string `key:"payload"`
	// QoS defaults to 1, and Retain to `false`.
	QoS    int  `key:"qos" range:"0..2"`
	Retain bool `key:"retain"`
}

func newPublish(s *sink) destination {
	c := s.Publish
	p := &publisher{c, s.template("publish.topic", c.Topic), s.optional("publish.payload", c.Payload)}
	if err := topic.CheckName(strings.Join(p.to.texts, "x")); err != nil {
		s.wrong("publish.topic", err.Error(), `write a topic with placeholders, such as "home/{room}/temperature"`)
	} else if c.Topic[0] == '$' {
		s.wrong("publish.topic", "topics with $ belong to the broker", "choose another topic")
	}
	var gives func(*record) bool
	if p.payload != nil {
		gives = func(r *record) bool {
			v, err := p.payload.of(r)
			return v != nil || err != nil // the write reports the error
		}
	}
	return destination{
		name: c.Topic, local: true, batch: forward.BatchOptions{Messages: 1}, // a failure then repeats no other message
		gives: gives,
		open:  func(secret.Place) (writer, error) { return p, nil },
		preview: func(r *record) (string, error) {
			m, err := p.copyOf(r)
			if m == nil {
				return "", err
			}
			return m.Topic + " " + string(m.Payload), nil
		},
	}
}

type publisher struct {
	publishSettings
	to      template
	payload *formula
}

func (*publisher) close() {}

func (p *publisher) write(ctx context.Context, q *forward.Queue, all []*record) error {
	var copies []*packet.Message
	size := 0
	for _, r := range all { // first, so that a rejection publishes none
		m, err := p.copyOf(r)
		if err != nil {
			return err
		}
		if m != nil {
			copies = append(copies, m)
			size += len(m.Payload)
		}
		if size > maxOutput && r.index > 0 {
			return errTooMuch
		}
	}
	for _, m := range copies {
		err := q.Broker.Publish(ctx, *m)
		if err != nil && !errors.Is(err, broker.ErrNotRetained) { // a retry would deliver it again
			return err
		}
	}
	return nil
}

// copyOf returns the message to publish for r. It returns nil if the payload expression gives null, because publishing
// an empty payload would delete a retained message.
func (p *publisher) copyOf(r *record) (_ *packet.Message, err error) {
	m := r.Message.Message // with its properties, so that bridges still see their marks against loops
	m.QoS = packet.QoS(p.QoS)
	m.Retain = p.Retain && !r.historical
	if p.payload != nil {
		v, err := p.payload.of(r)
		if v == nil {
			return nil, err
		}
		text, err := asText(v)
		if err != nil {
			return nil, err
		}
		m.Payload = []byte(text)
		m.PayloadFormat = 0
		m.ContentType = ""
	}
	m.Topic, err = p.to.fill(r, func(i int, value string) string {
		if slices.Contains(r.names, p.to.sources[i]) || p.to.sources[i] == "topic" {
			return value
		}
		return percent(value, "/+#%")
	})
	if err != nil {
		return nil, err
	}
	if err := topic.CheckName(m.Topic); err != nil {
		return nil, reject("publish.topic: %w", err)
	}
	if m.Topic[0] == '$' {
		return nil, reject("publish.topic: %s belongs to the broker", fault.Quote(m.Topic))
	}
	if err := m.Check(); err != nil {
		return nil, forward.Rejection(err)
	}
	return &m, nil
}

// outputs returns filters that match all topics to which a sink may publish.
func (s *sink) outputs() (all []string) {
	t := s.template("", s.Publish.Topic)
	for _, f := range s.filters {
		for _, from := range []string{f.plain, strings.TrimSuffix(f.plain, "/#")} {
			text := t.texts[0]
			for i, source := range t.sources {
				if source == "topic" {
					text += from + t.texts[i+1]
				} else {
					text += "+" + t.texts[i+1]
				}
			}
			var levels []string
			for level := range topic.Levels(text) {
				if strings.Contains(level, "#") {
					levels = append(levels, "#")
					break
				} else if strings.Contains(level, "+") {
					level = "+"
				}
				levels = append(levels, level)
			}
			all = append(all, strings.Join(levels, "/"))
		}
	}
	return all
}

// takes reports whether the sink could receive a message that matches one of the given filters. It ignores the sink's
// `where` condition.
func (s *sink) takes(outputs []string) bool {
	return slices.ContainsFunc(outputs, func(out string) bool {
		return !slices.ContainsFunc(s.except, func(except string) bool { return topic.Covers(except, out) }) &&
			slices.ContainsFunc(s.filters, func(f filter) bool { return f.plain[0] != '$' && topic.Overlap(f.plain, out) })
	})
}

// loops returns a fault for the first sink that would receive its own output, directly or through other sinks.
func loops(sinks []*sink) fault.Faults {
	sinks = slices.DeleteFunc(slices.Clone(sinks), func(s *sink) bool { return s.Kind != "publish" })
	feeds := map[*sink][]*sink{}
	for _, s := range sinks {
		outputs := s.outputs()
		feeds[s] = slices.DeleteFunc(slices.Clone(sinks), func(next *sink) bool { return !next.takes(outputs) })
	}
	for _, start := range sinks {
		way := map[*sink]string{start: start.Name}
		for todo := []*sink{start}; len(todo) > 0; todo = todo[1:] {
			for _, next := range feeds[todo[0]] {
				further := way[todo[0]] + " -> " + next.Name
				if next == start {
					return fault.Faults{start.fault("publish.topic", fmt.Sprintf("its copies would come back to it (%s)", further),
						"publish to topics that `topics` does not match, or list them in `except`")}
				}
				if way[next] == "" {
					way[next] = further
					todo = append(todo, next)
				}
			}
		}
	}
	return nil
}
