package inspect

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/packet"
)

// Summaries builds a summary of each conversation from its packets.
type Summaries struct {
	conversations map[*wire.Conversation]*Conversation
	connected     map[clientAtServer]*Conversation // the latest open one
}

// clientAtServer is a client identifier at a server.
type clientAtServer struct {
	id     string
	server netip.Addr
}

// Conversation is the summary of a wire.Conversation.
type Conversation struct {
	*wire.Conversation
	KeepAlive     time.Duration
	Silences      []Silence // the first ones that are longer than the keep alive interval
	MoreSilences  int
	ClientPackets Volume
	ServerPackets Volume
	Malformed     int
	exchanges
	course
	evidence
	lastFromClient time.Time
	clientAtServer clientAtServer // of its first CONNECT
	predecessor    *Conversation  // with the same identity, until the CONNACK
}

// Silence is a time without packets from the client.
type Silence struct {
	From time.Time
	For  time.Duration
}

// Volume counts packets and their bytes.
type Volume struct {
	Packets int   `json:"packets"`
	Bytes   int64 `json:"bytes"`
}

func (v *Volume) add(size int) {
	v.Packets++
	v.Bytes += int64(size)
}

// Packet processes the next packet.
func (s *Summaries) Packet(x *wire.Packet) {
	c := s.conversations[x.Conversation]
	if c == nil {
		c = &Conversation{Conversation: x.Conversation}
		if s.conversations == nil {
			s.conversations = map[*wire.Conversation]*Conversation{}
			s.connected = map[clientAtServer]*Conversation{}
		}
		s.conversations[x.Conversation] = c
	}
	if x.Fault != nil {
		c.Malformed++
	}
	if !x.FromClient {
		c.ServerPackets.add(x.Transferred())
	} else {
		c.ClientPackets.add(x.Transferred())
		c.silence(x.Time)
		c.lastFromClient = x.Time
	}
	switch p := x.Decoded.(type) {
	case *packet.Connect:
		c.KeepAlive = time.Duration(p.KeepAlive) * time.Second
		s.connect(c, p.ClientID)
	case *packet.Connack:
		if before := c.predecessor; before != nil && p.Code.Failed() && s.conversations[before.Conversation] != nil {
			s.connected[c.clientAtServer] = before // it keeps its session
		}
		c.predecessor = nil
		if p.ServerKeepAlive != nil {
			c.KeepAlive = time.Duration(*p.ServerKeepAlive) * time.Second
		}
	}
	c.exchanges.packet(x)
	c.observe(x)
	c.collect(x)
}

// connect links c to the open conversation that has the same client identifier at the same server, if any.
func (s *Summaries) connect(c *Conversation, id string) {
	if id == "" || c.clientAtServer.id != "" {
		return
	}
	c.clientAtServer = clientAtServer{id, c.Server.Addr()}
	if c.predecessor = s.connected[c.clientAtServer]; c.predecessor != nil {
		c.predecessor.successor = c
		c.tookFrom = origin(c.predecessor.Conversation)
	}
	s.connected[c.clientAtServer] = c
}

// silence records a Silence if the client has sent nothing for longer than its keep alive interval.
func (c *Conversation) silence(now time.Time) {
	if c.KeepAlive == 0 || c.lastFromClient.IsZero() || c.ClientGap.After(c.lastFromClient) {
		return
	}
	if c.Version == packet.V5 && !c.ServerGap.IsZero() && c.kinds[packet.CONNECT] == nil {
		return // the CONNACK may have changed the interval
	}
	// A client that uses the whole interval is not late, but its packet needs some time.
	if d := now.Sub(c.lastFromClient); d > c.KeepAlive+c.KeepAlive/20 {
		if len(c.Silences) == maxListed {
			c.MoreSilences++
			return
		}
		c.Silences = append(c.Silences, Silence{c.lastFromClient, d})
	}
}

// End returns the summary of a conversation that has ended, and releases the state kept for the conversation. If the
// packets show a failure, End appends the diagnosis to c.Problems.
func (s *Summaries) End(c *wire.Conversation) *Conversation {
	x := s.conversations[c]
	if x == nil {
		x = &Conversation{Conversation: c}
	}
	delete(s.conversations, c)
	if s.connected[x.clientAtServer] == x {
		delete(s.connected, x.clientAtServer)
	}
	if end := cmp.Or(c.Closing, c.Closed); !end.IsZero() && c.Undecoded[wire.Encrypted] == 0 && !x.replaced() {
		x.silence(end)
	}
	if p, ok := x.diagnose(); ok && c.Client.IsValid() {
		c.Problems = append(c.Problems, p)
	}
	if i := slices.IndexFunc(c.Problems, func(p wire.Problem) bool { return !p.Limit }); i > 0 { // the cause comes first
		c.Problems = slices.Concat(c.Problems[i:], c.Problems[:i])
	}
	x.predecessor = nil
	x.successor = nil
	x.dropInGaps(c)
	if c.Only != "" { // answers are missing from the capture, and with them the server's keep alive
		x.open = nil
		x.dropped = nil
		x.missing = 0
		x.Silences = nil
		x.MoreSilences = 0
	}
	return x
}

// Text returns the summary as indented lines.
func (c *Conversation) Text() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, "    "+format+"\n", args...) }
	fmt.Fprintf(&b, "conversation %d: %s\n", c.Number, c.title())
	line("%s", c.lifetime())
	var phases []string
	for _, p := range c.phases() {
		phases = append(phases, p.name+" after "+short(p.took))
	}
	if len(phases) > 0 {
		line("%s", strings.Join(phases, ", "))
	}
	for _, p := range c.Problems {
		line("%s", show.Clean(p.Text))
		if p.Advice != "" {
			line("    hint: %s", p.Advice)
		}
	}
	if c.ClientPackets.Packets+c.ServerPackets.Packets > 0 {
		line("client: %s, %s; server: %s, %s", count(c.ClientPackets.Packets, "packet"), bytesOf(c.ClientPackets.Bytes),
			count(c.ServerPackets.Packets, "packet"), bytesOf(c.ServerPackets.Bytes))
	}
	if c.Malformed > 0 {
		line("malformed: %s", count(c.Malformed, "packet"))
	}
	for _, t := range []packet.Type{packet.PUBLISH, packet.SUBSCRIBE, packet.UNSUBSCRIBE, packet.PINGREQ} {
		if k := c.kinds[t]; k != nil && k.Count > 1 {
			mean := k.Total / time.Duration(k.Count)
			line("%s answered %s times, after %s on average, %s at most", t, grouped(k.Count), short(mean), short(k.Max))
		} else if k != nil && t == packet.PINGREQ {
			line("%s answered after %s", t, short(k.Max))
		}
	}
	c.writeExchanges(line)
	for _, s := range c.Silences {
		line("keep alive is %s, but the client sent nothing for %s starting at %s",
			short(c.KeepAlive), short(s.For), s.From.Format(clockLayout))
	}
	if c.MoreSilences > 0 {
		line("and %s", count(c.MoreSilences, "more silence"))
	}
	c.writeTCP(line)
	return b.String()
}

// writeTCP writes lines about TCP retransmissions, and about bytes that were not captured or not decoded.
func (c *Conversation) writeTCP(line func(string, ...any)) {
	if c.Attempts > 1 {
		line("the client sent its SYN %s times", grouped(c.Attempts))
	}
	for _, side := range []struct {
		name   string
		resent int
		lost   int64
	}{{"client", c.ClientResent, c.ClientLost}, {"server", c.ServerResent, c.ServerLost}} {
		if side.resent > 0 {
			line("the %s sent %s again (TCP)", side.name, count(side.resent, "segment"))
		}
		if side.lost > 0 {
			line("the capture lacks %s from the %s", bytesOf(side.lost), side.name)
		}
	}
	if len(c.Undecoded) > 0 {
		line("%s", undecoded(c.Undecoded))
	}
}

// title names the client, the addresses and the protocols.
func (c *Conversation) title() string {
	parts := []string{}
	if c.ID != "" {
		parts = append(parts, show.Clean(c.ID))
	}
	if c.Username != "" {
		parts = append(parts, "user "+show.Clean(c.Username))
	}
	if c.Client.IsValid() {
		from := c.Client.String()
		if c.Proxied.IsValid() {
			from = c.Proxied.String() + " through " + from
		}
		parts = append(parts, from+" -> "+c.Server.String())
	}
	if c.Version != 0 {
		version := "MQTT " + c.Version.String()
		if c.Guessed {
			version += " (a guess, as the CONNECT was not captured)"
		}
		parts = append(parts, version)
	}
	parts = append(parts, c.Layers...)
	if c.ServerName != "" {
		parts = append(parts, "server name "+show.Clean(c.ServerName))
	}
	return strings.Join(parts, ", ")
}

func (c *Conversation) began() time.Time { return cmp.Or(c.Opened, c.First) }

func (c *Conversation) lifetime() string {
	began := c.began()
	if began.IsZero() {
		return "without times"
	}
	s := "began " + began.Format("2006-01-02 "+clockLayout)
	if c.Stranger != nil {
		return fmt.Sprintf("%s, reset after %s by %v in the name of %v",
			s, short(c.Closing.Sub(began)), c.Stranger.Sender, c.Stranger.Usual)
	}
	if c.Unopened {
		return s + ", never established"
	}
	s += ", lasted " + short(cmp.Or(c.Closing, c.Closed).Sub(began))
	if c.Only != "" && !c.Closing.IsZero() {
		return s + ", closed" // the other side may have been the first
	}
	if c.left && c.EndedByServer() {
		return s + ", ended by the client's DISCONNECT"
	}
	switch c.Ended {
	case wire.ByClose:
		return s + ", closed by the " + wire.Side(c.EndedByClient)
	case wire.ByReset:
		return s + ", reset by the " + wire.Side(c.EndedByClient)
	case wire.ByReuse:
		return s + ", until a new connection used its ports"
	}
	return s + ", still open at the end of the capture"
}

// phase is a part of establishing a connection.
type phase struct {
	name string
	took time.Duration
}

// phases returns the phases that were captured.
func (c *Conversation) phases() (all []phase) {
	last := c.Ready
	add := func(name string, from, to time.Time) {
		if !from.IsZero() && !to.IsZero() {
			all = append(all, phase{name, to.Sub(from)})
			last = to
		}
	}
	add("TCP", c.Opened, c.Ready)
	add("TLS", last, c.Decrypted)
	add("WebSocket", last, c.Upgraded)
	if k := c.kinds[packet.CONNECT]; k != nil {
		all = append(all, phase{"CONNACK", k.Max})
	}
	return all
}

// writeExchanges lists the slowest, the resent and the unanswered exchanges.
func (c *Conversation) writeExchanges(line func(string, ...any)) {
	listed := slices.Clone(c.slowest)
	slices.SortFunc(listed, func(a, b *Exchange) int { return a.Steps[0].Time.Compare(b.Steps[0].Time) })
	for _, e := range listed {
		line("%s", e)
	}
	done := 0
	for t, k := range c.kinds {
		if t == packet.PUBLISH || t == packet.SUBSCRIBE || t == packet.UNSUBSCRIBE {
			done += k.Count
		}
	}
	if more := done - len(listed); more > 0 {
		line("and %s", count(more, "faster exchange"))
	}
	for _, e := range c.resent {
		line("sent again: %s", e)
	}
	if more := c.again - len(c.resent); more > 0 {
		line("and %s with packets that were sent again", count(more, "more exchange"))
	}
	missing := c.unanswered()
	for _, e := range missing[:min(len(missing), maxListed)] {
		line("without an answer since %s: %s", e.Steps[len(e.Steps)-1].Time.Format(clockLayout), e)
	}
	if more := len(missing) + c.missing - maxListed; more > 0 {
		line("and %s without an answer", count(more, "more request"))
	}
}

// String returns a line such as `-> PUBLISH m5 "a/b": PUBREC +0.21 ms, PUBREL +0.05 ms, PUBCOMP +0.18 ms`.
func (e *Exchange) String() string {
	s := arrow(e.FromClient) + " " + e.Steps[0].Type.String()
	if e.ID != 0 {
		s += fmt.Sprintf(" m%d", e.ID)
	}
	if e.Topic != "" {
		s += fmt.Sprintf(" %q", e.Topic)
	}
	for i, step := range e.Steps[1:] {
		s += [...]string{": ", ", "}[min(i, 1)]
		s += fmt.Sprintf("%v +%s", step.Type, short(step.Time.Sub(e.Steps[i].Time)))
		if step.Failed != 0 {
			s += " " + step.Failed.String()
		}
	}
	return s
}

// short formats a duration with about three significant digits.
func short(d time.Duration) string {
	switch {
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.2f ms", d.Seconds()*1e3)
	case d < time.Second:
		return fmt.Sprintf("%.0f ms", d.Seconds()*1e3)
	case d < 100*time.Second:
		return fmt.Sprintf("%.3g s", d.Seconds())
	}
	return d.Round(time.Second).String()
}
