package mesh

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// NATS admits a removed node again after five minutes, or after a restart. So the nodes keep the removed names in their
// rosters, and pass them on in heartbeats.

// checkRemoved returns an error if this node knows that it was removed.
func (m *Mesh) checkRemoved(context.Context) error {
	if slices.Contains(slices.Collect(maps.Values(m.roster.get().Removed)), m.Name()) {
		return m.removedError()
	}
	return nil
}

func (m *Mesh) removedError() error {
	return fmt.Errorf("node %s was removed from the cluster: to add it again, give it a new name and an empty data directory", m.Name())
}

// learnRemovals takes the removed names from a heartbeat, unless it comes from another cluster.
func (m *Mesh) learnRemovals(b beat) {
	id := m.LogID()
	if id != "" && id != b.LogID {
		return
	}
	m.roster.addRemoved(b.Removed)
	if err := m.checkRemoved(m.ctx); err != nil {
		if id != "" {
			_ = m.roster.save() // otherwise the next start learns it again
		}
		m.fail(err)
	}
}

// expel removes a node that NATS has admitted again in the moment before it learned of its removal.
func (m *Mesh) expel(v *view) error {
	for id := range v.own.Nodes {
		if v.own.Removed[id] != "" && m.server.JetStreamIsLeader() {
			return m.removePeer(m.ctx, id)
		}
	}
	return nil
}

func (m *Mesh) removePeer(ctx context.Context, id string) error {
	return call(ctx, m.systemConn, server.JSApiRemoveServer, server.JSApiMetaServerRemoveRequest{Peer: id}, &server.ApiResponse{})
}
