package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// This file finds the reasons that lie in a client's connections and session.

// sharedIdentifier adds a reason if the client was disconnected because another connection used the same client
// identifier. The parameter who is the phrase for the client in the reason's text, such as "the subscriber".
func (x *inquiry) sharedIdentifier(h *clientPast, who string) {
	if x.displacement(h, who) {
		return
	}
	since := x.now.Add(-recently)
	if end := h.last().end; end != nil { // it has not come back
		since = end.At.Add(-recently)
	}
	ends := h.ends(since, isTakeover)
	if len(ends) == 0 {
		return
	}
	last := ends[len(ends)-1]
	i := slices.IndexFunc(h.connections, func(c connection) bool { return c.end == last })
	if i+1 == len(h.connections) || h.connections[i+1].begin == nil {
		return // the other connection has not got far
	}
	old := h.connections[i]
	next := h.connections[i+1]
	r := DeliveryReason{
		Reason: "same identifier", Count: len(ends), Last: last.At,
		Text: fmt.Sprintf("%s %s was replaced %s by another connection with the same client ID; "+
			"most recently, %s took over from %s",
			who, h.id, atLeast(h.lacksEnds(since), times(len(ends))), host(next.begin.Address), host(last.Address)),
		Hint: "give each client its own client ID",
	}
	gap := time.Duration(math.MaxInt64)
	if len(ends) > 1 {
		gap = last.At.Sub(ends[len(ends)-2].At)
	}
	// A series of takeovers may also be one device that sleeps, so it counts only if messages are missing.
	arrive := len(x.subs.Matching) > 0 && x.lastMessage().At.After(next.begin.At) &&
		(h != x.subscriber || !slices.ContainsFunc(x.messages, x.missedBetweenConnections))
	if !x.areTwoPrograms(old, next) && gap > quickTakeovers && (gap > takeoverGap || arrive) {
		r.Hint = "usual cause: a device reconnected and replaced its own old connection; if there are two clients, " + r.Hint
		x.Add(remark, r)
		return
	}
	if !x.areTwoPrograms(old, next) {
		r.Hint = hintFor(cause.Cause{Kind: cause.TakenOver}) + "; " + r.Hint
	}
	// One takeover does not explain a message that came when the other connection had ended.
	r.leads = len(ends) > 1 || next.end == nil || x.lastMessage().At.Before(next.end.At)
	x.Add(Some, r)
}

const (
	takeoverGap    = 150 * time.Second // the longest time after which a client library connects again
	quickTakeovers = 10 * time.Second  // hardly any device sleeps for a shorter time
)

// missedBetweenConnections reports whether a message came while the subscriber was away.
func (x *inquiry) missedBetweenConnections(m broker.Activity) bool {
	return x.subscriber.endBefore(m.At) != nil
}

// areTwoPrograms reports whether the connection old and its replacement, next, appear to come from different programs.
func (x *inquiry) areTwoPrograms(old, next connection) bool {
	a := old.begin
	b := next.begin
	if a != nil && (a.KeepAlive != b.KeepAlive || a.Topic != b.Topic || a.CleanStart != b.CleanStart) {
		return true
	}
	publishes := slices.ContainsFunc(x.messages, func(m broker.Activity) bool { return same(m.ClientID, x.Client) && m.At.After(b.At) })
	return host(old.end.Address) != host(b.Address) || x.Publisher == x.Client || publishes
}

// cannotConnect adds a reason if the broker has refused or disconnected the subscriber.
func (x *inquiry) cannotConnect() {
	if r, ok := x.refusedConnection(x.subscriber, "the client"); ok {
		r.Reason = "connection refused"
		x.Add(No, r)
		return
	}
	end := x.subscriber.last().end
	if end == nil {
		x.refusedAtAddress()
		return
	}
	x.refusedAtItsHost(end)
	if isEndedByBroker(end) {
		x.Add(No, endedByBroker(x.subscriber, "disconnected", "the client"))
	}
}

// endedByBroker returns a reason that says how often the broker has disconnected the client, and why it last did so.
// The history h must contain at least one such disconnection.
func endedByBroker(h *clientPast, reason, who string) DeliveryReason {
	all := h.ends(time.Time{}, isEndedByBroker)
	end := all[len(all)-1]
	r := DeliveryReason{
		Reason: reason, Hint: cmp.Or(h.guessAt(end), endHint(end.Code)), Count: len(all), Last: end.At,
		Text: fmt.Sprintf("the broker disconnected %s %s; the last reason was %s",
			who, atLeast(h.lacksEnds(time.Time{}), times(len(all))), codeAndText(end.Code, end.Text)),
	}
	if name := cmp.Or(h.causeOf(end).Invalid, h.causeOf(end).Preceding); name != "" {
		r.Text += "; the client had published to " + quote(name)
	}
	return r
}

// endHint returns advice for a client whose connection was refused or ended with the given reason code.
func endHint(code packet.Reason) string {
	switch code {
	case packet.BadUserNameOrPassword, packet.NotAuthorized, packet.BadAuthenticationMethod:
		return "correct the client's credentials, or the user's settings on the broker"
	case packet.TopicNameInvalid:
		return "publish to a topic name without + or #; wildcards are only for subscriptions"
	case packet.PacketTooLarge:
		return "send smaller messages, or raise limits.max_packet_size"
	case packet.MalformedPacket, packet.ProtocolError, packet.TopicFilterInvalid:
		return "fix the client; `myelin ctl tap --fields` shows its packets"
	}
	return "see the broker log for details"
}

// addNoSession adds the reason for a name that has no session. If the name is the address of clients, the missing
// session says nothing about these clients.
func (x *inquiry) addNoSession() {
	const shown = 5
	var connected, refused []string
	add := func(ids []string, id, address string) []string {
		if id == "" || cause.Host(address) != x.Client || len(ids) == shown || slices.Contains(ids, quote(id)) {
			return ids
		}
		return append(ids, quote(id))
	}
	for _, a := range slices.Backward(x.Activities) {
		if a.Kind == broker.ClientConnected {
			connected = add(connected, a.ClientID, a.Address)
		}
	}
	if len(connected) == 0 || len(x.subscriber.connections) > 0 {
		x.Add(No, x.noSession())
		return
	}
	for _, e := range x.Failures {
		if e.Refused {
			refused = add(refused, e.ClientID, e.Address)
		}
	}
	text := "the most recent client IDs from that address are " + strings.Join(connected, ", ")
	if len(refused) > 0 {
		text += "; the broker refused " + strings.Join(refused, ", ") + " from there"
	}
	x.Add(Unknown, DeliveryReason{Reason: "address", Text: text, Hint: "try again with one of these client IDs"})
}

// noSession describes a subscriber that has no session.
func (x *inquiry) noSession() DeliveryReason {
	r := DeliveryReason{Reason: "no session", Text: "no client with this ID is online or has a stored session"}
	if end := x.subscriber.last().end; end != nil {
		r.Text += "; its last connection " + howEnded(end) + x.noRequest()
		r.Hint = "a client receives messages only while it is online or has a persistent session"
		r.Last = end.At
	} else if contact, at := x.lastContact(x.Client); contact != "" {
		r.Text += "; " + contact
		r.Last = at
	} else if !x.has("connection refused") {
		r.Text += "; " + x.neverSeen(x.Client)
		r.Hint = "check the client's broker address, the firewall, and that the broker does not listen only on 127.0.0.1; " +
			"`myelin ctl client list` shows the client IDs"
		if x.mixUp(x.Client) != "" {
			r.Hint = "if you mean that client, try again with its client ID; otherwise " + r.Hint
		}
	}
	return r
}

// neverSeen returns the text for a client that has no recent connection. If the lasting records have none either, the
// text points out possible mix-ups, such as a client with a similar identifier.
func (x *inquiry) neverSeen(id string) string {
	if contact, _ := x.lastContact(id); contact != "" {
		return contact
	}
	text := "it has not connected since " + clock(x.ClientsSince) + ", when the broker's records begin"
	if other := x.mixUp(id); other != "" {
		return text + ", but " + other
	}
	if failures := x.namelessFailures(); failures != "" {
		text += "; these connections closed before sending a client ID and may be from other devices: " + failures
	}
	return text
}

// mixUp returns a clause that names the client which an unknown identifier may stand for, or "".
func (x *inquiry) mixUp(id string) string {
	for _, a := range slices.Backward(x.Activities) {
		if a.Kind == broker.ClientConnected && strings.EqualFold(strings.TrimSpace(a.ClientID), strings.TrimSpace(id)) {
			return quote(a.ClientID) + " has connected"
		}
	}
	if login := x.lastLogin(id); !login.At.IsZero() {
		return "a user with that name has connected with client ID " + quote(login.ClientID)
	}
	var clause string
	var connected time.Time
	for _, a := range x.Activities {
		if how := otherName(&a, id); how != "" {
			clause = quote(a.ClientID) + " has connected " + how
			connected = a.At
		}
	}
	for _, e := range x.Failures {
		if e.Refused && e.ClientID != "" && cause.Host(e.Address) == id && e.At.After(connected) {
			return "the broker refused " + quote(e.ClientID) + " from that address"
		}
	}
	return clause
}

// otherName says how a CONNECT relates to a name that is not its client identifier, or returns "". Owners often know
// only a device's address, or the name in its topics.
func otherName(a *broker.Activity, name string) string {
	switch {
	case a.Kind != broker.ClientConnected:
	case cause.Host(a.Address) == name:
		return "from that address"
	case strings.Contains("/"+a.Topic+"/", "/"+name+"/"):
		return "with that name in its will topic"
	}
	return ""
}

// sessionEnded returns a reason that describes how the subscriber's session ended. The parameter existed identifies the
// session: it is any time at which the session existed. The parameter lost begins the reason's text, and says what the
// subscriber has lost as a result.
func (x *inquiry) sessionEnded(existed time.Time, lost string) DeliveryReason {
	const persist = "connect without clean start (clean session); in MQTT 5, also set a session expiry interval"
	last, next := x.subscriber.sessionEnd(existed)
	r := DeliveryReason{Reason: "session ended"}
	until := x.now
	if next != nil {
		r.Last = next.At
		until = next.At
	}
	switch {
	case last != nil && last.Expiry == 0:
		r.Text = "the session ended with the connection, which " + howEnded(last)
		r.Last = last.At
		r.Hint = persist
		if slices.ContainsFunc(x.subscriber.connections, func(c connection) bool {
			return c.end == last && c.begin != nil && !c.begin.CleanStart
		}) {
			r.Hint = "set a session expiry interval: without one, MQTT 5 keeps no session, even without clean start"
		}
	case last != nil && last.At.Add(seconds(last.Expiry)).Before(until):
		r.Text = fmt.Sprintf("the session expired because the client was offline for more than %v", seconds(last.Expiry))
		r.Hint = "use a longer session expiry interval"
		r.Last = last.At.Add(seconds(last.Expiry))
	case next != nil && (next.Replaced || (last != nil && next.CleanStart)):
		r.Reason = "session replaced"
		r.Text = "the client connected from " + host(next.Address) + " with clean start, which discarded its session"
		r.Hint = "always connect without clean start (clean session)"
	default:
		r.Text = "the session ended, and the broker has no record of why"
		r.Hint = "search the broker log for the client"
	}
	r.Text = lost + ": " + r.Text
	return r
}

// disconnectedBefore adds a reason if the broker has recently disconnected a subscriber that is now online again.
func (x *inquiry) disconnectedBefore() {
	ends := x.subscriber.ends(x.now.Add(-recently), isEndedByBroker)
	if len(ends) == 0 {
		return
	}
	r := endedByBroker(x.subscriber, "disconnected", "the client")
	r.Text += "; the client is online again"
	if len(ends) == 1 {
		x.Add(remark, r)
		return
	}
	r.leads = len(x.subs.Matching) > 0
	x.Add(Some, r)
}

// reconnected adds a remark if the subscriber or the publisher is back online after a recent disconnection. It skips
// takeovers and disconnections by the broker, which are reported separately.
func (x *inquiry) reconnected() {
	other := func(end *broker.Activity) bool { return !isEndedByBroker(end) && !isTakeover(end) }
	if x.session.Connected {
		x.cameBack(x.subscriber, "reconnected", "the client", other)
	}
	id := cmp.Or(x.Publisher, x.lastMessage().ClientID)
	if id == "" || id == x.Client {
		return
	}
	if session, _ := x.b.Session(id); session.Connected {
		// Many publishers connect for each message.
		failed := func(end *broker.Activity) bool { return other(end) && end.Code != packet.Success }
		x.cameBack(pastOf(id, x.Facts), "publisher reconnected", "the publisher "+id, failed)
	}
}

// cameBack adds a remark about the recent disconnections that satisfy f, for a client that is online again.
func (x *inquiry) cameBack(h *clientPast, reason, who string, f func(*broker.Activity) bool) {
	since := x.now.Add(-recently)
	ends := h.ends(since, f)
	if len(ends) == 0 {
		return
	}
	last := ends[len(ends)-1]
	incomplete := h.lacksEnds(since) || len(h.ends(since, anyEnd)) > len(ends)
	r := DeliveryReason{
		Reason: reason, Count: len(ends), Last: last.At,
		Text: fmt.Sprintf("%s is online again but was disconnected %s in the last hour; the last of these connections %s",
			who, atLeast(incomplete, times(len(ends))), howEnded(last)),
	}
	if last.Code == packet.UnspecifiedError && h.sleeps() {
		r.Hint = h.guessAt(last)
	} else if last.Code == packet.UnspecifiedError {
		r.Hint = "check the client's network and log; `myelin inspect` shows which side closes the connection"
	}
	x.Add(remark, r)
}

// absent adds the reason that the subscriber has a session but is offline.
func (x *inquiry) absent() {
	waiting := x.session.Queued + x.session.Inflight
	r := DeliveryReason{
		Reason: "absent", Count: waiting, Last: x.session.Since,
		Text: "the client is offline, and its queue has " + phrase.Count(waiting, "message") + " across all topics",
		Hint: "the client must reconnect with the same client ID and without clean start",
	}
	if x.session.Inflight > 0 {
		r.Text += fmt.Sprintf("; the broker tried to deliver %d of them but received no acknowledgement", x.session.Inflight)
	}
	if x.subs.highestQoS() == 0 && !x.QueuesQoS0 {
		r.Text = "the client is offline, and messages for a QoS 0 subscription are not queued"
		r.Hint = "subscribe with QoS 1 or 2"
	}
	if end := x.subscriber.last().end; end != nil {
		r.Text += "; its last connection " + howEnded(end)
	}
	x.Add(No, r)
}

// A healthy client has at most manyOutbound bytes waiting to be written, and acknowledges each message within
// acknowledgedWithin.
const (
	manyOutbound       = 64 << 10
	acknowledgedWithin = 2 * time.Second
)

// connectionState adds the reasons that currently keep messages from a connected subscriber: access rules, a slow
// connection, or missing acknowledgements.
func (x *inquiry) connectionState() {
	c := cmp.Or(x.Connection, &Connection{})
	if names := slices.Sorted(maps.Keys(c.Forbidden)); len(names) > 0 && !x.has("not permitted") {
		v := No
		if topic.HasWildcard(x.Topic) && slices.ContainsFunc(x.messages, func(m broker.Activity) bool {
			return c.Forbidden[m.Topic] == ""
		}) {
			v = Some
			x.doubtful = c.Forbidden[x.lastMessage().Topic] != "" || x.doubtful
		}
		x.Add(v, DeliveryReason{
			Reason: "not permitted", Hint: x.rulesHint(names[0]), lasts: true,
			Text: "the ACL does not allow the client to read " + quote(names[0]) + ": " + c.Forbidden[names[0]],
		})
	}
	if len(x.subs.Matching) > 0 {
		x.backlog()
	}
}

// backlog adds reasons for a connected client that does not read or acknowledge its messages.
func (x *inquiry) backlog() {
	c := cmp.Or(x.Connection, &Connection{})
	overdue := len(c.Unacknowledged) > 0 && x.now.Sub(c.Unacknowledged[0]) > acknowledgedWithin
	held := c.Queued > 0 && !c.Oldest.IsZero() && x.now.Sub(c.Oldest) > acknowledgedWithin
	x.doubtful = x.doubtful || held || overdue
	if waiting := c.Outbound + c.Unsent; c.Unsent > 0 || waiting > manyOutbound {
		v := Unknown // the last message may be ahead of these bytes
		if waiting > manyOutbound {
			v = Some
		}
		x.Add(v, DeliveryReason{
			Reason: "slow", Text: phrase.Plural(waiting, "byte is", "bytes are") + " waiting for the client in the broker or its socket",
			Hint: "usual cause: the client reads too slowly, or its network is slow or down; subscribe to fewer topics, " +
				"and do not block in the message callback",
		})
	}
	const acknowledge = "usual cause: the client is blocked, or its buffer is smaller than the message; " +
		"the client must send PUBACK, or PUBREC and PUBCOMP, for each message"
	if n := len(c.Unacknowledged); overdue {
		x.Add(Some, DeliveryReason{
			Reason: "unacknowledged", Hint: acknowledge, Count: n, Last: c.Unacknowledged[n-1],
			Text: phrase.Plural(n, "message is", "messages are") + " not acknowledged yet; the oldest was published at " +
				clock(c.Unacknowledged[0]),
		})
	}
	if held {
		x.Add(Some, DeliveryReason{
			Reason: "waiting", Hint: x.waitingHint(acknowledge), Count: c.Queued,
			Text: phrase.Plural(c.Queued, "message is", "messages are") + " queued until the client acknowledges earlier ones",
		})
	}
}

// waitingHint returns the hint for messages behind a full window. blocked is the usual one. A client that is falling
// behind is not blocked, and its finding already has the cause.
func (x *inquiry) waitingHint(blocked string) string {
	if slices.ContainsFunc(x.Findings, func(f judge.Finding) bool { return f.FallsBehind() }) {
		return ""
	}
	return blocked + x.windowHint()
}

// windowHint names limits.default_inflight if that setting limits the subscriber.
func (x *inquiry) windowHint() string {
	if x.Connection == nil {
		return ""
	}
	return judge.WindowHint(x.Connection.DefaultWindow)
}

func (x *inquiry) rulesHint(filter string) string {
	return "`myelin ctl user explain subscribe " + phrase.ShellWord(filter) + x.subscriber.flags() + "` shows the rules"
}
