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
	maxNames = 100_000 // topics and clients that are counted one by one
	maxTop   = 10      // of them that are printed
)

// Stats counts packets. The zero value is ready to use.
type Stats struct {
	First, Last   time.Time
	Total         Volume
	Conversations int
	Malformed     int
	Types         map[string]*Volume
	Topics        map[string]*Volume
	Clients       map[string]*Volume
	Failures      map[string]int // by packet type and reason
	Problems      Tally
	Undecoded     map[string]int64 // bytes, by cause
	Lost          int64            // bytes that the capture lacks

	seen   map[*wire.Conversation]bool // open ones
	onWire map[string]int              // Failures with the return codes of older versions
}

// Packet counts a packet.
func (s *Stats) Packet(x *wire.Packet) error {
	if s.Types == nil {
		s.Types = map[string]*Volume{}
		s.Topics = map[string]*Volume{}
		s.Clients = map[string]*Volume{}
		s.Failures = map[string]int{}
		s.onWire = map[string]int{}
		s.seen = map[*wire.Conversation]bool{}
		s.First = x.Time
	}
	s.Last = x.Time
	s.Total.add(x.Transferred())
	if !s.seen[x.Conversation] {
		s.seen[x.Conversation] = true
		s.Conversations++
	}
	if x.Fault != nil {
		s.Malformed++
	}
	addTo(s.Types, x.Type().String(), x.Transferred())
	addTo(s.Clients, clientName(x.Conversation), x.Transferred())
	if t := x.Topic(); t != "" {
		addTo(s.Topics, t, x.Transferred())
	}
	for _, r := range reasons(x.Decoded) {
		if r.Failed() {
			s.Failures[fmt.Sprintf("%v %v", x.Type(), r)]++
			s.onWire[x.Type().String()+" "+codeOnWire(x, r)]++
		}
	}
	return nil
}

// End counts the problems and undecoded bytes of a conversation that has ended. If the last argument is true, the
// conversation is counted in s.Conversations even if it had no packets.
func (s *Stats) End(c *wire.Conversation, all bool) {
	if all && !s.seen[c] {
		s.Conversations++
	}
	delete(s.seen, c)
	for _, p := range c.Problems {
		s.Problems.add(p)
	}
	for cause, n := range c.Undecoded {
		if s.Undecoded == nil {
			s.Undecoded = map[string]int64{}
		}
		s.Undecoded[cause] += n
	}
	s.Lost += c.ClientLost + c.ServerLost
}

// Missing returns up to two lines of text: how many bytes the capture lacks, and how many bytes were not decoded.
func (s *Stats) Missing() (lines []string) {
	if s.Lost > 0 {
		lines = append(lines, "the capture lacks "+bytesOf(s.Lost))
	}
	if len(s.Undecoded) > 0 {
		lines = append(lines, undecoded(s.Undecoded))
	}
	return lines
}

// undecoded returns a line such as "not decoded: 12 bytes (encrypted)".
func undecoded(causes map[string]int64) string {
	var parts []string
	for _, cause := range slices.Sorted(maps.Keys(causes)) {
		parts = append(parts, bytesOf(causes[cause])+" ("+cause+")")
	}
	return "not decoded: " + strings.Join(parts, ", ")
}

// overflowName names the catch-all entry of a table of counts. Once the table is full, all new names are counted there.
const overflowName = "(others)"

func addTo(m map[string]*Volume, name string, size int) {
	if m[name] == nil && len(m) >= maxNames {
		name = overflowName
	}
	if m[name] == nil {
		m[name] = &Volume{}
	}
	m[name].add(size)
}

// Text returns the statistics as a table.
func (s *Stats) Text() string {
	var b strings.Builder
	span := s.Last.Sub(s.First)
	fmt.Fprintf(&b, "%s, %s, %s", count(s.Total.Packets, "packet"), bytesOf(s.Total.Bytes), count(s.Conversations, "conversation"))
	if span > 0 {
		fmt.Fprintf(&b, ", %s, %.3g packets a second", short(span), float64(s.Total.Packets)/span.Seconds())
	}
	if s.Malformed > 0 {
		fmt.Fprintf(&b, ", %s malformed", grouped(s.Malformed))
	}
	b.WriteByte('\n')
	for _, line := range s.Missing() {
		b.WriteString(line + "\n")
	}
	if len(s.Problems) > 0 {
		b.WriteString("\nproblems\n")
		s.Problems.write(&b)
	}
	table := func(title string, m map[string]*Volume) {
		if len(m) == 0 {
			return
		}
		fmt.Fprintf(&b, "\n%-40s %10s %14s\n", title, "packets", "bytes")
		names := slices.SortedFunc(maps.Keys(m), func(x, y string) int {
			return cmp.Or(cmp.Compare(m[y].Packets, m[x].Packets), cmp.Compare(x, y))
		})
		for i, n := range names {
			if i == maxTop && len(names) > maxTop+1 {
				fmt.Fprintf(&b, "and %s\n", grouped(len(names)-i)+" more")
				break
			}
			fmt.Fprintf(&b, "%s %10s %14s\n", show.Fit(show.Clean(n), 40, false), grouped(m[n].Packets), grouped(m[n].Bytes))
		}
	}
	table("type", s.Types)
	table("topic", s.Topics)
	table("client", s.Clients)
	if len(s.Failures) > 0 {
		fmt.Fprintf(&b, "\n%-51s %14s\n", "failure", "packets")
		for _, n := range slices.Sorted(maps.Keys(s.onWire)) {
			fmt.Fprintf(&b, "%-51s %14s\n", n, grouped(s.onWire[n]))
		}
	}
	return b.String()
}
