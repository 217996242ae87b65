package forwards

import (
	"cmp"
	"context"
	"time"

	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Leaf describes the connection from a leaf to its cluster.
type Leaf struct {
	Name          string     `json:"name" doc:"Client ID in the cluster."`
	State         string     `json:"state" doc:"up or down."`
	Since         time.Time  `json:"since" doc:"When the state last changed."`
	Server        string     `json:"server,omitempty" doc:"Server of the current connection or the last attempt."`
	Problem       string     `json:"problem,omitempty" doc:"Why the link is down or messages are waiting."`
	DeniedFilters []string   `json:"denied_filters,omitempty" doc:"Subscriptions refused by the cluster."`
	Queued        int        `json:"queued" doc:"Messages that the cluster has not acknowledged yet."`
	Directions    []LeafFlow `json:"directions"`
}

// LeafFlow counts the messages of one direction since the start.
type LeafFlow struct {
	Direction string   `json:"direction" doc:"out: to the cluster; in: from it."`
	Forwarded uint64   `json:"forwarded"`
	Retries   uint64   `json:"retries" doc:"Times a message was refused and kept for a retry."`
	Dropped   uint64   `json:"dropped"`
	Reasons   []string `json:"reasons,omitempty" doc:"Why messages were dropped."`
}

func (a *API) leafStatus(_ context.Context, _ *api.Server, _ *api.None) (Leaf, error) {
	if a.Leaf == nil {
		return Leaf{}, api.NotFound("this broker is not a leaf", "see docs/tasks/leaf.md")
	}
	now := a.Leaf.Status()
	out := now.Flows[bridge.Out]
	in := now.Flows[bridge.In]
	l := Leaf{
		Name: now.Name, State: "down", Since: now.Since.UTC().Truncate(time.Second), Server: now.Server,
		Problem: cmp.Or(now.Problem, out.Problem, in.Problem), DeniedFilters: now.DeniedFilters,
		Queued: now.Queued, Directions: []LeafFlow{leafFlow(bridge.Out, out), leafFlow(bridge.In, in)},
	}
	if a.Set != nil {
		if q, err := a.Set.Queue(a.Leaf.Name); err == nil {
			l.Problem = cmp.Or(l.Problem, q.Status().Warning.What)
		}
	}
	if now.Up {
		l.State = "up"
	}
	return l, nil
}

func leafFlow(d bridge.Direction, s bridge.FlowStatus) LeafFlow {
	f := LeafFlow{Direction: d.String(), Forwarded: s.Forwarded, Retries: s.Retries}
	for why, n := range s.Dropped {
		if n > 0 {
			f.Dropped += n
			f.Reasons = append(f.Reasons, bridge.Reason(why).String())
		}
	}
	return f
}
