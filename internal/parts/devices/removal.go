package devices

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// A removal has several steps. Each can be repeated, and the first records the plan, so after a failure the same
// request finishes the job.

const (
	// removalTime limits a removal, which goes on if its caller hangs up.
	removalTime = time.Minute
	// parallelEnds is the number of sessions that end at once. In a cluster, each waits for the log.
	parallelEnds = 64
)

type removalIn struct {
	deviceIn
	DryRun bool   `query:"dry_run" doc:"Only list what would be deleted and kept."`
	Expect string `query:"expect" doc:"The digest from a dry run. The request fails with 409 if the list has changed since, apart from sessions and values."`
}

func (a *API) removeDevice(ctx context.Context, s *api.Server, in *removalIn) (DeviceRemoval, error) {
	r, err := a.roster(ctx, s, -1)
	if err != nil {
		return DeviceRemoval{}, err
	}
	e, id, err := r.findExactly(in.Device, &a.removed)
	if err != nil {
		return DeviceRemoval{}, err
	}
	by := users.ActorOf(api.SenderOf(ctx))
	b := s.Broker()
	if e.source == fromUser {
		if err := a.users.Accounts.CheckRemoval(by, e.name); err != nil {
			return DeviceRemoval{}, users.ProblemOf(err)
		}
	}
	p := a.planRemoval(b, r, e)
	p.id = id
	if p.isAt(b) {
		if err := privileged.Of(b).DeleteRetained(ctx, nil); err != nil {
			return DeviceRemoval{}, api.Problem{Status: http.StatusServiceUnavailable, Detail: "cannot remove a device: " + err.Error()}
		}
		a.addMessages(ctx, b, p)
	}
	x := a.describeRemoval(b, p)
	x.DryRun = in.DryRun
	if in.Expect != "" && in.Expect != x.Digest {
		const detail = "the device has changed, so nothing was removed"
		return x, api.Problem{Status: http.StatusConflict, Detail: detail, Hint: "review the list again"}
	}
	if in.DryRun {
		return x, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTime)
	defer cancel()
	defer a.joined.forget()
	if err := a.remove(ctx, b, by, p, &x); err != nil {
		problem := api.ProblemOf(users.ProblemOf(err))
		problem.Detail = "the removal is incomplete: " + problem.Detail
		problem.Hint = "remove the device again"
		return x, problem
	}
	return x, nil
}

// findExactly looks up a device by its id, or by a name that no other device has. A device that only an unfinished
// removal still knows has the source dropped, so the id is returned too.
func (r *roster) findExactly(text string, removals *removed.List) (_ *entry, id string, _ error) {
	var named []*entry
	for i := range r.all {
		switch e := &r.all[i]; {
		case e.source == dropped:
		case e.id() == text:
			return e, text, nil
		case e.name == text || e.fullName() == text:
			named = append(named, e)
		}
	}
	switch x := removals.Unfinished(text); {
	case len(named) == 1:
		return named[0], named[0].id(), nil
	case len(named) == 0 && x != nil:
		return &entry{name: text, source: dropped}, x.Device, nil
	case len(named) == 0:
		return nil, "", errNoDevice(text)
	}
	hint := "use an id, such as " + fault.Quote(named[0].id()) + " or " + fault.Quote(named[1].id())
	return nil, "", api.Problem{Status: http.StatusConflict, Detail: "several devices have the name " + fault.Quote(text), Hint: hint}
}

// remove carries out a plan. b is nil in a monitor without a broker.
func (a *API) remove(ctx context.Context, b *broker.Broker, by accounts.Actor, p *removalPlan, x *DeviceRemoval) error {
	audit, err := accounts.AuditEntry(by, accounts.Change{Of: "device", Name: x.Device, Before: x.summary()})
	if err != nil {
		return err
	}
	first := removed.Record{Leaving: sorted(p.clients)}
	if p.isAt(b) {
		first.Plan = &removed.Plan{
			Device: p.id, Names: []string{p.device.name, p.device.fullName()}, Lasting: p.lasting,
			Topics: sorted(p.Topics), Discovery: sorted(p.discovery), OwnDiscovery: sorted(p.ownDiscovery),
		}
	}
	begun, err := a.removed.Add(ctx, removed.Change{Record: first, Audit: audit, Replaces: p.replaces})
	if err != nil {
		return err
	}
	if err := a.removeProbes(ctx, by, p); err != nil { // they would report the other steps
		return err
	}
	if !p.isAt(b) {
		a.runningMonitor().RemoveDevice(p.Removal, func(name string) bool { return name == p.device.probe.Probe })
		return nil
	}
	if x.User != "" { // so that it cannot come back and send new values
		if err := a.users.Accounts.Disable(ctx, by, x.User); err != nil {
			return err
		}
	}
	if err := endSessions(ctx, b, sorted(p.clients)); err != nil {
		return err
	}
	a.removeFromProbes(p.Removal)
	if err := b.ClearRetained(ctx, x.Discovery); err != nil {
		return err
	}
	if err := privileged.Of(b).DeleteRetained(ctx, p.retainedTopics(b)); err != nil {
		return err
	}
	if err := a.recordRemoval(ctx, p.record(), begun); err != nil || x.User == "" {
		return err
	}
	return a.users.Accounts.RemoveUser(ctx, by, x.User)
}

// removeUser implements users.API.Remove. It leaves retained messages alone. The devices behind a gateway stay as they
// are, because the gateway may only be getting another user. The user may also be added again, so only those probes go
// that would report its absence.
func (s *service) removeUser(ctx context.Context, server *api.Server, by accounts.Actor, name string) (probes []string, _ error) {
	b := server.Broker()
	var p *removalPlan
	if r, e, err := s.find(ctx, server, "user:"+name); err == nil && e.source == fromUser {
		p = s.planRemoval(b, r, &r.all[r.users[name]])
		p.addClients(b, e) // the roster may be some seconds old
	}
	if err := s.users.Accounts.RemoveUser(ctx, by, name); err != nil || p == nil || p.hasGateway() {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTime)
	defer cancel()
	s.keepOthersMessages(ctx, b, p)
	for _, rule := range s.storedRules() {
		if rule.Silent == 0 {
			delete(p.probes, rule.Name)
		}
	}
	err := s.removeProbes(ctx, by, p)
	if err == nil {
		probes = sorted(p.probes)
	}
	// An old cluster cannot store the record, and a user that has never connected needs none.
	if err == nil && len(p.clients)+len(p.Topics) > 0 && privileged.Of(b).DeleteRetained(ctx, nil) == nil {
		awaitSessionsEnded(ctx, b, name, p.clients)
		err = s.recordRemoval(ctx, p.record(), "")
	}
	if err != nil { // the request has succeeded, and cannot be repeated
		s.Log.Warn("a user was removed, but its watch, rules or values may remain", "user", name, "err", err)
	}
	return probes, nil
}

// awaitSessionsEnded waits a moment for the broker to end the sessions of a removed user, so that nothing which they
// send is newer than the record of the removal.
func awaitSessionsEnded(ctx context.Context, b *broker.Broker, user string, clients set) {
	const patience, pause = 5 * time.Second, 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for id := range clients {
		for {
			s, exists := b.Session(id)
			if !exists || s.Username != user {
				break
			}
			if clock.Sleep(ctx, pause) != nil {
				return
			}
		}
	}
}

func (p *removalPlan) hasGateway() bool {
	for e := range p.rows {
		if e.isBehindGateway() || e.asGateway() != nil {
			return true
		}
	}
	return false
}

func (a *API) removeProbes(ctx context.Context, by accounts.Actor, p *removalPlan) error {
	if len(p.probes) == 0 {
		return nil
	}
	err := a.monitor.Watchlist.Probes.RemoveAll(ctx, by, sorted(p.probes))
	if a.runningMonitor() != nil {
		a.monitor.Running().Service.Refresh()
	}
	return err
}

// endSessions disconnects clients and ends their sessions.
func endSessions(ctx context.Context, b *broker.Broker, clients []string) error {
	for some := range slices.Chunk(clients, parallelEnds) {
		failures := make([]error, len(some))
		var all sync.WaitGroup
		for i, id := range some {
			all.Go(func() { failures[i] = api.EndSession(ctx, b, id) })
		}
		all.Wait()
		if err := cmp.Or(failures...); err != nil {
			return err
		}
	}
	return nil
}

// recordRemoval stores a record in place of the one with the key begun, and applies it on this node.
func (a *API) recordRemoval(ctx context.Context, r removed.Record, begun string) error {
	obsolete := time.Now().Add(-store.KeepOffline - day)
	if h := a.recorded(); h != nil {
		obsolete = clock.Earlier(obsolete, h.Begin())
	}
	_, err := a.removed.Add(ctx, removed.Change{Record: r, Replaces: begun, Obsolete: obsolete})
	a.applyRemovals()
	return err
}

// applyRemovals drops what this node still holds of the devices that any node has just removed.
func (a *API) applyRemovals() {
	a.applying.Lock()
	defer a.applying.Unlock()
	news := a.removed.News()
	if news == nil {
		return
	}
	x := track.Removal{Names: set{}, Topics: set{}}
	for _, r := range news {
		for _, name := range slices.Concat(r.Users, r.Clients) {
			x.Names[name] = true
		}
		for _, name := range r.Topics {
			x.Topics[name] = true
		}
	}
	a.removeFromProbes(x)
	a.values.DropRemoved()
	a.visits.DropRemoved()
	a.records.Journal.Prune()
}

// removeFromProbes makes the probes on this broker forget a device.
func (a *API) removeFromProbes(x track.Removal) {
	m := a.runningMonitor()
	if m == nil {
		return
	}
	isLocal := monitorpart.PointsTo(a.values.Broker(), a.reach)
	local := set{}
	for _, state := range m.States() {
		local[state.Probe] = isLocal(state.Target)
	}
	m.RemoveDevice(x, func(name string) bool { return local[name] })
}

// removedAt returns the time up to which the history under the device's names belongs to a removed device, in Unix
// milliseconds, or 0.
func (r *roster) removedAt(e *entry) (at int64) {
	switch e.source {
	case fromUser:
		return r.removed.Last(e.name, e.ID, "")
	case fromClient:
		return r.removed.Last(e.User, e.ID, "")
	case fromDeclaration:
		for _, name := range e.declared().topics {
			at = max(at, r.removed.Last("", "", name))
		}
		for _, d := range r.declarations.DeviceOf(e.declared().entities[0].Field).Declarations() {
			at = max(at, r.removed.Last("", "", d.Topic))
		}
		return at
	}
	if e.details == nil {
		return 0
	}
	return r.removed.Last("", "", e.details.topic)
}

// from returns the start of a period in the history, without the time of a removed device of the same name.
func (x *subject) from(start time.Time) time.Time {
	at := max(x.removedAt, x.removed.Last("", "", x.topic))
	if at == 0 {
		return start
	}
	return clock.Later(start, time.UnixMilli(at+1))
}

// isRemovedConnection reports whether a presence message is about a connection of a removed device.
func (x *subject) isRemovedConnection(p *store.Presence) bool {
	began := cmp.Or(p.OnlineSince, p.Time)
	return x.removed.Covers(p.User, p.Client, "", began.UnixMilli())
}
