package broker

import (
	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

// Stats is a snapshot of the broker's statistics.
//
//	Connected, ConnectedMax int64  // current and peak number of clients
//	Connects, Refused       uint64 // successful CONNACKs, and connections without one
//	Takeovers               uint64
//	// Connecting is the number of connections that have not yet received a CONNACK. Crowded counts the connections that
//	// were closed early, or failed their TLS handshake, because too many clients were connecting.
//	Connecting            int64
//	Crowded               uint64
//	Sessions              int    // with or without a connection
//	Subscriptions, Shared int    // all subscriptions, and shared subscriptions only
//	Retained, Queued      int    // messages
//	RetainedBytes         int64  // topics and payloads
//	QueuedBytes           int64  // topics and payloads
//	PacketsIn, PacketsOut uint64 // control packets
//	// TypesIn and TypesOut are PacketsIn and PacketsOut by packet.Type.
//	TypesIn, TypesOut     [packet.AUTH + 1]uint64
//	PublishIn, PublishOut uint64 // PUBLISH packets
//	PayloadIn, PayloadOut uint64 // bytes
//	BytesIn, BytesOut     uint64 // bytes on the network
//	BadPackets            uint64 // malformed packets and protocol errors
//	// Listeners holds the statistics of each listener.
//	Listeners []ListenerStats
//	// Own counts the messages of the broker itself, such as wills, and of the program that embeds it.
//	Own Traffic
//	// Direct and Later are the times from the arrival of a message until it was written to a subscriber, in seconds.
//	// Direct covers messages that were forwarded immediately. Later covers messages that waited for the store or for a
//	// connected subscriber.
//	Direct, Later Histogram
//	// Commits are the times taken to write each group of messages to disk, in seconds, and Committed the numbers of
//	// messages in those groups. Both are empty without a data directory.
//	Commits, Committed Histogram
//	// MostClients is the maximum number of connected clients: Options.MaxConnections, or fewer if there are not enough
//	// file descriptors.
//	MostClients int64
//	// Sockets counts connections in any state, and Handshakes counts successful TLS handshakes.
//	Sockets    int64
//	Handshakes uint64
//	// RefusedFor counts refused connections by reason, including reasons with a count of 0. Dropped counts lost
//	// messages by DropReason, and lists only reasons that have occurred.
//	RefusedFor, Dropped map[string]uint64
//	SessionsExpired     uint64
//	// DeniedPublishes and DeniedSubscriptions count the messages, wills and topic filters that the Authorizer has
//	// denied. Revoked counts subscriptions that it first allowed and later denied.
//	DeniedPublishes, DeniedSubscriptions, Revoked uint64
//	// Slowed is how often the broker stopped reading from a client that was over its quota, and OverQuota how many
//	// clients were disconnected for exceeding a quota. Dropped includes messages refused or dropped because of a quota.
//	Slowed, OverQuota uint64
//	// Flapping is how often a client was delayed for reconnecting too frequently; see Options.MaxReconnects.
//	Flapping uint64
//	// Load is the load level, and LoadReason explains it unless it is Normal. Memory is the memory in use, in bytes;
//	// see Options.MaxMemory.
//	Load       Load
//	LoadReason string
//	Memory     int64
//	// Store is the state of the store: "ok", "full" or "failed". "full" means that the disk is full or cannot be
//	// written to, so messages that have to be stored are refused. "failed" means that no such message will be
//	// acknowledged until a restart.
//	Store string
//	// CertificateEnd is the earliest expiry time of any listener certificate. It is zero if there is no certificate or
//	// the time is unknown.
//	CertificateEnd time.Time
//	// LoopLag is the latest measurement of how long the slowest event loop takes to pick up new work. Each message
//	// waits that long. It is 0 if the broker is not serving connections.
//	LoopLag time.Duration
//	// LoopModerated is how long the event loops have moderated their wake-ups. See Options.ModerationDelay.
//	LoopModerated time.Duration
//	// CertificateFaults counts the listeners still using old certificates because the current files have an error.
//	CertificateFaults int
//	// DiskFree is the free space on the data directory's disk, in bytes. It is -1 if unknown or if everything is in
//	// memory.
//	DiskFree int64
type Stats = snapshot.Stats

// ListenerStats holds the statistics of one listener.
//
//	URL       string // with the actual port
//	Connected int64  // currently connected clients
//	Traffic
//	// CertificateEnd is the earliest expiry time of the listener's certificates. It is zero if there are no
//	// certificates or the time is unknown.
//	CertificateEnd time.Time
//	// RevocationEnd is the earliest expiry time of the listener's revocation lists, or zero if it has no lists.
//	RevocationEnd time.Time
//	// CertificateFault means that the listener is still using old certificates because the current files have an error.
//	CertificateFault bool
type ListenerStats = snapshot.ListenerStats

// Traffic counts messages (In, Out) and the bytes of their payloads (BytesIn, BytesOut). The index is the QoS.
//
//	In, Out, BytesIn, BytesOut [3]uint64
type Traffic = snapshot.Traffic

// Histogram holds the Count and the Sum of a set of values, and their non-empty Buckets. Each bound is the previous
// bound times the eighth root of two, as in Prometheus' native histograms with schema 3.
type Histogram = histogram.Snapshot

// Bucket holds N values up to 2^(Key/8) that do not fit into a lower bucket.
type Bucket = histogram.Bucket

// Stats returns the broker's statistics.
func (b *Broker) Stats() Stats {
	r := b.stats.Stats(b.net.Stats())
	st := b.store.Stats()
	tab := b.table.Stats()
	r.Sessions = b.directory.count()
	r.Subscriptions = tab.Subscriptions
	r.Shared = tab.Shared
	r.Retained = st.Retained
	r.RetainedBytes = st.RetainedBytes
	r.Queued = st.Queued
	r.QueuedBytes = st.QueuedBytes
	r.Store = st.State.String()
	r.DiskFree = st.Free
	r.RefusedFor["connection limit"] += b.slots.refusedBySetting.Load()
	r.RefusedFor["descriptor limit"] = b.slots.refusedByDescriptors.Load()
	r.Load = b.load.Level()
	r.LoadReason = b.load.Reason()
	r.LoopLag, r.Memory = b.load.Last()
	r.MostClients, _ = b.maxClients()
	if c := b.optional.commits; c != nil {
		x := c.Commits()
		r.Commits = x.Took
		r.Committed = x.Messages
	}
	r.Dropped = map[string]uint64{}
	for d := range b.stats.drops {
		if n := b.stats.drops[d].Load(); n > 0 {
			r.Dropped[DropReason(d).String()] = n
		}
	}
	var closed []Traffic
	r.Listeners, closed = b.listeners.stats()
	snapshot.Total(&r, closed)
	if b.nodeCertificate != nil {
		end, faulty := b.nodeCertificate()
		snapshot.AddCertificate(&r, end, faulty)
	}
	return r
}
