package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/cluster"
)

// clusterTime is how long an operation waits for other nodes.
const clusterTime = 25 * time.Second

// Node describes a member of the cluster.
type Node struct {
	Name          string   `json:"name"`
	Here          bool     `json:"here" wide:"1" doc:"It is the node that was asked."`
	Role          string   `json:"role" doc:"leader, follower, or reader: it has the state, but no copy of the log."`
	State         string   `json:"state" doc:"ready, not ready, draining, drained or unreachable."`
	Clients       *int64   `json:"clients,omitempty" doc:"Clients that are connected to it. Absent: it does not answer."`
	Lag           *uint64  `json:"lag,omitempty" doc:"Blocks of the log that another node has applied, and it has not."`
	Monitor       string   `json:"monitor,omitempty" doc:"runs, standby (it has a current copy of the history), behind or failed. Absent: it takes no part."`
	Version       string   `json:"version,omitempty"`
	PublicAddress string   `json:"public_address,omitempty" wide:"1"`
	Differs       []string `json:"differs,omitempty" doc:"Settings that differ from those of the node that was asked."`
	Problem       string   `json:"problem,omitempty" doc:"Why it is not ready."`
}

// NodeDigest is a hash of a node's sessions, queues and retained messages.
type NodeDigest struct {
	Name     string `json:"name"`
	Position uint64 `json:"position" doc:"In the log."`
	Hash     string `json:"hash"`
}

type nodeIn struct {
	Node string `path:"node" doc:"The name of the node."`
}

type drainIn struct {
	nodeIn
	Rate      int  `query:"rate" def:"100" doc:"Clients per second."`
	Permanent bool `query:"permanent" doc:"The node will be removed: clients get 0x9D (Server moved) instead of 0x9C."`
}

// inCluster calls f with this node, and turns its error into a Problem.
func (s *Server) inCluster(ctx context.Context, f func(context.Context, *cluster.Node) error) error {
	if s.o.Cluster == nil {
		return notFound("this broker is not in a cluster", "see docs/cluster.md")
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	err := f(ctx, s.o.Cluster)
	if err == nil {
		return nil
	}
	p := Problem{Status: http.StatusConflict, Detail: err.Error(), Hint: "`myelin ctl cluster` lists the nodes"}
	switch {
	case errors.Is(err, cluster.ErrNoNode):
		p.Status = http.StatusNotFound
	case errors.Is(err, cluster.ErrDiverged):
		p.Hint = "a node that differs from the majority recovers by itself; if no majority agrees, see docs/cluster.md"
	}
	return p
}

func nodes(ctx context.Context, s *Server, _ *none) (page Page[Node], err error) {
	var members []cluster.Member
	if s.o.Waiting != nil {
		members = s.o.Waiting.Members(ctx)
	} else {
		err = s.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
			members = here.Members(ctx)
			return nil
		})
	}
	for _, m := range members {
		n := Node{
			Name: m.Name, Here: m.Here, Role: m.Role, State: m.State, Version: m.Version, PublicAddress: m.PublicAddress,
			Differs: m.Differs, Problem: m.Problem, Monitor: m.Monitor,
		}
		if m.Answered() {
			n.Clients, n.Lag = &m.Clients, &m.Lag
		}
		page.Items = append(page.Items, n)
	}
	return page, err
}

func verifyNodes(ctx context.Context, s *Server, _ *none) (page Page[NodeDigest], err error) {
	err = s.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
		members, err := here.Verify(ctx)
		for _, m := range members {
			page.Items = append(page.Items, NodeDigest{m.Name, m.Digest.Position, m.Digest.Hash})
		}
		return err
	})
	return page, err
}

func drainNode(ctx context.Context, s *Server, in *drainIn) (Done, error) {
	if in.Rate < 1 || in.Rate > 1_000_000 {
		return Done{}, badRequest("rate: must be 1 to 1000000", "give the number of clients per second")
	}
	return Done{true}, s.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
		return here.Drain(ctx, in.Node, in.Rate, in.Permanent)
	})
}

func resumeNode(ctx context.Context, s *Server, in *nodeIn) (Done, error) {
	return Done{true}, s.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error { return here.Resume(ctx, in.Node) })
}

func removeNode(ctx context.Context, s *Server, in *nodeIn) (Done, error) {
	return Done{true}, s.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error { return here.Remove(ctx, in.Node) })
}
