package mesh

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	beatSubject = "beat"
	metaGroup   = "_meta_"

	watchInterval    = 50 * time.Millisecond
	beatInterval     = 100 * time.Millisecond
	suspectAfter     = 500 * time.Millisecond // without a heartbeat, a leader is replaced
	unreachableAfter = 5 * time.Second        // without a heartbeat, a connected node counts as down
	resendPeriod     = 150 * time.Millisecond // a new leader may begin to receive this long after its election
)

// beat is a heartbeat, in which a node broadcasts its state.
type beat struct {
	node
	ID       string          `json:"id"`
	Nodes    map[string]node `json:"nodes"` // tells a new node the names of members that are down
	KnowsLog bool            `json:"knows_log,omitempty"`
	Leads    bool            `json:"leads,omitempty"`
	Term     uint64          `json:"term,omitempty"`
	Replicas []string        `json:"replicas,omitempty"` // only from the leader
	Meta     *candidacy      `json:"meta,omitempty"`
	Log      *candidacy      `json:"log,omitempty"`

	// Older nodes do not send these.
	LogID   string            `json:"log_id,omitempty"`
	Removed map[string]string `json:"removed,omitempty"` // names by ID
	Index   uint64            `json:"index,omitempty"`   // of the last Raft entry
	Pause   time.Duration     `json:"pace,omitempty"`    // see throttle
	Empty   bool              `json:"empty,omitempty"`   // JetStream does not run yet, see vote.go

	// Older nodes do not send these either.
	Stored    *stored           `json:"stored,omitempty"`
	LastTerm  uint64            `json:"last_term,omitempty"` // of the last Raft entry
	Committed uint64            `json:"committed,omitempty"` // see progress
	Seen      map[string]uint64 `json:"seen,omitempty"`      // the last Committed of each other node, by ID
	Joining   []node            `json:"joining,omitempty"`   // the peers that are not in Nodes, see knownNodes

	received time.Time
}

// view is what a node knows about the cluster at one time. It is immutable, and refers to nodes by their Raft IDs.
type view struct {
	own        beat
	peers      map[string]beat // the other nodes that can be reached
	connecting bool            // a node has some routes, but cannot be reached
	members    []Member
	admitted   bool // this node is a member

	groups map[string]progress // by the name of each Raft group that runs here

	logExists bool
	logGroup  string            // "" if this node has no copy of the log
	raft      server.RaftzGroup // this node's state in that group
	pause     time.Duration     // the pause after each block
	leader    string
	term      uint64
	replicas  []string
	current   bool // see Mesh.Current
	isolated  bool // Raft takes this node for the leader, but it does not hear a majority

	seesStrangers bool  // the node has refused nodes of another cluster lately
	otherCluster  error // the node finds another cluster, and no leader of its own
}

// sendBeats sends heartbeats until the node stops. It has its own goroutine, because watch can block on Raft's locks
// and thus on the disk.
func (m *Mesh) sendBeats() {
	for clock.Sleep(m.ctx, beatInterval) == nil {
		m.sendBeat()
	}
}

func (m *Mesh) sendBeat() {
	if data, err := json.Marshal(m.view.Load().own); err == nil {
		_ = m.beatConn.Publish(beatSubject, data) // the next one follows soon
	}
}

func (m *Mesh) receiveBeat(msg *nats.Msg) {
	b := beat{received: time.Now()}
	if json.Unmarshal(msg.Data, &b) != nil || b.ID == "" || b.Name == m.Name() || m.roster.get().Removed[b.ID] != "" {
		return
	}
	if m.checkLog(b.Name, b.LogID) != nil {
		// Only nodes without TLS get here. This one stops before NATS can replace its log.
		if err := m.view.Load().otherCluster; err != nil && b.Leads && !m.empty.Load() {
			m.fail(err)
		}
		return
	}
	m.learnRemovals(b)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.beats[b.ID] = b
}

// watch keeps the view current, replaces lost leaders and signals Resend.
func (m *Mesh) watch() {
	var metaDetector, logDetector detector
	var throttle throttle
	var elected time.Time
	var term uint64 // of the last leader
	for interval := time.Duration(0); clock.Sleep(m.ctx, interval) == nil; {
		m.restarting.Lock()
		if !m.empty.Load() && !m.server.JetStreamEnabled() {
			m.fail(errors.New("the replicated log has shut down on this node"))
		}
		old := m.view.Load()
		v := m.observe(old)
		now := time.Now()
		v.own.Pause = throttle.update(now, v.own.Index, v.peers[v.leader].Index, 1+len(v.peers))
		v.current = v.current && throttle.backlog() < maxBacklog
		v.pause = min(v.slowest().Pause, maxThrottle)
		m.view.Store(v)
		background.Wake(m.observed)
		m.reportThrottle(old, v)
		m.reportLeader(v, term)
		term = max(term, v.term)
		m.heartbeatIfStalled(old, v)
		if err := v.stranded(); err != nil && old.stranded() == nil && *m.obstacle.Load() == "" { // until then Join logs it
			m.logger.Warn("waiting for the cluster", "reason", err.Error())
		}
		if v.leader != old.leader || v.term != old.term {
			elected = now
		}
		if (v.own.Log != nil && old.own.Log == nil) || v.own.Leads != old.own.Leads {
			m.sendBeat()
		}
		if metaDetector.due(now, v.own.Meta, v.rivals(func(b beat) *candidacy { return b.Meta })) {
			m.campaign(metaGroup)
		}
		if logDetector.due(now, v.own.Log, v.rivals(func(b beat) *candidacy { return b.Log })) {
			m.campaign(v.logGroup)
		}
		// A node that was cut off may find the same leader again, so the loss of a leader counts as a change too.
		if v.leader != "" {
			refused := m.refused.Swap(false)
			if refused || now.Sub(elected) < resendPeriod {
				background.Wake(m.resend)
			}
		}
		m.restarting.Unlock()
		interval = watchInterval
		if v.leader == "" && now.Sub(elected) < time.Second {
			interval /= 5
		}
	}
}

// reportLeader logs and counts a leader that was elected after the given term. 0 stands for the start of this node.
func (m *Mesh) reportLeader(v *view, term uint64) {
	name := cmp.Or(v.peers[v.leader].Name, m.Name())
	switch {
	case v.term <= term:
	case term == 0:
		m.logger.Info("the cluster has a leader", "leader", name, "term", v.term)
	default:
		m.elections.Add(1)
		m.logger.Info("the cluster has elected a leader", "leader", name, "term", v.term)
	}
}

// LeaderChanges counts the elections that this node has seen since it first knew a leader.
func (m *Mesh) LeaderChanges() uint64 { return m.elections.Load() }

func (m *Mesh) observe(old *view) *view {
	v := &view{replicas: old.replicas, groups: map[string]progress{}}
	v.own = beat{ID: m.server.Node(), node: node{m.Name(), cmp.Or(m.options.Advertise, m.options.Listen)}}
	v.own.LogID = m.LogID()
	v.own.Removed = m.roster.get().Removed
	v.own.Empty = m.empty.Load()
	v.own.Stored = m.stored.Load()
	v.peers, v.connecting = m.reachable()
	if name, group := m.raftGroup(systemAccount); name != "" {
		v.own.Meta = v.candidacy(group)
		v.groups[name] = progressOf(group)
	}
	m.observeLog(v)
	v.seesStrangers = len(m.strangers()) > 0
	if v.leader == "" {
		v.otherCluster = m.otherClusterError()
	}
	m.observeMembers(v)
	v.observeSeen(old.own.Seen)
	return v
}

// reachable returns the nodes that are fully connected and send heartbeats. connecting reports whether some other node
// has a route but is not reachable yet.
func (m *Mesh) reachable() (peers map[string]beat, connecting bool) {
	routes := map[string]int{}
	hosts := map[string]string{}
	if status, err := m.server.Routez(nil); err == nil {
		for _, r := range status.Routes {
			name := nodeName(r.RemoteName)
			routes[name]++
			hosts[name] = max(hosts[name], r.IP) // the same choice each time
		}
	}
	strangers := m.strangers()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.beats, func(_ string, b beat) bool { return routes[b.Name] == 0 || time.Since(b.received) > unreachableAfter })
	peers = map[string]beat{}
	for id, b := range m.beats {
		if routes[b.Name] >= routesPerNode {
			b.Address = withHost(b.Address, hosts[b.Name])
			peers[id] = b
			delete(routes, b.Name)
		}
	}
	for _, name := range strangers {
		delete(routes, name)
	}
	return peers, len(routes) > 0
}

// raftGroup returns the only Raft group of an account. The name is "" if this node is not in it.
func (m *Mesh) raftGroup(account string) (string, server.RaftzGroup) {
	for name, group := range raftGroups(m.server, account) {
		return name, group
	}
	return "", server.RaftzGroup{}
}

// raftGroups returns the running Raft groups of an account, by name.
func raftGroups(s *server.Server, account string) map[string]server.RaftzGroup {
	return (*s.Raftz(&server.RaftzOptions{AccountFilter: account}))[account]
}

func (m *Mesh) observeLog(v *view) {
	var group server.RaftzGroup
	v.logGroup, group = m.raftGroup(logAccount)
	v.own.KnowsLog = v.logGroup != "" || m.LogID() != ""
	v.raft = group
	v.own.Term = group.Term
	v.own.Index = group.PIndex
	if v.logGroup != "" {
		p := progressOf(group)
		v.groups[v.logGroup] = p
		v.own.LastTerm = p.End.Term
		v.own.Committed = p.Committed
	}
	if group.PIndex > 0 { // JetStream chooses the first leader
		v.own.Log = v.candidacy(group)
	}
	if n := lookupRaftNode(m.server, v.logGroup); n != nil && n.Leader() {
		// Raft lets a leader without a majority continue for many seconds.
		replicas := n.PeerNames()
		present := slices.DeleteFunc(slices.Clone(replicas), func(id string) bool { return !v.reaches(id) || v.peers[id].Empty })
		if len(present) >= group.QuorumNeeded {
			v.own.Leads = true
			v.own.Replicas = replicas
		}
		silent := func(id string) bool { return id != v.own.ID && time.Since(v.peers[id].received) > suspectAfter }
		v.isolated = len(slices.DeleteFunc(present, silent)) < group.QuorumNeeded
	}
	for _, b := range append(slices.Collect(maps.Values(v.peers)), v.own) {
		v.logExists = v.logExists || b.KnowsLog
		if b.Leads && b.Term > v.term {
			v.leader = b.ID
			v.term = b.Term
			v.replicas = b.Replicas
		}
	}
	active := !group.CatchingUp && !group.Paused && !group.Observer
	follows := active && group.Leader == v.leader && group.PTerm == v.term
	v.current = v.leader != "" && (follows || !slices.Contains(v.replicas, v.own.ID))
}

func (m *Mesh) observeMembers(v *view) {
	known := m.roster.get().Nodes
	ids := slices.Collect(maps.Keys(known))
	if n := lookupRaftNode(m.server, metaGroup); n != nil && n.Healthy() {
		ids = n.VotingPeerNames()
	}
	v.own.Nodes = map[string]node{}
	for _, id := range ids {
		n := cmp.Or(v.peers[id].node, known[id])
		if id == v.own.ID {
			n = node{Name: m.Name()}
			v.admitted = true
		}
		for _, b := range v.peers {
			n = cmp.Or(n, b.Nodes[id])
		}
		v.own.Nodes[id] = n
		v.members = append(v.members, Member{Name: cmp.Or(n.Name, id), Role: v.role(id), Reachable: v.reaches(id)})
	}
	for id, b := range v.peers {
		if !slices.Contains(ids, id) {
			v.own.Joining = append(v.own.Joining, b.node)
		}
	}
	slices.SortFunc(v.members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	m.roster.setNodes(v.own.Nodes)
	// A node that was removed while it was down still lists itself.
	if leader, ok := v.peers[v.leader]; ok && v.admitted {
		_, v.admitted = leader.Nodes[v.own.ID]
	}
}

func (v *view) reaches(id string) bool {
	_, ok := v.peers[id]
	return ok || id == v.own.ID
}

func (v *view) role(id string) string {
	switch {
	case id == v.leader:
		return "leader"
	case slices.Contains(v.replicas, id):
		return "follower"
	}
	return "reader"
}
