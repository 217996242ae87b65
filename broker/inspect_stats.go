package broker

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// stats are the broker's counters.
type stats struct {
	packetsIn, packetsOut  [packetTypes]atomic.Uint64
	own                    traffic             // of the broker itself and the program that embeds it
	direct, later          histogram.Histogram // see Stats
	drops                  [dropReasons]atomic.Uint64
	lastLogged             [dropReasons]atomic.Int64 // when the last loss that affects no session was logged, by Broker.now
	refused                atomic.Uint64             // connections without a successful CONNACK
	refusedFor             [256]atomic.Uint64        // those that sent something, by reason code
	silent                 atomic.Uint64             // those that did not send a CONNECT in time
	badPackets             atomic.Uint64             // malformed packets and protocol errors
	connected              atomic.Int64
	connectedMax           atomic.Int64
	connects               atomic.Uint64 // successful CONNACKs
	takeovers              atomic.Uint64
	sessionsExpired        atomic.Uint64
	deniedPubs, deniedSubs atomic.Uint64
	revoked                atomic.Uint64
	flapping               atomic.Uint64 // see Stats
	slowed, overQuota      atomic.Uint64 // see Stats
}

// Stats are the broker's figures at one moment.
type Stats struct {
	Connected, ConnectedMax int64  // clients now, and the most at any time
	Connects, Refused       uint64 // successful CONNACKs, and connections without one
	Takeovers               uint64
	// Connecting is the number of connections that have not got their CONNACK yet. Crowded counts those that were
	// closed early, because too many had sent nothing.
	Connecting            int64
	Crowded               uint64
	Sessions              int    // with or without a connection
	Subscriptions, Shared int    // all, and those that are shared
	Retained, Queued      int    // messages
	RetainedBytes         int64  // topics and payloads
	QueuedBytes           int64  // topics and payloads
	PacketsIn, PacketsOut uint64 // control packets
	// TypesIn and TypesOut are PacketsIn and PacketsOut by packet.Type.
	TypesIn, TypesOut     [packetTypes]uint64
	PublishIn, PublishOut uint64 // PUBLISH packets
	PayloadIn, PayloadOut uint64 // bytes
	BytesIn, BytesOut     uint64 // bytes on the network
	BadPackets            uint64 // malformed packets and protocol errors
	// Listeners are the figures of each listener.
	Listeners []ListenerStats
	// Own are the messages of the broker itself, such as wills, and of the program that embeds it.
	Own Traffic
	// Direct and Later are the times from the arrival of a message until it was written to a subscriber, in seconds.
	// Direct has the messages that were sent on immediately. Later has those that waited for the store or for the
	// subscriber, while it was connected.
	Direct, Later Histogram
	// Commits are the times that the store needed to write a group of messages to the disk, in seconds, and Committed
	// the numbers of messages in these groups. Both are empty without a data directory.
	Commits, Committed Histogram
	// MostClients is how many clients may be connected: Options.MaxConnections, or fewer if there are not enough file
	// descriptors.
	MostClients int64
	// Sockets are the connections in any state, and Handshakes the successful TLS handshakes.
	Sockets    int64
	Handshakes uint64
	// RefusedFor counts refused connections by reason, and has all reasons. Dropped counts lost messages by DropReason,
	// and has only those that occurred.
	RefusedFor, Dropped map[string]uint64
	SessionsExpired     uint64
	// DeniedPublishes and DeniedSubscriptions are the messages, wills and topic filters that the Authorizer has denied.
	// Revoked are subscriptions that it had allowed before.
	DeniedPublishes, DeniedSubscriptions, Revoked uint64
	// Slowed is how often the broker stopped reading from a client that was over its quota, and OverQuota how many
	// clients were disconnected for that. Messages that were refused or dropped for it are in Dropped.
	Slowed, OverQuota uint64
	// Flapping is how often a client had to wait because it reconnects too often; see Options.MaxReconnects.
	Flapping uint64
	// Load is the load level, and LoadReason explains it unless it is Normal. Memory is the memory in use, in bytes;
	// see Options.MaxMemory.
	Load       Load
	LoadReason string
	Memory     int64
	// Store is "ok", "full" if the disk is full or cannot be written to, so that messages that have to be stored are
	// refused, or "failed" if none will be acknowledged until a restart.
	Store string
	// CertificateEnd is when the first certificate of a listener expires. It is zero if there is none, or if the time
	// is not known.
	CertificateEnd time.Time
	// LoopLag is how long the slowest loop took to begin with new work, a moment ago. Each message waits that long. It
	// is 0 if the broker is not served.
	LoopLag time.Duration
	// CertificateFaults is the number of listeners that use old certificates because their files have an error now.
	CertificateFaults int
	// DiskFree is the free space on the disk of the data directory, in bytes. It is -1 if that is not known, or if
	// everything is in memory.
	DiskFree int64
}

// Histogram counts values in buckets. Each bound is higher than the last one by the eighth root of two, which is 9 %.
// These are the buckets of Prometheus' native histograms with schema 3.
type Histogram struct {
	Count   uint64
	Sum     float64
	Buckets []Bucket // those that are not empty, in ascending order
}

// Bucket has N values up to 2^(Key/8) that do not fit into a lower bucket.
type Bucket struct {
	Key int
	N   uint64
}

func newHistogram(s histogram.Snapshot) Histogram {
	h := Histogram{Count: s.Count, Sum: s.Sum}
	for _, b := range s.Buckets {
		h.Buckets = append(h.Buckets, Bucket(b))
	}
	return h
}

// Observe counts one value. It is not safe for concurrent use.
func (h *Histogram) Observe(v float64) {
	key := histogram.Key(v)
	i, found := slices.BinarySearchFunc(h.Buckets, key, func(b Bucket, key int) int { return b.Key - key })
	if !found {
		h.Buckets = slices.Insert(h.Buckets, i, Bucket{Key: key})
	}
	h.Buckets[i].N++
	h.Count++
	h.Sum += v
}

// Stats returns the broker's figures.
func (b *Broker) Stats() Stats {
	s, st, net, tab := &b.stats, b.store.Stats(), b.net.Stats(), b.table.Stats()
	r := Stats{
		Connected: s.connected.Load(), ConnectedMax: s.connectedMax.Load(), Connects: s.connects.Load(),
		Refused: s.refused.Load(), Takeovers: s.takeovers.Load(), Sessions: b.directory.count(),
		Subscriptions: tab.Subscriptions, Shared: tab.Shared, Retained: st.Retained, RetainedBytes: st.RetainedBytes,
		Queued: st.Queued, QueuedBytes: st.QueuedBytes, BytesIn: net.BytesIn, BytesOut: net.BytesOut,
		Own: s.own.load(), Direct: newHistogram(s.direct.Snapshot()), Later: newHistogram(s.later.Snapshot()),
		Connecting: net.Connecting, Crowded: net.Crowded,
		Sockets: net.Sockets, Handshakes: net.Handshakes, RefusedFor: s.refusals(net, &b.slots),
		DeniedPublishes: s.deniedPubs.Load(), DeniedSubscriptions: s.deniedSubs.Load(), Revoked: s.revoked.Load(),
		BadPackets: s.badPackets.Load(), SessionsExpired: s.sessionsExpired.Load(), Dropped: map[string]uint64{},
		Store: st.State.String(), DiskFree: st.Free,
		Flapping: s.flapping.Load(), Load: b.load.now(), LoadReason: b.load.reason(), Memory: b.load.memory.Load(),
		Slowed: s.slowed.Load(), OverQuota: s.overQuota.Load(),
		LoopLag: time.Duration(b.load.lag.Load()),
	}
	r.MostClients, _ = b.maxClients()
	if c, ok := b.store.(store.CommitReporter); ok {
		x := c.Commits()
		r.Commits, r.Committed = newHistogram(x.Took), newHistogram(x.Messages)
	}
	var closed []Traffic
	r.Listeners, closed = b.listenerStats()
	for _, n := range append(closed, r.Own) {
		r.add(n)
	}
	for _, l := range r.Listeners {
		r.add(l.Traffic)
		if l.CertificateFault {
			r.CertificateFaults++
		}
		if end := l.CertificateEnd; !end.IsZero() && (r.CertificateEnd.IsZero() || end.Before(r.CertificateEnd)) {
			r.CertificateEnd = end
		}
	}
	for i := range s.packetsIn {
		r.TypesIn[i], r.TypesOut[i] = s.packetsIn[i].Load(), s.packetsOut[i].Load()
		r.PacketsIn += r.TypesIn[i]
		r.PacketsOut += r.TypesOut[i]
	}
	for d := range s.drops {
		if n := s.drops[d].Load(); n > 0 {
			r.Dropped[DropReason(d).String()] = n
		}
	}
	return r
}
