package inspect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/internal/wire"
)

const (
	minReconnects = 3      // connections that a client needs to be listed
	maxClients    = 20_000 // clients that are tracked
	maxAddresses  = 4      // addresses kept for each client
	maxProblems   = 100    // distinct problems that are counted
)

// Reconnects finds the clients that connect again and again, and why their connections end. The zero value is ready to
// use.
type Reconnects struct {
	// Skipped counts the connections that were forgotten, because there were too many clients.
	Skipped int

	clients map[clientKey]*Reconnecting
	singles int // clients with one connection
}

// clientKey is a client identifier, or an address.
type clientKey struct{ id, address string }

// Reconnecting is a client with several connections.
type Reconnecting struct {
	Client      string    `json:"client"` // empty if only the address joins the connections
	Addresses   []string  `json:"addresses"`
	Connections int       `json:"connections"`
	First       time.Time `json:"first"` // when the first connection began
	Last        time.Time `json:"last"`  // and the last one
	Endings     Tally     `json:"endings"`
	// Encrypted is true if TLS hides the client identifiers, so the connections may belong to several clients.
	Encrypted bool `json:"encrypted,omitempty"`
	// Identifiers lists the first few client identifiers of an address that uses a new identifier for each connection.
	Identifiers []string `json:"identifiers,omitempty"`
	Advice      string   `json:"advice,omitempty"` // from what the connections have in common

	fatal   delivery // the PUBLISH after which the client ended its latest connections
	repeats int      // number of connections that ended after this PUBLISH

	// The remaining fields are used only if the client is identified by its address.
	silent time.Time // when its last packet came
	sound  int       // connections without a failure that count only because their identifiers were new
	stable bool      // one of Identifiers has come back
}

// Tally counts the connections with each problem.
type Tally []Counted

// Counted is a problem and the number of connections that had it.
type Counted struct {
	wire.Problem
	Connections int `json:"connections"`
}

// add counts a problem, and keeps the most frequent one first.
func (t *Tally) add(p wire.Problem) {
	if len(*t) >= maxProblems && !slices.ContainsFunc(*t, func(c Counted) bool { return c.Problem == p }) {
		p = wire.Problem{Kind: "other", Text: overflowName}
	}
	i := slices.IndexFunc(*t, func(c Counted) bool { return c.Problem == p })
	if i < 0 {
		i = len(*t)
		*t = append(*t, Counted{Problem: p})
	}
	all := *t
	for all[i].Connections++; i > 0 && all[i].Connections > all[i-1].Connections; i-- {
		all[i], all[i-1] = all[i-1], all[i]
	}
}

func (t Tally) write(b *strings.Builder) {
	for _, c := range t {
		fmt.Fprintf(b, "    %s: %s\n", count(c.Connections, "connection"), show.Clean(c.Text))
		if c.Advice != "" {
			fmt.Fprintf(b, "        hint: %s\n", c.Advice)
		}
	}
}

// End counts a conversation that has ended.
func (r *Reconnects) End(c *Conversation) {
	named := c.ID != "" && !c.assigned
	connections := 0
	if named {
		connections = r.add(clientKey{id: c.ID}, c)
	}
	address := clientKey{address: origin(c.Conversation).String()}
	switch x := r.clients[address]; {
	case !named:
		r.add(address, c)
	case connections == 1:
		r.addNewIdentifier(address, c)
	case x != nil && slices.Contains(x.Identifiers, c.ID):
		x.stable = true
	}
}

// addNewIdentifier handles the first connection with a new client identifier. Many libraries choose a new identifier
// for each attempt, so the connection is counted as a reconnect from the client's address.
//
// A healthy connection is not counted if it stays open or overlaps with earlier connections. Both suggest that several
// different clients share the address.
func (r *Reconnects) addNewIdentifier(address clientKey, c *Conversation) {
	x := r.clients[address]
	sound := c.Failed() == nil
	overlaps := x != nil && c.began().Before(x.silent) && c.lastFromClient.After(x.First)
	if sound && ((c.Ended == wire.StillOpen && !c.left) || overlaps) {
		return
	}
	r.add(address, c)
	if x = r.clients[address]; x == nil {
		return // there are too many clients
	}
	if sound {
		x.sound++
	}
	if c.lastFromClient.After(x.silent) {
		x.silent = c.lastFromClient
	}
	if len(x.Identifiers) < minReconnects {
		x.Identifiers = append(x.Identifiers, c.ID)
	}
}

// add counts a conversation for a client, and returns the number of its connections.
func (r *Reconnects) add(key clientKey, c *Conversation) int {
	x := r.clients[key]
	began := c.began().UTC()
	if x == nil {
		if len(r.clients) >= maxClients && r.singles >= maxClients/4 {
			maps.DeleteFunc(r.clients, func(_ clientKey, x *Reconnecting) bool { return x.Connections == 1 })
			r.Skipped += r.singles
			r.singles = 0
		}
		if len(r.clients) >= maxClients || len(key.id) > maxName {
			r.Skipped++
			return 0
		}
		if r.clients == nil {
			r.clients = map[clientKey]*Reconnecting{}
		}
		x = &Reconnecting{Client: key.id, First: began, Last: began}
		r.clients[key] = x
		r.singles++
	}
	x.Connections++
	if x.Connections == 2 {
		r.singles--
	}
	if began.Before(x.First) {
		x.First = began
	} else if began.After(x.Last) {
		x.Last = began
	}
	if a := origin(c.Conversation).String(); len(x.Addresses) < maxAddresses && !slices.Contains(x.Addresses, a) {
		x.Addresses = append(x.Addresses, a)
	}
	x.Endings.add(c.outcome())
	x.compare(c)
	return x.Connections
}

// compare looks for a pattern that c shares with the client's earlier conversations, and sets Advice if it finds one.
func (x *Reconnecting) compare(c *Conversation) {
	if c.encrypted() && c.Failed() == nil {
		x.Encrypted = true
		x.Advice = "`myelin ctl client trouble` shows which clients keep reconnecting to a Myelin broker, and why"
	}
	if c.lastLarge.size == 0 || !c.EndedByClient || c.left {
		return
	}
	if c.lastLarge != x.fatal {
		x.fatal = c.lastLarge
		x.repeats = 0
	}
	x.repeats++
	if x.repeats == minReconnects {
		x.Advice = fmt.Sprintf("a guess: the client disconnects after a PUBLISH of %s to %q, which its buffer cannot hold; "+
			"enlarge the buffer, or delete the message if it is retained", bytesOf(x.fatal.size), x.fatal.topic)
	}
}

// encrypted reports whether TLS hides all packets.
func (c *Conversation) encrypted() bool {
	return c.ClientPackets.Packets == 0 && c.Undecoded[wire.Encrypted] > 0
}

// maxName is the maximum length in bytes of a client identifier that is used to recognize a reconnecting client.
// Topics and filters quoted in a diagnosis are shortened to the same length.
const maxName = 256

// outcome returns the reason why a conversation ended, even if it ended normally.
func (c *Conversation) outcome() wire.Problem {
	switch {
	case c.Failed() != nil:
		return *c.Failed()
	case c.left:
		return wire.Problem{Kind: "left", Text: "the client sent a DISCONNECT",
			Advice: "the client closes the connection itself; the server and the network are not the cause"}
	case c.encrypted():
		return wire.Problem{Kind: "unknown", Text: c.Ending()}
	case c.ClientPackets.Packets == 0 && len(c.Problems) > 0:
		return wire.Problem{Kind: "unknown", Text: c.Ending() + "; " + c.Problems[0].Text, Advice: c.Problems[0].Advice}
	}
	return wire.Problem{Kind: "ended", Text: c.Ending()}
}

// Clients returns the clients that connected repeatedly, in descending order of their number of connections.
func (r *Reconnects) Clients() []*Reconnecting {
	all := slices.DeleteFunc(slices.Collect(maps.Values(r.clients)), func(x *Reconnecting) bool {
		return x.Connections < minReconnects || (x.stable && x.Connections-x.sound < minReconnects)
	})
	slices.SortFunc(all, func(a, b *Reconnecting) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Client, b.Client), slices.Compare(a.Addresses, b.Addresses))
	})
	return all
}

// Text returns a report with one paragraph for each of the maxTop clients that connected most often.
func (r *Reconnects) Text() string {
	var b strings.Builder
	all := r.Clients()
	for _, x := range all[:min(len(all), maxTop)] {
		who := strings.Join(x.Addresses, " and ")
		if x.Client != "" {
			who = show.Clean(x.Client) + " from " + who
		}
		title := "reconnects repeatedly"
		if x.Encrypted {
			title = "one client or several, as TLS hides their client IDs"
		}
		fmt.Fprintf(&b, "\n%s: %s, %s times, every %s on average\n",
			title, who, grouped(x.Connections), short(x.Last.Sub(x.First)/time.Duration(x.Connections-1)))
		if len(x.Identifiers) > 1 {
			fmt.Fprintf(&b, "    with changing identifiers, such as %s\n", show.Clean(strings.Join(x.Identifiers, ", ")))
			b.WriteString("        hint: one client chooses a new client ID each time, or several clients have this address\n")
		}
		x.Endings.write(&b)
		if x.Advice != "" {
			fmt.Fprintf(&b, "    hint: %s\n", x.Advice)
		}
	}
	if len(all) > maxTop {
		fmt.Fprintf(&b, "and %s; --json lists all\n", count(len(all)-maxTop, "more client"))
	}
	if r.Skipped > 0 {
		fmt.Fprintf(&b, "\n%s of too many clients were not compared with later ones; use --follow\n", count(r.Skipped, "connection"))
	}
	return b.String()
}
