package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// MQTT publishes each message as retained JSON, so that new subscribers receive the current state.
type MQTT struct {
	URL      string       `key:"url"`
	Topic    string       `key:"topic"` // {alert}, {probe} and {severity} are replaced; default: myelin/alerts/{alert}/{probe}
	Username string       `key:"username"`
	Password secret.Value `key:"password"`
}

// Open validates the settings and reads the secrets.
func (q MQTT) Open(p secret.Place) (Notifier, error) {
	q.Topic = cmp.Or(q.Topic, "myelin/alerts/{alert}/{probe}")
	if err := topic.CheckName(q.topicOf(&Message{Alert: Alert{Key: Key{"a", "b"}, Severity: "c"}})); err != nil {
		return nil, fmt.Errorf("topic: %w", err)
	}
	if q.URL == "" {
		return nil, errors.New("url: the address of the broker is missing, such as mqtt://localhost:1883")
	}
	return &q, p.Resolve("password", &q.Password)
}

func (q *MQTT) topicOf(m *Message) string {
	level := strings.NewReplacer("/", "_", "+", "_", "#", "_", "\x00", "_").Replace
	return strings.NewReplacer("{alert}", level(m.Rule), "{probe}", level(m.Probe), "{severity}", m.Severity).Replace(q.Topic)
}

// Send implements Notifier.
func (q *MQTT) Send(ctx context.Context, ms []Message) error {
	// With the identifier of a probe, a Myelin broker does not take this client for a device.
	o := client.Options{ClientID: probeid.New(probeid.NewNonce(), 1), CleanStart: true, Username: q.Username, NoReconnect: true}
	if q.Password.Text != "" {
		o.Password = []byte(q.Password.Text)
	}
	c, err := client.Dial(ctx, q.URL, o)
	if err != nil {
		return fmt.Errorf("connect to the broker for alerts: %w", err)
	}
	defer c.Close() //nolint:errcheck // all was acknowledged, or there was an error before
	return sendEach(ms, func(m Message) error {
		for _, m := range withOpenings(m) {
			if err := q.update(ctx, c, m); err != nil {
				return err
			}
		}
		return nil
	})
}

// update publishes the state of an alert. If the topic contains the severity, a change of severity moves the alert to
// another topic. In that case update also marks the alert as resolved on the old topic.
func (q *MQTT) update(ctx context.Context, c *client.Client, m Message) error {
	before := m
	before.Severity = cmp.Or(m.SeverityBefore, m.Severity)
	switch {
	case q.topicOf(&before) == q.topicOf(&m):
	case m.over():
		m = before
	default:
		before = before.withoutSpells()
		before.State = Resolved
		if err := q.publish(ctx, c, &before); err != nil {
			return err
		}
	}
	return q.publish(ctx, c, &m)
}

// publish sends a message in parts, and retains the first. If that part is too large for the broker, a shorter message
// is retained in its place.
func (q *MQTT) publish(ctx context.Context, c *client.Client, m *Message) error {
	parts := slices.Concat(inParts([]Message{*m}, matchesPerPart)...)
	err := q.publishWhole(ctx, c, &parts[0], true)
	if errors.Is(err, client.ErrTooLong) {
		err = q.retainShort(ctx, c, m)
	} else {
		parts = parts[1:]
	}
	if err != nil || (m.Finding == nil && len(m.ended) == 0) {
		return err
	}
	for _, part := range parts {
		if err := q.publishMatches(ctx, c, part); err != nil {
			return err
		}
	}
	return nil
}

// publishMatches sends a part without retaining it, and halves it until it fits. It omits a match that cannot fit.
func (q *MQTT) publishMatches(ctx context.Context, c *client.Client, part Message) error {
	err := q.publishWhole(ctx, c, &part, false)
	if !errors.Is(err, client.ErrTooLong) {
		return err
	}
	if part.matches.len()+part.ends.len() < 2 {
		return nil
	}
	for _, half := range part.halves() {
		if err := q.publishMatches(ctx, c, half); err != nil {
			return err
		}
	}
	return nil
}

// retainShort retains a message without its older matches. If it is still too large for the broker, details of the last
// run or all matches are omitted. The cause then names a device for each kind of hazard.
func (q *MQTT) retainShort(ctx context.Context, c *client.Client, m *Message) error {
	err := q.publishWhole(ctx, c, m, true)
	if !errors.Is(err, client.ErrTooLong) || (m.Last == nil && m.Finding == nil) {
		return err
	}
	short := *m
	short.Finding = nil
	short.Ended = nil
	short.Returned = nil
	named := map[string]bool{}
	for _, x := range m.hazards() {
		if !named[x.Hazard()] && !strings.Contains(short.Cause, x.String()) {
			short.Cause += "; " + shorten(oneLine(x.String()), maxBrief)
		}
		named[x.Hazard()] = true
	}
	if m.Last != nil {
		short.Last = briefRun(m.Last)
	}
	if err = q.publishWhole(ctx, c, &short, true); errors.Is(err, client.ErrTooLong) {
		return Permanent(err)
	}
	return err
}

func briefRun(r *probe.Result) *probe.Result {
	return &probe.Result{
		Probe:     r.Probe,
		Location:  r.Location,
		Scheduled: r.Scheduled,
		Start:     r.Start,
		Target:    r.Target,
		Class:     r.Class,
		Phase:     r.Phase,
		Code:      r.Code,
		Message:   shorten(r.Message, 200),
		Hint:      shorten(r.Hint, 200),
	}
}

func (q *MQTT) publishWhole(ctx context.Context, c *client.Client, m *Message, retain bool) error {
	b, err := json.Marshal(m.published())
	if err != nil {
		return Permanent(err)
	}
	x := &client.Message{Topic: q.topicOf(m), Payload: b, QoS: packet.AtLeastOnce, Retain: retain, ContentType: "application/json"}
	_, err = c.Publish(ctx, x)
	if err != nil && !errors.Is(err, client.ErrNotRetained) { // a retry would deliver it again, and hold up later alerts
		return fmt.Errorf("publish an alert: %w", err)
	}
	confirm(ctx, *m)
	return nil
}
