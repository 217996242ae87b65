package check

import (
	"bytes"
	"errors"
	"fmt"
	"sort"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// search returns the largest n in [low, high] for which works(n) is true, by binary search. It assumes that low works,
// without testing it.
func search(low, high int, works func(int) bool) int {
	if low >= high || works(high) {
		return high
	}
	return low + sort.Search(high-low-1, func(i int) bool { return !works(low + 1 + i) })
}

// pair is a publisher and a subscriber, which reconnect if the server closes the connection.
type pair struct {
	t        *trial
	pub, sub *conn
	round    int
	refusal  string        // describes the server's last refusal
	code     packet.Reason // the reason code of that refusal, if it had one
}

// delivers publishes m and reports whether the subscriber receives it. If not, p.refusal says how the server refused
// it.
func (p *pair) delivers(m *packet.Message) bool {
	t := p.t
	if p.pub == nil {
		p.pub, p.sub = t.pubSubPair(t.qos(1), t.topic("#"))
	}
	// Allow for a slow network of 128 KiB/s.
	p.pub.raw.Timeout = t.o.Patience + time.Duration(len(m.Payload)>>17)*time.Second
	p.sub.raw.Timeout = p.pub.raw.Timeout
	refused := func(how string, code packet.Reason) bool {
		p.refusal = how
		p.code = code
		p.pub.close()
		p.sub.close()
		p.pub = nil
		p.sub = nil
		return false
	}
	var code packet.Reason
	if end := t.mayClose(func() { code = p.pub.tryPublish(m) }); end != nil {
		return refused(end.How(), 0)
	}
	if code.Failed() {
		return refused("PUBACK "+code.String(), code)
	}
	// If a later message arrives first, this one was dropped. That is faster than a timeout.
	p.round++
	mark := fmt.Sprintf("mark %d", p.round)
	if end := t.mayClose(func() { p.pub.publish(message(m.QoS, t.topic("mark"), mark)) }); end != nil {
		return refused(end.How(), 0)
	}
	came := false
	end := t.mayClose(func() {
		for got := p.sub.receive(); t.ok() && string(got.Payload()) != mark; got = p.sub.receive() {
			came = came || (string(got.Topic()) == m.Topic && bytes.Equal(got.Payload(), m.Payload))
		}
	})
	if end != nil {
		return refused("the subscriber: "+end.How(), 0)
	}
	if !came {
		t.require(t.version < packet.V5 || m.QoS == 0,
			"a message of %d bytes on a topic of %d bytes was acknowledged but did not arrive", len(m.Payload), len(m.Topic))
		return refused("dropped silently", 0)
	}
	return true
}

// longestPayload finds the largest payload that the server delivers, up to Options.MaxPayload. The server must accept
// any packet within its announced Maximum Packet Size.
func longestPayload(t *trial) {
	m := &packet.Message{Topic: t.topic("t"), QoS: t.qos(1)}
	room, announced := t.room(m)
	high := min(t.o.MaxPayload, room)
	payload := bytes.Repeat([]byte("0123456789abcdef"), high/16+1)
	p := pair{t: t}
	n := search(0, high, func(n int) bool {
		m.Payload = payload[:n]
		return p.delivers(m)
	})
	t.value("bytes", n)
	switch {
	case n == t.o.MaxPayload:
		t.setDetail("%s or more", size(n))
		t.value("more", true)
	case n == room:
		t.setDetail("%s, as the CONNACK says", size(n))
	case announced:
		t.conclude(Broken, "%s, then %s: CONNACK has Maximum Packet Size %d", size(n), p.refusal, *t.connack.MaxPacket)
	case t.version >= packet.V5 && !forbidden(p.code): // then there is no limit but the protocol's
		t.conclude(Broken, "%s, then %s: CONNACK has no Maximum Packet Size", size(n), p.refusal)
	default:
		t.setDetail("%s, then %s", size(n), p.refusal)
	}
}

// room returns the size of the largest payload that fits in a PUBLISH with the topic and QoS of m. The bool is true if
// the limit comes from the server's Maximum Packet Size, and false if it is the protocol's own.
func (t *trial) room(m *packet.Message) (n int, announced bool) {
	highest := packet.MaxSize
	if p := t.connack.MaxPacket; p != nil {
		highest = int(min(*p, packet.MaxSize))
		announced = true
	}
	// Topic, identifier and properties, and the fixed header with the shortest length that fits.
	rest := 2 + len(m.Topic)
	if m.QoS > 0 {
		rest += 2
	}
	if t.version >= packet.V5 {
		rest++
	}
	lowest := 0
	for width := 1; width <= 4; width++ {
		longest := 1<<(7*width) - 1
		if body := min(highest-1-width, longest); body >= lowest {
			n = max(body-rest, 0)
		}
		lowest = longest + 1
	}
	return n, announced
}

// size formats a number of bytes.
func size[T int | uint32](n T) string {
	switch {
	case n > 0 && n%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", n>>20)
	case n > 0 && n%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}

// longestTopic finds the longest topic that the server delivers, up to the protocol's 65,535 bytes [MQTT-4.7.3-3].
func longestTopic(t *trial) {
	base := len(t.topic(""))
	longest(t, "bytes", base, 65535-base, t.topicRoom(), func(n int) string { return strings.Repeat("t", n) })
}

// maxLevels searches for the maximum number of topic levels.
func maxLevels(t *trial) {
	base := t.topic("")
	high := (65535 - len(base) - 1) / 2
	longest(t, "levels", strings.Count(base, "/"), high, t.topicRoom()/2, func(n int) string {
		return strings.Repeat("l/", n-1) + "l"
	})
}

// topicRoom returns how many bytes can be appended to the check's topic prefix before a PUBLISH exceeds the server's
// Maximum Packet Size.
func (t *trial) topicRoom() int {
	n, _ := t.room(&packet.Message{Topic: t.topic(""), QoS: t.qos(1)})
	return n - 1 // the payload
}

// longest finds the longest topic that the server delivers. It tries topics that consist of the check's prefix and a
// suffix of varying length. The parameters are:
//
//   - unit: what lengths are measured in, "bytes" or "levels"
//   - base: the length of the prefix
//   - high: the longest suffix that the protocol allows
//   - room: the longest suffix that fits in the server's Maximum Packet Size
//   - name: a function that builds a suffix of a given length
func longest(t *trial, unit string, base, high, room int, name func(int) string) {
	if !available(t.connack.WildcardAvailable) {
		t.conclude(Skipped, "without wildcards")
	}
	end := "the protocol's maximum"
	if room < high {
		high = max(room, 1)
		end = "the most that fits in the Maximum Packet Size"
	}
	p := pair{t: t}
	n := search(0, high, func(n int) bool { return p.delivers(message(t.qos(1), t.topic(name(n)), "m")) })
	if n < high {
		end = "then " + p.refusal
	}
	t.value(unit, base+n)
	t.setDetail("%d %s, %s", base+n, unit, end)
}

// longestClientID searches for the maximum length of a client identifier. All servers must accept 23 bytes
// [MQTT-3.1.3-5].
func longestClientID(t *trial) {
	const lowest = 23
	refusal := ""
	works := func(n int) bool {
		id := t.id()
		id += strings.Repeat("x", max(n-len(id), 0))
		var c *conn
		if end := t.mayClose(func() { c = t.tryConnect(packet.Connect{ClientID: id, CleanStart: true}) }); end != nil {
			refusal = end.How()
			return false
		}
		c.close()
		if code := c.raw.Connack.Code; code != packet.Success {
			refusal = fmt.Sprintf("CONNACK %v", code)
			return false
		}
		return true
	}
	if ok := works(lowest); !ok && t.o.IDPrefix == "mc" {
		t.conclude(Broken, "%d letters and digits: %s", lowest, refusal)
	} else if !ok {
		t.conclude(Unknown, "%d bytes: %s", lowest, refusal)
	}
	high := 65535
	end := "the protocol's maximum"
	if highest := t.connack.MaxPacket; highest != nil && *highest < 66<<10 {
		// The rest of a CONNECT is short, apart from the credentials.
		high = max(int(*highest)-64-len(t.o.Username)-len(t.o.Password), lowest)
		end = "the most that fits in the Maximum Packet Size"
	}
	n := search(lowest, high, works)
	if n < high {
		end = "then " + refusal
	}
	t.value("bytes", n)
	t.setDetail("%d bytes, %s", n, end)
}

// receiveMaximum checks that the server sends no more unacknowledged messages than the client's Receive Maximum
// [MQTT-3.3.4-9].
func receiveMaximum(t *trial) {
	t.needV5()
	t.needQoS(1)
	const limit, n = 3, 8
	sub := t.connect(packet.Connect{CleanStart: true, ReceiveMax: limit})
	sub.subscribe(2, t.topic("t"))
	pub := t.clean()
	for i := range n {
		pub.publish(message(t.qos(packet.QoS(1+i%2)), t.topic("t"), fmt.Sprint(i)))
	}
	var first [limit]*packet.Publish
	for i := range first {
		t.during(fmt.Sprintf("with %d in flight of %d allowed", i, limit), func() { first[i] = sub.nextMessage() })
	}
	sub.expectSilence(fmt.Sprintf("more than Receive Maximum %d in flight", limit))
	sub.ping() // [MQTT-4.9.0-3]
	for _, m := range first {
		sub.acknowledge(m)
	}
	for i := range n - limit {
		t.during(fmt.Sprintf("after the acknowledgements, message %d of %d", i+1, n-limit), func() { sub.receive() })
	}
}

// receiveMaximumServer checks that the server accepts as many messages in flight as it announces. It starts QoS 2
// handshakes without completing them.
func receiveMaximumServer(t *trial) {
	t.needV5()
	if t.qos(2) < 2 {
		t.conclude(Skipped, "without QoS 2 nothing stays in flight")
	}
	const limit = 2000
	announced := int(valueOr(t.connack.ReceiveMax, 65535))
	n := min(announced, limit)
	c := t.clean()
	m := message(2, t.topic("t"), "m")
	var ids []uint16
	for range n {
		ids = append(ids, c.sendPublish(m, packet.PublishOpts{}))
	}
	for i, id := range ids {
		var a *packet.Ack
		t.during(fmt.Sprintf("after the PUBREC of %d in flight of %d allowed", i, announced), func() { a = c.awaitAck(packet.PUBREC, id) })
		if a.Code.Failed() {
			t.fail(&raw.RefusedError{Packet: packet.PUBREC, Code: a.Code, Reason: a.ReasonString})
		}
	}
	t.value("in_flight", n)
	if n < announced {
		t.setDetail("%d of %d tried", n, announced)
		return
	}
	// The server may handle one message too many as it likes.
	c.sendPublish(m, packet.PublishOpts{})
	next := "one more is accepted too"
	if end, ok := errors.AsType[*raw.EndError](t.try(c.ping)); ok {
		next = "one more: " + end.How()
	}
	t.setDetail("%d; %s", n, next)
}

// packetSize checks that the server sends no packet above the client's Maximum Packet Size [MQTT-3.1.2-24].
func packetSize(t *trial) {
	t.needV5()
	limit := len(t.topic("t")) + 200
	sub := t.connect(packet.Connect{CleanStart: true, MaxPacket: uint32(limit)})
	sub.subscribe(t.qos(1), t.topic("t"))
	pub := t.clean()
	for _, payload := range []string{"short", strings.Repeat("long ", limit/5), "short again"} {
		pub.publish(message(t.qos(1), t.topic("t"), payload))
	}
	sub.expect("short")
	sub.expect("short again") // [MQTT-3.1.2-25]
}

// packetSizeServer checks that the server rejects a packet above its own Maximum Packet Size.
func packetSizeServer(t *trial) {
	t.needV5()
	m := &packet.Message{Topic: t.topic("t")}
	switch room, announced := t.room(m); {
	case !announced:
		t.conclude(Skipped, "CONNACK has no Maximum Packet Size")
	case room >= t.o.MaxPayload:
		t.conclude(Skipped, "Maximum Packet Size %d is more than --max-payload", *t.connack.MaxPacket)
	default:
		pub, sub := t.pubSubPair(0, m.Topic)
		// A server that does not count a byte or two of the header does no harm.
		const more = 100
		what := fmt.Sprintf("a packet of %d bytes more", more)
		m.Payload = make([]byte, room+more)
		pub.publish(m)
		t.setDetail("%s: %s", what, pub.awaitClose(what).How())
		sub.expectSilence("the packet was delivered")
	}
}

// aliasMaximum checks that the server accepts its highest topic alias [MQTT-3.3.2-12], and rejects a higher alias.
func aliasMaximum(t *trial) {
	t.needV5()
	limit := valueOr(t.connack.AliasMax, 0)
	m := message(t.qos(1), t.topic("t"), "m")
	pub, sub := t.pubSubPair(m.QoS, m.Topic)
	if limit > 0 {
		for _, omit := range []bool{false, true} {
			pub.complete(m.QoS, pub.sendPublish(m, packet.PublishOpts{Alias: limit, OmitTopic: omit}))
			sub.expect("m")
		}
	}
	if limit == 65535 {
		t.setDetail("%d, the protocol's maximum", limit)
		return
	}
	pub.sendPublish(m, packet.PublishOpts{Alias: limit + 1})
	end := pub.awaitClose(fmt.Sprintf("topic alias %d where the maximum is %d", limit+1, limit))
	t.setDetail("%d; alias %d: %s", limit, limit+1, end.How())
}

// maximumQoS checks that the server rejects messages and wills above its Maximum QoS.
func maximumQoS(t *trial) {
	t.needV5()
	limit := t.qos(2)
	if limit == 2 {
		t.conclude(Skipped, "the server supports every QoS")
	}
	pub, sub := t.pubSubPair(2, t.topic("t")) // [MQTT-3.2.2-10]
	pub.sendPublish(message(limit+1, t.topic("t"), "m"), packet.PublishOpts{})
	end := pub.awaitClose(fmt.Sprintf("QoS %d where the maximum is %d", limit+1, limit))
	t.setDetail("QoS %d: %s", limit+1, end.How())
	refusedWill(t, "a will with QoS 2", packet.Message{Topic: t.topic("t"), QoS: 2}) // [MQTT-3.2.2-12]
	sub.expectSilence("the message was delivered")
}

// retainUnavailable checks that a server without support for retained messages rejects them.
func retainUnavailable(t *trial) {
	t.needV5()
	if available(t.connack.RetainAvailable) {
		t.conclude(Skipped, "the server supports retained messages")
	}
	c := t.clean()
	c.publish(&packet.Message{Topic: t.topic("t"), Payload: []byte("m"), Retain: true})
	t.setDetail("%s", c.awaitClose("RETAIN where CONNACK has Retain Available 0").How())
	refusedWill(t, "a retained will", packet.Message{Topic: t.topic("t"), Retain: true}) // [MQTT-3.2.2-13]
}

// refusedWill checks that the server refuses a CONNECT with this will.
func refusedWill(t *trial, what string, will packet.Message) {
	t.mayClose(func() {
		c := t.tryConnect(packet.Connect{ClientID: t.id(), CleanStart: true, Will: &packet.Will{Message: will}})
		t.require(c.raw.Connack.Code.Failed(), "%s is accepted", what)
	})
}
