package mesh

import (
	_ "unsafe" // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
)

// shutDown stops JetStream first, and then the rest of the server. Server.Shutdown removes the system account before it
// stops JetStream. A Raft group that opens in between fails to start, and its store stays open for good.
// Server.ShutdownJetStream has the right order, but delays the leader of the meta group by two seconds.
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
