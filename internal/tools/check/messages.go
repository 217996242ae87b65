package check

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// rounds is the number of repetitions of a measurement.
const rounds = 10

func median(d []time.Duration) time.Duration {
	s := slices.Sorted(slices.Values(d))
	return s[len(s)/2]
}

// short formats a duration with about three digits.
func short(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return d.Round(time.Microsecond).String()
	case d < time.Second:
		return d.Round(10 * time.Microsecond).String()
	}
	return d.Round(10 * time.Millisecond).String()
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func qos0(t *trial) { roundTrips(t, packet.AtMostOnce) }
func qos1(t *trial) { roundTrips(t, packet.AtLeastOnce) }
func qos2(t *trial) { roundTrips(t, packet.ExactlyOnce) }

// roundTrips measures the time until messages are acknowledged and until they are delivered.
func roundTrips(t *trial, q packet.QoS) {
	t.needQoS(q)
	sub := t.clean()
	if granted := sub.subscribe(q, t.topic("t")); granted < q {
		t.conclude(Absent, "a subscription is granted QoS %d only", granted)
	}
	pub := t.clean()
	acked := make([]time.Duration, rounds)
	arrived := make([]time.Duration, rounds)
	for i := range rounds {
		acked[i], arrived[i] = roundTrip(t, pub, sub, message(q, t.topic("t"), fmt.Sprint("round ", i)))
	}
	if q > 0 {
		t.setDetail("acknowledged in %s, ", short(median(acked)))
		t.value("acknowledged_ms", millis(median(acked)))
	}
	t.setDetail("%sdelivered in %s", t.detail, short(median(arrived)))
	t.value("delivered_ms", millis(median(arrived)))
}

// roundTrip publishes a message and checks that it is delivered unchanged.
func roundTrip(t *trial, pub, sub *conn, m *packet.Message) (acked, arrived time.Duration) {
	var began time.Time
	got := t.fetchMessage(func() (got *packet.Publish, err error) {
		ctx, cancel := context.WithCancel(t.ctx)
		defer cancel()
		var receiving sync.WaitGroup
		began = time.Now()
		receiving.Go(func() { got, err = sub.raw.NextMessage(ctx) })
		pub.publish(m)
		acked = time.Since(began)
		if !t.ok() {
			cancel()
		}
		receiving.Wait()
		return got, err
	})
	arrived = sub.raw.At.Sub(began)
	requireSame(t, got, m)
	sub.acknowledge(got)
	return acked, arrived
}

// requireSame compares a received message with the sent one.
func requireSame(t *trial, got *packet.Publish, want *packet.Message) {
	t.require(string(got.Topic()) == want.Topic, "topic %.80q where %.80q was published", got.Topic(), want.Topic)
	t.require(bytes.Equal(got.Payload(), want.Payload), "payload %.40q of %d bytes where %.40q of %d was published",
		got.Payload(), len(got.Payload()), want.Payload, len(want.Payload))
	t.require(got.QoS() == want.QoS, "QoS %d where QoS %d was published and granted", got.QoS(), want.QoS) // [MQTT-3.8.4-8]
	t.require(!got.Dup(), "DUP is set on the first delivery of a message")                                 // [MQTT-3.3.1-3]
	t.require(!got.Retain(), "RETAIN is set on a message that was not retained")                           // [MQTT-3.3.1-12]
}

// qosGranted checks that a message arrives with the lower of the published and the granted QoS [MQTT-3.8.4-8].
func qosGranted(t *trial) {
	t.needQoS(1)
	high := t.qos(2)
	low := t.qos(2) - 1
	for _, c := range []struct{ publish, subscribe packet.QoS }{{high, low}, {low, high}, {high, 0}, {0, high}} {
		topic := t.topic(fmt.Sprintf("%d-%d", c.publish, c.subscribe))
		pub, sub := t.pubSubPair(c.subscribe, topic)
		pub.publish(message(c.publish, topic, "m"))
		got := sub.expect("m").QoS()
		t.require(got == min(c.publish, c.subscribe),
			"QoS %d arrives where it was published with %d and subscribed with %d", got, c.publish, c.subscribe)
		pub.close()
		sub.close()
	}
}

// exactlyOnce checks that a QoS 2 message arrives once, even if its PUBLISH and PUBREL are sent twice [MQTT-4.3.3-10].
func exactlyOnce(t *trial) {
	t.needQoS(2)
	pub, sub := t.pubSubPair(2, t.topic("t"))
	id := pub.raw.PacketID()
	for _, dup := range []bool{false, true} {
		pub.sendPublish(message(2, t.topic("t"), "once"), packet.PublishOpts{ID: id, Dup: dup})
		pub.awaitAck(packet.PUBREC, id)
	}
	pub.release(id)
	pub.release(id) // [MQTT-4.3.3-11]
	sub.expect("once")
	sub.expectSilence("a QoS 2 message that was sent twice arrived twice")
}

// order checks the order of a series of messages at each QoS [MQTT-4.6.0-5].
func order(t *trial) {
	n := min(100, int(valueOr(t.connack.ReceiveMax, 65535)))
	for q := range t.qos(2) + 1 {
		topic := t.topic(fmt.Sprint(q))
		pub, sub := t.pubSubPair(q, topic)
		var ids []uint16
		for i := range n {
			ids = append(ids, pub.sendPublish(message(q, topic, fmt.Sprint(i)), packet.PublishOpts{}))
		}
		pub.complete(q, ids...) // a server may pass on a message of QoS 2 when it is released, or before
		t.step(func() error {
			got, err := sub.raw.Collect(t.ctx, n)
			if err != nil {
				return fmt.Errorf("after %d of %d messages at QoS %d: %w", len(got), n, q, err)
			}
			for i, m := range got {
				t.require(string(m.Payload()) == fmt.Sprint(i), "at QoS %d message %.20s arrived instead of %d", q, m.Payload(), i)
			}
			return nil
		})
		sub.close()
		pub.close()
	}
}

// utf8Topics checks that unusual but valid topic names are delivered unchanged [MQTT-4.7.3-4].
func utf8Topics(t *trial) {
	pub, sub := t.pubSubPair(0, t.topic("#"))
	// An é in one code point and in two, empty levels, a blank, a byte order mark [MQTT-1.5.4-3], four bytes.
	for _, name := range []string{"caf\u00e9", "cafe\u0301", "a//b/", " ", "\ufeffbom", "\U0001F321/\u6E29\u5EA6"} {
		m := message(0, t.topic(name), name)
		pub.publish(m)
		var got *packet.Publish
		t.during(fmt.Sprintf("topic %q", m.Topic), func() { got = sub.receive() })
		requireSame(t, got, m)
	}
}

// properties checks that all properties of a message are delivered.
func properties(t *trial) {
	t.needV5()
	m := &packet.Message{
		Topic: t.topic("t"), Payload: []byte(`{"t":21.5}`), QoS: t.qos(1),
		PayloadFormat: 1, ContentType: "application/json", ResponseTopic: t.topic("answer"), Correlation: []byte{0, 1, 0xFF},
		User: []packet.UserProperty{{Key: "b", Value: "1"}, {Key: "a", Value: "2"}, {Key: "b", Value: "3"}, {Key: "", Value: ""}},
	}
	pub, sub := t.pubSubPair(m.QoS, m.Topic)
	pub.publish(m)
	switch got := sub.expect(string(m.Payload)).Message(); {
	case got.PayloadFormat != m.PayloadFormat: // [MQTT-3.3.2-4]
		t.conclude(Broken, "Payload Format Indicator %d where %d was published", got.PayloadFormat, m.PayloadFormat)
	case got.ContentType != m.ContentType: // [MQTT-3.3.2-20]
		t.conclude(Broken, "Content Type %.40q where %q was published", got.ContentType, m.ContentType)
	case got.ResponseTopic != m.ResponseTopic: // [MQTT-3.3.2-15]
		t.conclude(Broken, "Response Topic %.80q where %q was published", got.ResponseTopic, m.ResponseTopic)
	case !bytes.Equal(got.Correlation, m.Correlation): // [MQTT-3.3.2-16]
		t.conclude(Broken, "Correlation Data %x where %x was published", got.Correlation, m.Correlation)
	case !slices.Equal(got.User, m.User): // [MQTT-3.3.2-17] [MQTT-3.3.2-18]
		t.conclude(Broken, "user properties %.200q where %q were published", got.User, m.User)
	}
}

// requestResponse performs a request and response between two clients.
func requestResponse(t *trial) {
	t.needV5()
	request := message(t.qos(1), t.topic("ask"), "?")
	request.ResponseTopic = t.topic("answer")
	request.Correlation = []byte("7")
	requester, responder := t.pubSubPair(t.qos(1), request.Topic)
	requester.subscribe(t.qos(1), request.ResponseTopic)
	began := time.Now()
	requester.publish(request)
	m := responder.expect("?").Message()
	t.require(m.ResponseTopic == request.ResponseTopic,
		"Response Topic %.80q where %q was published", m.ResponseTopic, request.ResponseTopic)
	responder.publish(&packet.Message{Topic: m.ResponseTopic, Payload: []byte("!"), QoS: t.qos(1), Correlation: m.Correlation})
	got := requester.expect("!").Message().Correlation
	t.require(bytes.Equal(got, request.Correlation), "Correlation Data %x where %x was published", got, request.Correlation)
	t.setDetail("%s", short(time.Since(began)))
}

// messageExpiry checks the expiry of messages queued in a session.
func messageExpiry(t *trial) {
	t.needV5()
	if t.qos(1) == 0 {
		t.conclude(Skipped, "without QoS 1 messages are not queued")
	}
	const long, least = 100, 2
	sub := t.durable()
	sub.subscribe(1, t.topic("t"))
	sub.leave(&packet.Disconnect{}) // else the server might still begin to send the messages there
	pub := t.clean()
	pub.publish(&packet.Message{Topic: t.topic("t"), Payload: []byte("short"), QoS: 1, HasExpiry: true, Expiry: 1})
	pub.publish(&packet.Message{Topic: t.topic("t"), Payload: []byte("long"), QoS: 1, HasExpiry: true, Expiry: long})
	t.sleep(least*time.Second + 500*time.Millisecond)
	sub = t.resume(sub)
	left, ok := sub.expect("long").Expiry() // [MQTT-3.3.2-5]
	t.require(ok, "Message Expiry Interval is missing")
	t.require(left <= long-least, "Message Expiry Interval is %d s after a wait of %d s, from %d s", left, least, long) // [MQTT-3.3.2-6]
	t.setDetail("%d s become %d s", long, left)
}

// topicAlias checks that a client can define a topic alias, use it, and reassign it to another topic.
func topicAlias(t *trial) {
	t.needV5()
	if valueOr(t.connack.AliasMax, 0) == 0 {
		t.conclude(Absent, "CONNACK has Topic Alias Maximum 0")
	}
	pub, sub := t.pubSubPair(t.qos(1), t.topic("+"))
	for _, name := range []string{"a", "b"} {
		m := message(t.qos(1), t.topic(name), name)
		for _, omit := range []bool{false, true} {
			pub.complete(m.QoS, pub.sendPublish(m, packet.PublishOpts{Alias: 1, OmitTopic: omit}))
			got := sub.expect(name).Topic()
			t.require(string(got) == m.Topic, "topic %.80q where the alias stands for %q", got, m.Topic)
		}
	}
}

// topicAliasServer checks that the server respects each client's Topic Alias Maximum, including 0 [MQTT-3.1.2-27].
func topicAliasServer(t *trial) {
	t.needV5()
	const limit = 2
	pub := t.clean()
	used := 0
	for _, allowed := range []uint16{0, limit} {
		sub := t.connect(packet.Connect{CleanStart: true, AliasMax: allowed})
		sub.subscribe(0, t.topic("+"))
		for i := range 12 { // four topics, three times
			name := fmt.Sprintf("topic-%d", i%4)
			pub.publish(message(0, t.topic(name), name))
			p := sub.expect(name)
			t.require(p.Alias <= allowed, "the server used topic alias %d, the client allows %d", p.Alias, allowed) // [MQTT-3.1.2-26]
			t.require(string(p.Topic()) == t.topic(name), "topic %.80q where the alias must stand for %q", p.Topic(), t.topic(name))
			if p.Alias > 0 {
				used++
			}
		}
		sub.close()
	}
	if used == 0 {
		t.setDetail("none used")
	} else {
		t.setDetail("%d of %d allowed used", min(used, limit), limit)
	}
	t.value("used", used > 0)
}
