package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/cluster/replicated"
)

// The states of a Member.
const (
	Ready       = "ready"
	NotReady    = "not ready"
	Draining    = "draining"
	Drained     = "drained"
	Unreachable = "unreachable"
)

const answerTime = 2 * time.Second

// Member describes a node.
type Member struct {
	Report
	Name, Role string
	Here       bool     // it is the node that was asked
	Lag        uint64   // blocks that another node has applied, and this one has not
	Differs    []string // the settings in which this node differs from the node that was asked
}

// Report is what a node says about itself. It travels as JSON, so the names of its fields must stay.
type Report struct {
	replicated.Status
	State, Problem         string
	Version, PublicAddress string
	Monitor                string  // see standby.Group.Role
	History                History `json:",omitzero"`
	Clients                int64
	Settings               map[string]string
	Certificate            Certificate `json:",omitzero"`
}

// Certificate describes the certificate of a node. It is zero unless the certificate comes from a file.
type Certificate struct {
	End   time.Time
	Fault bool // the files have an error, so the node uses their previous content
}

// certificateFrom returns get(), or the zero Certificate if get is nil.
func certificateFrom(get func() Certificate) Certificate {
	if get == nil {
		return Certificate{}
	}
	return get()
}

func (n *Node) serveReport([]byte) ([]byte, error) {
	r := Report{
		Status: n.engine.Status(), State: Ready, Version: n.o.Version, PublicAddress: n.o.PublicAddress,
		Clients: n.Broker.Stats().Connected, Settings: n.o.Settings(), Monitor: n.Monitor.Role(),
		Certificate: certificateFrom(n.o.Certificate),
	}
	err := n.Ready()
	soon := n.aboutToDrain.Load()
	draining := n.draining.Load()
	switch {
	case soon || (draining && r.Clients > 0):
		r.State = Draining
	case draining:
		r.State = Drained
	case err != nil:
		r.State = NotReady
		r.Problem = err.Error()
	case !n.net.Current():
		r.State = NotReady
		r.Problem = "its copy of the log is catching up, or the log has no leader"
	}
	r.History = n.describeHistory(true)
	r.Problem = r.allProblems()
	return json.Marshal(r)
}

// allProblems returns r.Problem, followed by the problems that a ready node can have too.
func (r *Report) allProblems() string {
	var all []string
	for _, problem := range []string{r.Problem, r.Shortage, describeDisk(r.SlowSync), describeClock(r.ClockOffset), r.History.Lacks} {
		if problem != "" && !slices.Contains(all, problem) {
			all = append(all, problem)
		}
	}
	return strings.Join(all, "; ")
}

// describeDisk puts Status.SlowSync into words, or returns "".
func describeDisk(slowSync time.Duration) string {
	if slowSync == 0 {
		return ""
	}
	return fmt.Sprintf("its disk is slow: a sync takes %v", slowSync)
}

// clockTolerance is the offset from which a node's clock counts as wrong.
const clockTolerance = 5 * time.Second

// describeClock says what is wrong with a clock that has the given offset, or returns "".
func describeClock(offset time.Duration) string {
	if offset.Abs() < clockTolerance {
		return ""
	}
	direction := "ahead of"
	if offset < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("its clock is %v %s the other nodes", offset.Abs().Round(time.Second), direction)
}

func (n *Node) report(ctx context.Context, name string) Report {
	if name != n.net.Name() && !slices.Contains(n.net.Peers(), name) {
		return Report{State: Unreachable}
	}
	return askReport(ctx, n.net, name)
}

func askReport(ctx context.Context, net Network, name string) (r Report) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	answer, err := net.Request(ctx, name, "report", nil)
	if err != nil {
		answer, err = net.Request(ctx, name, "waiting", nil)
	}
	if err != nil || json.Unmarshal(answer, &r) != nil {
		return Report{State: NotReady, Problem: "the node is connected but not responding; it may be catching up"}
	}
	return r
}

// Members asks all nodes for their status, and returns them sorted by name.
func (n *Node) Members(ctx context.Context) []Member {
	roles := n.net.Roles()
	members := make([]Member, len(roles))
	var asking sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(roles)) {
		asking.Go(func() {
			members[i] = Member{Report: n.report(ctx, name), Name: name, Role: roles[name], Here: name == n.net.Name()}
		})
	}
	asking.Wait()
	newest := uint64(0)
	own := n.o.Settings()
	for _, m := range members {
		newest = max(newest, m.Position)
	}
	for i := range members {
		m := &members[i]
		if m.Answered() {
			m.Lag = newest - m.Position
		}
		for _, key := range slices.Sorted(maps.Keys(own)) {
			if other, known := m.Settings[key]; known && other != own[key] {
				m.Differs = append(m.Differs, key)
			}
		}
	}
	return members
}

// Others lists the names of all members except this node, sorted.
func (n *Node) Others() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n.net.Roles())), func(name string) bool { return name == n.Name() })
}

// Reachable returns the names of the other nodes that can be reached now.
func (n *Node) Reachable() []string { return n.net.Peers() }

// Answered reports whether r holds actual figures from the node.
func (r *Report) Answered() bool { return r.Position > 0 }
