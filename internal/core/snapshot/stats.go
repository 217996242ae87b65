// Package snapshot describes a broker at one moment. Stats holds its statistics, most of which come from Counters, and
// Sys turns them into the $SYS topics. Queues and Retained summarize its messages. Nothing here changes the broker.
package snapshot

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/histogram"
	"github.com/myelin-mqtt/myelin/internal/core/overload"
	"github.com/myelin-mqtt/myelin/packet"
)

// Stats is a snapshot of the broker's statistics.
type Stats struct {
	Connected, ConnectedMax int64  // current and peak number of clients
	Connects, Refused       uint64 // successful CONNACKs, and connections without one
	Takeovers               uint64
	// Connecting is the number of connections that have not yet received a CONNACK. Crowded counts the connections that
	// were closed early, or failed their TLS handshake, because too many clients were connecting.
	Connecting            int64
	Crowded               uint64
	Sessions              int    // with or without a connection
	Subscriptions, Shared int    // all subscriptions, and shared subscriptions only
	Retained, Queued      int    // messages
	RetainedBytes         int64  // topics and payloads
	QueuedBytes           int64  // topics and payloads
	PacketsIn, PacketsOut uint64 // control packets
	// TypesIn and TypesOut are PacketsIn and PacketsOut by packet.Type.
	TypesIn, TypesOut     [packet.AUTH + 1]uint64
	PublishIn, PublishOut uint64 // PUBLISH packets
	PayloadIn, PayloadOut uint64 // bytes
	BytesIn, BytesOut     uint64 // bytes on the network
	BadPackets            uint64 // malformed packets and protocol errors
	// Listeners holds the statistics of each listener.
	Listeners []ListenerStats
	// Own counts the messages of the broker itself, such as wills, and of the program that embeds it.
	Own Traffic
	// Direct and Later are the times from the arrival of a message until it was written to a subscriber, in seconds.
	// Direct covers messages that were forwarded immediately. Later covers messages that waited for the store or for a
	// connected subscriber.
	Direct, Later histogram.Snapshot
	// Commits are the times taken to write each group of messages to disk, in seconds, and Committed the numbers of
	// messages in those groups. Both are empty without a data directory.
	Commits, Committed histogram.Snapshot
	// MostClients is the maximum number of connected clients: Options.MaxConnections, or fewer if there are not enough
	// file descriptors.
	MostClients int64
	// Sockets counts connections in any state, and Handshakes counts successful TLS handshakes.
	Sockets    int64
	Handshakes uint64
	// RefusedFor counts refused connections by reason, including reasons with a count of 0. Dropped counts lost
	// messages by DropReason, and lists only reasons that have occurred.
	RefusedFor, Dropped map[string]uint64
	SessionsExpired     uint64
	// DeniedPublishes and DeniedSubscriptions count the messages, wills and topic filters that the Authorizer has
	// denied. Revoked counts subscriptions that it first allowed and later denied.
	DeniedPublishes, DeniedSubscriptions, Revoked uint64
	// Slowed is how often the broker stopped reading from a client that was over its quota, and OverQuota how many
	// clients were disconnected for exceeding a quota. Dropped includes messages refused or dropped because of a quota.
	Slowed, OverQuota uint64
	// Flapping is how often a client was delayed for reconnecting too frequently; see Options.MaxReconnects.
	Flapping uint64
	// Load is the load level, and LoadReason explains it unless it is Normal. Memory is the memory in use, in bytes;
	// see Options.MaxMemory.
	Load       overload.Level
	LoadReason string
	Memory     int64
	// Store is the state of the store: "ok", "full" or "failed". "full" means that the disk is full or cannot be
	// written to, so messages that have to be stored are refused. "failed" means that no such message will be
	// acknowledged until a restart.
	Store string
	// CertificateEnd is the earliest expiry time of any listener certificate. It is zero if there is no certificate or
	// the time is unknown.
	CertificateEnd time.Time
	// LoopLag is the latest measurement of how long the slowest event loop takes to pick up new work. Each message
	// waits that long. It is 0 if the broker is not serving connections.
	LoopLag time.Duration
	// LoopModerated is how long the event loops have moderated their wake-ups. See Options.ModerationDelay.
	LoopModerated time.Duration
	// CertificateFaults counts the listeners still using old certificates because the current files have an error.
	CertificateFaults int
	// DiskFree is the free space on the data directory's disk, in bytes. It is -1 if unknown or if everything is in
	// memory.
	DiskFree int64
}

// ListenerStats holds the statistics of one listener.
type ListenerStats struct {
	URL       string // with the actual port
	Connected int64  // currently connected clients
	Traffic
	// CertificateEnd is the earliest expiry time of the listener's certificates. It is zero if there are no
	// certificates or the time is unknown.
	CertificateEnd time.Time
	// RevocationEnd is the earliest expiry time of the listener's revocation lists, or zero if it has no lists.
	RevocationEnd time.Time
	// CertificateFault means that the listener is still using old certificates because the current files have an error.
	CertificateFault bool
}

// Traffic counts messages and the bytes of their payloads. The index is the QoS.
type Traffic struct{ In, Out, BytesIn, BytesOut [3]uint64 }

// Total fills in the traffic and certificate totals of s from s.Listeners and s.Own. closed is the traffic of listeners
// that have been closed.
func Total(s *Stats, closed []Traffic) {
	for _, n := range append(closed, s.Own) {
		s.add(n)
	}
	for _, l := range s.Listeners {
		s.add(l.Traffic)
		AddCertificate(s, l.CertificateEnd, l.CertificateFault)
	}
}

// AddCertificate updates the certificate totals of s. end is when the certificate expires, or zero if unknown. faulty
// is true if its files have an error.
func AddCertificate(s *Stats, end time.Time, faulty bool) {
	if faulty {
		s.CertificateFaults++
	}
	if !end.IsZero() && (s.CertificateEnd.IsZero() || end.Before(s.CertificateEnd)) {
		s.CertificateEnd = end
	}
}

func (s *Stats) add(n Traffic) {
	for q := range n.In {
		s.PublishIn += n.In[q]
		s.PublishOut += n.Out[q]
		s.PayloadIn += n.BytesIn[q]
		s.PayloadOut += n.BytesOut[q]
	}
}
