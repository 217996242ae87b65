package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// matches checks that a subscription to filter receives every topic in the list yes, and no topic in the list no.
func (t *trial) matches(filter string, yes, no []string) {
	pub, sub := t.pubSubPair(t.qos(1), filter)
	for _, topic := range slices.Concat(no, yes) {
		pub.publish(message(t.qos(1), topic, topic))
	}
	// Messages on different topics may arrive in any order.
	for left := slices.Clone(yes); len(left) > 0 && t.ok(); {
		var m *packet.Publish
		t.during(fmt.Sprintf("%q and topic %q", filter, left[0]), func() { m = sub.receive() })
		t.require(slices.Contains(left, string(m.Payload())), "%q received a message on %.80q", filter, m.Topic())
		left = slices.DeleteFunc(left, func(topic string) bool { return topic == string(m.Payload()) })
	}
	sub.expectSilence(fmt.Sprintf("%q does not match", filter))
	sub.close()
	pub.close()
}

func wildcardPlus(t *trial) {
	t.needWildcards()
	x := t.topic
	t.matches(x("+/b"), []string{x("a/b"), x("/b"), x("c/b")}, []string{x("b"), x("a/b/c"), x("a/c")})
	t.matches(x("a/+"), []string{x("a/b"), x("a/")}, []string{x("a"), x("a/b/c")})
}

func wildcardHash(t *trial) {
	t.needWildcards()
	x := t.topic
	t.matches(x("a/#"), []string{x("a"), x("a/b"), x("a/b/c"), x("a/")}, []string{x("ab"), x("b/a")})
	t.matches(x("+/b/#"), []string{x("a/b"), x("c/b/c")}, []string{x("a"), x("a/c/b")})
}

// dollarTopics checks that a leading wildcard does not match a topic that begins with $ [MQTT-4.7.2-1].
func dollarTopics(t *trial) {
	t.needWildcards()
	_, rest, _ := strings.Cut(t.topic("t"), "/")
	hidden := "$myelin-check/" + rest
	shown := t.topic("t")
	wild := t.subscriber(t.qos(1), "+/"+rest) // "#" would deliver all traffic of the server
	var pub, plain *conn
	err := t.try(func() { pub, plain = t.pubSubPair(t.qos(1), hidden) })
	if _, closed := errors.AsType[*raw.EndError](err); classify(err) == Broken && !closed {
		t.conclude(Unknown, "no subscription to %q: %v", "$myelin-check/...", err)
	}
	t.fail(err)
	// The server may refuse the message; then the wildcard cannot be tested with it.
	if t.mayClose(func() { pub.tryPublish(message(t.qos(1), hidden, hidden)) }) != nil {
		pub = t.clean()
	}
	pub.tryPublish(message(t.qos(1), shown, shown))
	wild.expect(shown)
	wild.expectSilence("a leading wildcard matches a $-topic")
	if len(plain.drain()) == 0 {
		dollarSys(t)
	}
}

// dollarSys checks that a leading wildcard does not match $SYS topics. It is the fallback for servers that do not let
// clients publish to topics that begin with $.
func dollarSys(t *trial) {
	plain := t.clean()
	if err := t.try(func() { plain.subscribe(0, "$SYS/broker/+") }); err != nil {
		t.conclude(Unknown, "found no $-topic to test with: %v", err)
	}
	var got []*packet.Publish
	if err := t.try(func() { got = plain.drain() }); err != nil || len(got) == 0 {
		t.conclude(Unknown, "found no $-topic to test with")
	}
	const filter = "+/broker/+"
	for _, m := range t.subscriber(0, filter).drain() {
		t.require(!strings.HasPrefix(string(m.Topic()), "$"), "%q received a message on %.80q", filter, m.Topic())
	}
	t.setDetail("tested with $SYS: clients cannot publish to any $-topic")
}

// overlap checks the QoS and the number of copies of a message that matches three subscriptions of one client.
func overlap(t *trial) {
	t.needWildcards()
	limit := t.qos(2)
	sub := t.subscriber(0, t.topic("+"))
	sub.subscribe(limit, t.topic("t"))
	sub.subscribe(0, t.topic("#"))
	t.clean().publish(message(limit, t.topic("t"), "m"))
	copies := 1
	highest := sub.expect("m").QoS()
	t.repeatUntil(func() bool {
		for _, m := range sub.drain() {
			copies++
			highest = max(highest, m.QoS())
		}
		return highest >= limit
	})
	t.value("copies", copies)
	switch {
	case highest != limit: // [MQTT-3.3.4-2]
		t.conclude(Broken, "%d of 3 copies possible, the highest with QoS %d, where a subscription has %d", copies, highest, limit)
	case copies > 3:
		t.conclude(Broken, "%d copies for 3 subscriptions", copies)
	case copies > 1:
		t.setDetail("%d copies for 3 subscriptions", copies)
	default:
		t.setDetail("one copy")
	}
}

// replace checks that subscribing to the same filter again replaces the subscription [MQTT-3.8.4-3].
func replace(t *trial) {
	topic := t.topic("t")
	pub, sub := t.pubSubPair(0, topic)
	sub.subscribe(t.qos(1), topic)
	pub.publish(message(t.qos(1), topic, "m"))
	got := sub.expect("m").QoS()
	t.require(got == t.qos(1), "QoS %d after the subscription was replaced with %d", got, t.qos(1))
	sub.expectSilence("a second copy")
}

// unsubscribe checks that UNSUBSCRIBE ends a subscription, and that the server answers correctly for a filter that was
// never subscribed.
func unsubscribe(t *trial) {
	pub, sub := t.pubSubPair(t.qos(1), t.topic("t"))
	sub.subscribe(t.qos(1), t.topic("other"))
	var codes []packet.Reason
	t.step(func() (err error) {
		codes, err = sub.raw.Unsubscribe(t.ctx, t.topic("t"), t.topic("none"))
		return err
	})
	want := []packet.Reason{packet.Success, packet.NoSubscriptionExisted}
	t.require(t.version < packet.V5 || slices.Equal(codes, want), "UNSUBACK %v for a subscription and none, not %v", codes, want)
	pub.publish(message(t.qos(1), t.topic("t"), "t"))
	pub.publish(message(t.qos(1), t.topic("other"), "other"))
	sub.expect("other") // [MQTT-3.10.4-2]
	sub.expectSilence("unsubscribed")
}

// noLocal checks that a client with the No Local option does not receive its own messages [MQTT-3.8.3-3].
func noLocal(t *trial) {
	t.needV5()
	topic := t.topic("t")
	c := t.clean()
	c.subscribeAs(packet.SubOptions(t.qos(1))|packet.NoLocal, topic, 0)
	c.publish(message(t.qos(1), topic, "own"))
	t.clean().publish(message(t.qos(1), topic, "another's"))
	c.expect("another's")
	c.expectSilence("No Local")
}

// identifiers checks that a message carries the identifiers of all matching subscriptions [MQTT-3.3.4-3].
func identifiers(t *trial) {
	t.needV5()
	t.need("Subscription Identifiers", t.connack.SubIDAvailable)
	sub := t.clean()
	o := packet.SubOptions(t.qos(1))
	want := []uint32{7}
	sub.subscribeAs(o, t.topic("t"), want[0])
	if available(t.connack.WildcardAvailable) {
		want = append(want, packet.MaxRemaining)
		sub.subscribeAs(o, t.topic("+"), want[1])
		sub.subscribeAs(o, t.topic("#"), 0)
	}
	t.clean().publish(message(t.qos(1), t.topic("t"), "m"))
	got := sub.expect("m").SubIDs(nil)
	more := 0
	t.repeatUntil(func() bool {
		for _, m := range sub.drain() {
			more++
			got = m.SubIDs(got)
		}
		return len(got) >= len(want)
	})
	slices.Sort(got)
	t.require(slices.Equal(got, want), "identifiers %v in %d copies, not %v", got, 1+more, want) // [MQTT-3.3.4-4] [MQTT-3.3.4-5]
	t.setDetail("%d identifiers in %s", len(want), []string{"one copy", "several copies"}[min(more, 1)])
}

// shared checks that each message reaches exactly one member of a shared subscription, and also a normal subscriber.
func shared(t *trial) {
	t.need("Shared Subscription", t.connack.SharedAvailable)
	const n = 40
	filter := "$share/" + t.id() + "/" + t.topic("t")
	pub, plain := t.pubSubPair(t.qos(1), t.topic("t"))
	var members [2]*conn
	for i := range members {
		members[i] = t.clean()
		err := t.try(func() { members[i].subscribe(t.qos(1), filter) })
		if err != nil && t.version < packet.V5 {
			t.conclude(Absent, "optional before MQTT 5.0: %v", err)
		}
		t.fail(err)
	}
	for i := range n {
		pub.publish(message(t.qos(1), t.topic("t"), fmt.Sprint(i)))
	}
	for i := range n {
		plain.expect(fmt.Sprint(i))
	}
	seen := map[string]bool{}
	got := [2]int{}
	isAbsent := func() bool { return len(seen) == 0 && t.version < packet.V5 }
	t.repeatUntil(func() bool {
		for i, c := range members {
			for _, m := range c.drain() {
				seen[string(m.Payload())] = true
				got[i]++
			}
		}
		return len(seen) >= n || isAbsent()
	})
	if isAbsent() {
		t.conclude(Absent, "optional before MQTT 5.0")
	}
	t.require(len(seen) >= n, "%d of %d messages reached no member of the group", n-len(seen), n)
	t.require(got[0]+got[1] <= n, "%d messages reached a group that should receive %d", got[0]+got[1], n)
	t.setDetail("%d messages to two members: %d and %d", n, got[0], got[1])
}
