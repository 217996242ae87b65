package cluster

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/cluster"
	"github.com/myelin-mqtt/myelin/internal/cluster/mesh"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the HTTP operations on the cluster. The zero value is for a broker that is not in a cluster.
type API struct {
	Node *cluster.Node
	// Waiting stands in for the node and its broker until it has joined.
	Waiting *cluster.Waiting
}

// Extend adds the cluster operations to an HTTP server.
func (a *API) Extend(o *api.Options) {
	o.Operations = append(o.Operations, a.operations()...)
	if w := a.Waiting; w != nil {
		o.Waiting = w.Reason
		o.Ready = w.Reason
	}
	if n := a.Node; n != nil {
		o.Ready = n.Ready
		o.Backup = n.Backup
		o.Nodes = &api.Nodes{
			Name: n.Name(), Others: n.Others, Reachable: n.Reachable, Call: n.Monitor.Call,
			Answer: func(f func(context.Context, string, []byte, io.Writer) error) { n.Monitor.Answer(f) },
		}
		o.Introduce = append(o.Introduce, func(_ context.Context, v *api.Visitor) { v.Cluster = true })
	}
}

func (a *API) operations() []api.Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []api.Operation{
		api.Op("cluster", get, "/cluster", api.Read,
			"List cluster nodes with their roles, states and lag.", a.nodes).With(api.Early),
		api.Op("cluster-drain", post, "/cluster/nodes/{node}/drain", api.Admin,
			"Move a node's clients to the other nodes. The node accepts no clients until it is resumed or restarted.",
			a.drainNode),
		api.Op("cluster-resume", del, "/cluster/nodes/{node}/drain", api.Admin,
			"Allow a drained node to accept clients again.", a.resumeNode),
		api.Op("cluster-remove", del, "/cluster/nodes/{node}", api.Admin,
			"Remove a stopped node permanently. This requires a quorum and at least three running nodes.", a.removeNode),
		api.Op("cluster-verify", post, "/cluster/verify", api.Admin,
			"Check that all nodes have the same sessions, queues and retained messages.", a.verifyNodes),
	}
}

// clusterTime is how long an operation waits for other nodes.
const clusterTime = 25 * time.Second

// Node describes a member of the cluster.
type Node struct {
	Name             string    `json:"name"`
	Here             bool      `json:"here" wide:"1" doc:"True for the node that answered the request."`
	Role             string    `json:"role" doc:"leader, follower, or reader (has the state, but no copy of the log)."`
	State            string    `json:"state" doc:"ready, not ready, draining, drained or unreachable."`
	Clients          *int64    `json:"clients,omitempty" doc:"Connected clients. Omitted if the node does not respond."`
	Lag              *uint64   `json:"lag,omitempty" doc:"Log blocks that another node has applied but this one has not."`
	Monitor          string    `json:"monitor,omitempty" doc:"runs, standby (has a current copy of the history), behind or failed. Omitted if the node has no monitor."`
	Version          string    `json:"version,omitempty"`
	PublicAddress    string    `json:"public_address,omitempty" wide:"1"`
	CertificateEnd   time.Time `json:"certificate_end,omitzero" wide:"1" doc:"When the node's cluster certificate expires. Omitted unless it comes from a file."`
	CertificateFault bool      `json:"certificate_fault,omitempty" wide:"1" doc:"The certificate files have an error, so the last valid version stays in use."`
	Differs          []string  `json:"differs,omitempty" doc:"Settings that differ from those of the answering node."`
	Problem          string    `json:"problem,omitempty" doc:"Why the node is not ready. Also reports low disk space or memory, clock skew and incomplete history."`
}

// NodeDigest is a hash of a node's sessions, queues and retained messages.
type NodeDigest struct {
	Name     string `json:"name"`
	Position uint64 `json:"position" doc:"Position in the log."`
	Hash     string `json:"hash"`
}

type nodeIn struct {
	Node string `path:"node" doc:"Node name."`
}

type drainIn struct {
	nodeIn
	Rate      int  `query:"rate" def:"100" doc:"Clients per second."`
	Permanent bool `query:"permanent" doc:"The node will be removed: clients get 0x9D (Server moved) instead of 0x9C."`
}

// inCluster calls f with this node, and turns its error into a Problem.
func (a *API) inCluster(ctx context.Context, f func(context.Context, *cluster.Node) error) error {
	if a.Node == nil {
		return api.NotFound("this broker is not in a cluster", "see docs/tasks/cluster.md")
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTime)
	defer cancel()
	err := f(ctx, a.Node)
	if err == nil {
		return nil
	}
	p := api.Problem{Status: http.StatusConflict, Detail: err.Error(), Hint: "`myelin ctl cluster list` lists the nodes"}
	switch {
	case errors.Is(err, cluster.ErrNoNode):
		p.Status = http.StatusNotFound
	case errors.Is(err, mesh.ErrUnsafeRemoval):
		p.Hint = "start a stopped node with its data; if none can return, recover from a backup of a surviving node: " +
			"see \"When the majority is lost\" in docs/tasks/cluster.md"
	case errors.Is(err, cluster.ErrDiverged):
		p.Hint = "a node that differs from the majority recovers by itself; if no majority agrees, see docs/tasks/cluster.md"
	}
	return p
}

func (a *API) nodes(ctx context.Context, _ *api.Server, _ *api.None) (page api.Page[Node], err error) {
	var members []cluster.Member
	if a.Waiting != nil {
		members = a.Waiting.Members(ctx)
	} else {
		err = a.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
			members = here.Members(ctx)
			return nil
		})
	}
	for _, m := range members {
		n := Node{
			Name: m.Name, Here: m.Here, Role: m.Role, State: m.State, Version: m.Version, PublicAddress: m.PublicAddress,
			Differs: m.Differs, Problem: m.Problem, Monitor: m.Monitor,
			CertificateEnd: m.Certificate.End, CertificateFault: m.Certificate.Fault,
		}
		if m.Answered() {
			n.Clients = &m.Clients
			n.Lag = &m.Lag
		}
		page.Items = append(page.Items, n)
	}
	return page, err
}

func (a *API) verifyNodes(ctx context.Context, _ *api.Server, _ *api.None) (page api.Page[NodeDigest], err error) {
	err = a.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
		members, err := here.Verify(ctx)
		for _, m := range members {
			page.Items = append(page.Items, NodeDigest{m.Name, m.Digest.Position, m.Digest.Hash})
		}
		return err
	})
	return page, err
}

func (a *API) drainNode(ctx context.Context, _ *api.Server, in *drainIn) (api.Done, error) {
	if in.Rate < 1 || in.Rate > 1_000_000 {
		return api.Done{}, api.BadRequest("rate: must be 1 to 1000000", "give the number of clients per second")
	}
	return api.Done{Done: true}, a.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error {
		return here.Drain(ctx, in.Node, in.Rate, in.Permanent)
	})
}

func (a *API) resumeNode(ctx context.Context, _ *api.Server, in *nodeIn) (api.Done, error) {
	return api.Done{Done: true}, a.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error { return here.Resume(ctx, in.Node) })
}

func (a *API) removeNode(ctx context.Context, _ *api.Server, in *nodeIn) (api.Done, error) {
	return api.Done{Done: true}, a.inCluster(ctx, func(ctx context.Context, here *cluster.Node) error { return here.Remove(ctx, in.Node) })
}
