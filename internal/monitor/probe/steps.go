package probe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/encryption"
	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// mark is the name of the user property that marks all packets of a probe. Its value is the nonce.
const mark = probeid.Mark

func (r *Run) marks() []packet.UserProperty {
	all := []packet.UserProperty{{Key: mark, Value: r.nonce}}
	for _, k := range slices.Sorted(maps.Keys(r.UserProperties)) {
		all = append(all, packet.UserProperty{Key: k, Value: r.placeholders.Replace(r.UserProperties[k])})
	}
	return all
}

// begin starts a phase and its timeout on the connection.
func (r *Run) begin(c *raw.Conn, p Phase) {
	r.Enter(p)
	c.Since = time.Now()
	c.Timeout = r.Limit(p)
}

// Limit returns the timeout of a phase.
func (r *Run) Limit(p Phase) time.Duration {
	return cmp.Or(r.Timeouts[p], phaseTimeout)
}

// span records the duration of a phase. If a phase occurs several times, for example with two connections, the
// first one counts.
func (r *Run) span(p Phase, begin, end time.Time) {
	if _, there := r.Result.Took(p); !there {
		r.Result.Spans = append(r.Result.Spans, Span{Phase: p, Begin: begin.Sub(r.began), Took: end.Sub(begin)})
		r.progress.update(r)
	}
}

// Filter returns the filter for subscribing.
func (r *Run) Filter() string { return r.placeholders.Replace(r.Subscribe) }

// subscriber connects and subscribes.
func (r *Run) subscriber(ctx context.Context, k packet.Connect, filter string) (*raw.Conn, error) {
	c, err := r.connect(ctx, k)
	if err != nil {
		return nil, err
	}
	return c, r.subscribe(ctx, c, filter)
}

// subscribe subscribes and checks the granted QoS.
func (r *Run) subscribe(ctx context.Context, c *raw.Conn, filter string) error {
	r.begin(c, Subscribe)
	options := packet.SubOptions(r.qos)
	if r.wantsRetainFlags && c.Version == packet.V5 {
		options |= packet.RetainAsPublished
	}
	codes, err := c.SubscribeAs(ctx, packet.Subscribe{Filters: []packet.Subscription{{Filter: filter, Options: options}}})
	if err != nil {
		return err
	}
	r.span(Subscribe, c.Wrote, c.At)
	r.facts.GrantedQoS = int(codes[0])
	if granted := packet.QoS(codes[0]); granted < r.qos && !r.asserts("granted_qos") {
		return r.fail(FailResponse, "the server granted QoS %d instead of %d", granted, r.qos)
	}
	return nil
}

// message returns the message to send.
func (r *Run) message() *packet.Message {
	return r.messageOf(r.payload())
}

func (r *Run) messageOf(payload []byte) *packet.Message {
	return &packet.Message{Topic: r.placeholders.Replace(r.Publish), Payload: payload, QoS: r.qos, User: r.marks()}
}

// payload returns the configured payload, or the nonce padded to Size.
func (r *Run) payload() []byte {
	if r.fixed != nil {
		return r.fixed
	}
	if r.text != "" {
		return []byte(r.placeholders.Replace(r.text))
	}
	return pad(r.nonce, r.Size)
}

// pad pads or truncates text to size bytes. A size of 0 leaves the text unchanged.
func pad(text string, size int) []byte {
	b := []byte(text)
	if size == 0 {
		return b
	}
	if size <= len(b) {
		return b[:size]
	}
	b = append(b, ' ')
	return append(b, bytes.Repeat([]byte{'.'}, size-len(b))...)
}

// publish sends messages and completes their QoS handshakes. It returns the time at which sending started.
func (r *Run) publish(ctx context.Context, c *raw.Conn, ms ...*packet.Message) (sent time.Time, err error) {
	if ms, err = r.beginPublish(c, ms); err != nil {
		return sent, err
	}
	sent, end, err := flood(ctx, c, ms, &r.Result.PublishBytes)
	if err == nil {
		r.span(Publish, sent, end)
	}
	return sent, err
}

// beginPublish starts the Publish phase and returns the messages to send, encrypted if the probe has keys.
func (r *Run) beginPublish(c *raw.Conn, ms []*packet.Message) (_ []*packet.Message, err error) {
	r.begin(c, Publish)
	for i := range ms {
		if ms[i], err = r.encrypt(ms[i], (*encryption.Device).Seal); err != nil {
			return nil, err
		}
	}
	return ms, nil
}

// arrival waits for a message that was sent at the given time, and checks the payload.
func (r *Run) arrival(ctx context.Context, c *raw.Conn, sent time.Time, m *packet.Message) error {
	p, err := r.await(ctx, c, Delivery, sent, r.mine)
	if err != nil {
		return err
	}
	return r.checkPayload("the payload has changed", p.Payload(), m.Payload)
}

// checkPayload returns a failure if got differs from want. The parameter what is the beginning of the failure's
// message.
func (r *Run) checkPayload(what string, got, want []byte) error {
	switch {
	case bytes.Equal(got, want):
		return nil
	case r.HidesPayloads():
		return r.fail(FailResponse, "%s", what)
	}
	return r.fail(FailResponse, "%s: received %.40q of %d bytes instead of %.40q of %d", what, got, len(got), want, len(want))
}

// await waits for a message that satisfies the predicate, and returns the message. The wait is recorded as phase ph,
// whose start time is the parameter since. Messages that arrived before that time, or that fail the predicate, are
// acknowledged and ignored.
func (r *Run) await(ctx context.Context, c *raw.Conn, ph Phase, since time.Time, want func(*packet.Publish) bool) (*packet.Publish, error) {
	r.begin(c, ph)
	c.Since = since
	others := 0
	retained := 0
	refused := error(nil)
	c.KeepAlive = r.KeepAlive / 2 // waiting may take long
	for {
		p, err := c.NextMessage(ctx)
		if err != nil {
			if others > 0 {
				err = fmt.Errorf("%w; other messages: %d, retained: %d", err, others, retained)
			}
			if refused != nil {
				err = fmt.Errorf("%w; the last one was not decrypted: %w", err, refused)
			}
			return nil, err
		}
		at := c.At
		if err := c.Acknowledge(ctx, p); err != nil {
			return nil, err
		}
		p, err = r.Decrypt(p)
		if !at.Before(c.Since) && want(p) {
			if err != nil {
				return nil, Undecryptable(err)
			}
			r.note(p)
			r.span(ph, since, at)
			return p, nil
		}
		refused = err
		others++
		if p.Retain() {
			retained++
		}
	}
}

// mine reports whether a message belongs to this run and is not a retained copy.
func (r *Run) mine(p *packet.Publish) bool { return !p.Retain() && r.marked(p) }

// marked reports whether a message carries this run's nonce. If the message has the probe's user property, only that
// property is compared. Otherwise the topic and payload are searched.
func (r *Run) marked(p *packet.Publish) bool {
	for k, v := range p.User() {
		if string(k) == mark {
			return string(v) == r.nonce
		}
	}
	return bytes.Contains(p.Topic(), []byte(r.nonce)) || bytes.Contains(p.Payload(), []byte(r.nonce))
}

const (
	// MaxJSON is the maximum size of a payload that is parsed as JSON, and maxValues the maximum number of values
	// kept from it.
	MaxJSON   = 256 << 10
	maxValues = 50
)

// note records a message for assertions.
func (r *Run) note(p *packet.Publish) {
	f := &r.facts
	f.Topic = string(p.Topic())
	f.User = map[string]string{}
	for k, v := range p.User() {
		f.User[string(k)] = string(v)
	}
	r.noteBody(p.Payload())
}

// noteBody records a payload and the numbers in it.
func (r *Run) noteBody(b []byte) {
	f := &r.facts
	r.Result.SubscribeBytes += len(b)
	f.Size = len(b)
	f.Text = string(b)
	f.Payload = DecodePayload(f.Text)
	if r.device == nil {
		r.values("payload", f.Payload, 0, false) // first, so that states cannot take the room of numbers
		r.values("payload", f.Payload, 0, true)
	}
}

// DecodePayload returns the value of a payload that is JSON, and otherwise its text.
func DecodePayload(text string) any {
	if len(text) > MaxJSON {
		return text
	}
	v, err := reading.Decode([]byte(text))
	if err != nil {
		return text
	}
	return v
}

// values records the numbers in a JSON value by their path. With states, it also records what stands for a number,
// such as true, "ON" and "21.5".
func (r *Run) values(path string, v any, depth int, states bool) {
	if object, is := v.(map[string]any); is {
		for _, k := range slices.Sorted(maps.Keys(object)) {
			if depth < 4 && !strings.Contains(k, ".") {
				r.values(path+"."+k, object[k], depth+1, states)
			}
		}
		return
	}
	isNumber := false
	switch v.(type) {
	case int, int64, float64, json.Number:
		isNumber = true
	}
	x, skipped := reading.Number(v)
	if skipped == "" && (isNumber || states) && len(r.Result.Values) < maxValues {
		r.Result.Values[path] = x
	}
}

// closeWait is how long to wait for the server to close the connection after DISCONNECT. The run does not fail if the
// server leaves the connection open, because closing it is the client's duty [MQTT-3.14.4-1].
const closeWait = time.Second

// disconnect sends DISCONNECT and measures how long the server takes to close the connection.
func (r *Run) disconnect(ctx context.Context, c *raw.Conn) error {
	r.Enter(Disconnect)
	c.Since = time.Now()
	c.Timeout = min(closeWait, r.Limit(Disconnect))
	if err := c.Send(ctx, &packet.Disconnect{}); err != nil {
		return err
	}
	r.end = c.Wrote
	if end, _ := c.AwaitClose(ctx, "DISCONNECT"); end != nil {
		r.end = c.At
		r.span(Disconnect, c.Wrote, c.At)
	}
	return ctx.Err()
}

// inFlight is the maximum number of unacknowledged messages, a common default of clients. Mosquitto 2.0 loses messages
// if a client without a Receive Maximum has more than 20 in flight.
const inFlight = 20

// flood publishes messages as fast as their QoS handshakes allow, and adds their payload sizes to *size. It shares no
// state with the Run, so it may be called in a separate goroutine.
func flood(ctx context.Context, c *raw.Conn, all []*packet.Message, size *int) (begin, end time.Time, err error) {
	window := inFlight
	if limit := c.Connack.ReceiveMax; limit != nil {
		window = min(window, int(*limit))
	}
	for batch := range slices.Chunk(all, window) {
		var ids []uint16
		for _, m := range batch {
			id, err := c.SendPublish(ctx, m)
			if err != nil {
				return begin, end, err
			}
			if begin.IsZero() {
				begin = c.Wrote
			}
			ids = append(ids, id)
			*size += len(m.Payload)
		}
		end = time.Now()
		if q := batch[0].QoS; q > 0 {
			if err := c.CompleteAll(ctx, q, ids); err != nil {
				return begin, end, err
			}
			end = c.At
		}
	}
	return begin, end, nil
}
