package mesh

import (
	_ "unsafe" // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
)

// shutDown stops JetStream first, and then the rest of the server.
//
// Neither method that NATS offers is suitable by itself. Server.Shutdown removes the system account before it stops
// JetStream. A Raft group that opens between these two steps fails to start, and its store is never closed.
// Server.ShutdownJetStream uses the right order, but takes two seconds longer on the leader of the meta group.
func shutDown(s *server.Server) {
	stepdownRaftNodes(s)
	shutdownJetStream(s)
	s.Shutdown()
}

// These are steps of Server.Shutdown, and may be repeated. Like the names in timers.go, they are not part of NATS' API.

//go:linkname stepdownRaftNodes github.com/nats-io/nats-server/v2/server.(*Server).stepdownRaftNodes
func stepdownRaftNodes(s *server.Server)

//go:linkname shutdownJetStream github.com/nats-io/nats-server/v2/server.(*Server).shutdownJetStream
func shutdownJetStream(s *server.Server)
