package devices

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// source says how a device is known: as a stored user, as a client, through zigbee2mqtt or through a probe.
type source uint8

const (
	fromUser source = iota
	fromClient
	fromZigbee
	fromProbe
	dropped // an earlier client identifier of a user
)

var sourceNames = [...]string{"user", "client", "zigbee", "heard", ""}

// entry is a device, or a group of clients. There may be a million entries, so the fields that few devices need are
// kept in a separate struct, rare.
type entry struct {
	snapshot.Client // its session or its last connection; Since is when its state began

	name      string
	cause     string         // why it went offline
	user      *identity.User // nil unless it is stored
	probe     *watcher       // nil: none watches it
	rare      *rare          // see more
	lastSeen  int64          // in Unix seconds
	toldSince int64
	began     int64 // when the current connection began, or 0
	text      textSpan
	parent    int32 // the parent's index in roster.all plus 1, or 0

	source    source
	told      judge.State // see judge.Facts
	state     judge.State // applyVerdict sets this and attention
	attention judge.Attention
	group     bool
	session   bool
	sleeps    bool // a guess, see judge.Stay
}

type rare struct {
	problem  *DeviceProblem
	topic    string
	children []int32
	gateway  string // the base topic, if this device is a zigbee2mqtt gateway
	cutOff   bool   // its gateway is offline

	kind       cause.Kind // of the problem
	definition *zigbeeDefinition
	matches    []DeviceMatch

	ieeeAddress     string // of a Zigbee device
	hasAvailability bool   // its gateway says whether it is online

	// See judge.Facts.
	end             *cause.Cause // nil if the broker has forgotten it
	findings        []judge.Finding
	atItsHost       *judge.Finding
	overdue, missed bool
	missedFrom      int64
}

// more returns e.rare, and allocates it if necessary.
func (e *entry) more() *rare {
	if e.rare == nil {
		e.rare = new(rare)
	}
	return e.rare
}

func (e *entry) children() []int32 {
	if e.rare == nil {
		return nil
	}
	return e.rare.children
}

func (e *entry) id() string { return sourceNames[e.source] + ":" + e.name }

func (e *entry) isOnline() bool { return e.state == judge.Online || e.state == judge.Heard }

// visibleTo reports whether a caller may know of the device. Only administrators can list the stored users.
func (e *entry) visibleTo(admin bool) bool {
	onlyStored := e.source == fromUser && !e.group && e.ID == "" && e.probe == nil
	return e.source != dropped && (admin || !onlyStored)
}

// roster is a snapshot of all devices. Its entries do not change once API.join has built it, so requests can share it
// without a lock. Devices refer to each other by their index in all.
type roster struct {
	at         time.Time
	all        []entry
	texts      []byte              // see addText
	users      map[string]int32    // indices, by name
	others     map[string]int32    // indices of Zigbee devices and of devices that only probes know, by id
	renamed    map[string]int32    // see followRenames
	sentBy     map[heardName]int32 // see joinSenders
	clients    map[string]int32    // by client identifier; nil until client needs it
	gateways   []int32             // of zigbee2mqtt
	incomplete string              // why it may lack something
	strangers  []judge.Finding     // refusals of clients that are no devices, the latest first

	summaries [2]func() summary // for ordinary callers, and for administrators
	pages     pages
	recent    func() lastMessages // nil without a broker
}

func (r *roster) add(e entry) int32 {
	e.text = r.addText(&e)
	r.all = append(r.all, e)
	return int32(len(r.all) - 1)
}

func (r *roster) adopt(parent, child int32) {
	x := r.all[parent].more()
	x.children = append(x.children, child)
	r.all[child].parent = parent + 1
}

// client returns the index of the device that has a client identifier, or -1. Only join may call it.
func (r *roster) client(id string) int32 {
	if r.clients == nil {
		r.clients = make(map[string]int32, len(r.all))
		for i := range r.all {
			if e := &r.all[i]; e.ID != "" && e.source != dropped {
				r.clients[e.ID] = int32(i)
			}
		}
	}
	if i, ok := r.clients[id]; ok {
		return i
	}
	return -1
}

// find looks up a device by its id or name, and returns nil if there is none. If text is the client identifier of a
// stored user, find returns that user's device. If text names a user that is not stored, find returns one of that
// user's clients. A device that is listed under text comes before these two.
func (r *roster) find(text string, admin bool) (found *entry) {
	kind, name, _ := strings.Cut(text, ":")
	for _, x := range [][2]string{{kind, name}, {"user", text}, {"client", text}, {"zigbee", text}, {"heard", text}} {
		if i := r.lookUp(x[0], x[1]); i >= 0 && r.all[i].visibleTo(admin) {
			if x[1] != text || r.all[i].name == text {
				return &r.all[i]
			}
			if found == nil {
				found = &r.all[i]
			}
		}
	}
	return found
}

func (r *roster) lookUp(kind, name string) int32 {
	if i, ok := r.others[kind+":"+name]; ok {
		return i
	}
	if i, ok := r.users[name]; ok && kind == "user" {
		return i
	}
	for i := 0; i < len(r.all) && name != "" && (kind == "client" || kind == "user"); i++ {
		switch e := &r.all[i]; {
		case kind == "client" && e.ID == name && e.source == dropped:
			return r.users[e.User]
		case kind == "client" && e.ID == name, kind == "user" && e.User == name:
			return int32(i)
		}
	}
	return -1
}

// joined caches a roster, so that requests can share it. The zero value is ready to use.
type joined struct {
	mu     sync.Mutex // held while a roster is made; guards the fields below
	roster *roster
	until  time.Time
	timer  *time.Timer             // frees the memory
	zigbee map[string]*zigbeeCache // by base topic
	nodes  map[string]*otherNode

	senders      senderCache
	matchSenders senderCache // of the topics that match rules
}

// These constants control how long a large roster, one with at least smallRoster devices, is cached. The cache time is
// the roster's build time multiplied by rosterReuseFactor, and at most lifeOfRoster. That limits the broker's load,
// however many web pages are open.
const (
	smallRoster       = 2000
	rosterReuseFactor = 50
	lifeOfRoster      = 30 * time.Second
)

func (j *joined) forget() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.roster = nil
	if j.timer != nil {
		j.timer.Stop()
	}
}

// roster returns a snapshot of all devices. A small roster is rebuilt once it reaches the given age. A large roster is
// cached for longer, up to lifeOfRoster. A negative age always forces a rebuild.
func (a *API) roster(ctx context.Context, s *api.Server, age time.Duration) (*roster, error) {
	if a.visits != nil {
		select {
		case <-a.visits.loaded:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	j := &a.joined
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.timer == nil {
		j.timer = time.AfterFunc(lifeOfRoster, j.forget)
	}
	defer j.timer.Reset(lifeOfRoster)
	if j.isOutdated(age) {
		ctx := context.WithoutCancel(ctx) // other requests wait for this roster too
		reports, incomplete := a.reports(ctx, s)
		begun := time.Now()
		j.roster = nil // its memory can be used again
		j.roster = a.join(ctx, s, reports)
		j.roster.incomplete = incomplete
		j.until = time.Now().Add(min(rosterReuseFactor*time.Since(begun), lifeOfRoster))
	}
	return j.roster, nil
}

// isOutdated reports whether API.roster has to make a new roster. The caller holds mu.
func (j *joined) isOutdated(age time.Duration) bool {
	switch {
	case j.roster == nil || age < 0:
		return true
	case len(j.roster.all) < smallRoster:
		return time.Since(j.roster.at) >= age
	}
	return time.Now().After(j.until)
}

// join builds a roster from all sources. The order of the steps matters, because each builds on the earlier steps.
func (a *API) join(ctx context.Context, s *api.Server, reports []nodeReport) *roster {
	r := &roster{at: time.Now(), others: map[string]int32{}}
	if s.Broker() != nil {
		r.recent = sync.OnceValue(func() lastMessages { return lastMessagesOf(s.Broker()) })
		gateways := a.addClients(r, s)
		addReports(r, s.Broker(), reports)
		a.addZigbee(ctx, r, s.Broker(), gateways)
	}
	a.addProbes(ctx, r, s.Broker())
	a.addMatches(ctx, r, s.Broker())
	r.addRefusalsAtHosts()
	for i := range r.all {
		r.all[i].applyVerdict(r.at)
	}
	r.clients = nil
	for i := range r.summaries {
		r.summaries[i] = sync.OnceValue(func() summary { return r.summarize(i == 1) })
	}
	return r
}

// addClients adds to r the broker's sessions, the clients that have left, and the stored users. It returns the last
// connection of each zigbee2mqtt gateway, keyed by the gateway's base topic.
func (a *API) addClients(r *roster, s *api.Server) (gateways map[string]*visit) {
	var left map[string]*visit
	if a.visits != nil {
		left = a.visits.copy()
	}
	gateways = map[string]*visit{}
	size := hidden.Get(s.Broker()).CountSessions()
	for _, v := range left {
		if v.Gateway != "" && v.follows(gateways[v.Gateway]) {
			gateways[v.Gateway] = v
		}
		if v.Ended != 0 {
			size++
		}
	}
	users := 0
	if a.table != nil {
		users = a.table.CountUsers()
	}
	r.all = make([]entry, 0, max(size, users)+size/64+64)
	r.users = make(map[string]int32, users)
	r.texts = make([]byte, 0, cap(r.all)*usualText)
	j := clientJoin{roster: r, table: a.table, several: map[string][]int32{}, visits: map[int32]*visit{}}
	isOwn := hidden.Get(s.Broker()).IsOwnClient
	hidden.Get(s.Broker()).EachClient(func(c *snapshot.Client) {
		if !isOwn(c.ID) {
			j.addSession(c, left[c.ID])
		}
		delete(left, c.ID)
	})
	for _, v := range left {
		if !isOwn(v.Client) {
			j.addVisit(v)
		}
	}
	for _, i := range j.unvisited {
		if e := &r.all[i]; hidden.Get(s.Broker()).NeverConnected(e.ID) {
			e.told = judge.Never
			e.Since = 0
			e.lastSeen = 0
		}
	}
	for name, some := range j.several {
		j.settle(name, some)
	}
	if len(r.users) < users {
		for u := range a.table.Users {
			if _, has := r.users[u.Name]; !has {
				r.users[u.Name] = r.add(entry{name: u.Name, user: u, told: judge.Never})
			}
		}
	}
	return gateways
}

// clientJoin holds the temporary state for assigning clients to their users while a roster is built.
type clientJoin struct {
	*roster
	table   *identity.Table
	several map[string][]int32 // the clients of the users that have more than one
	visits  map[int32]*visit   // of the entries that have no session

	unvisited []int32 // some absent sessions of stored users of which no connection is known
}

// maxUnvisited limits the length of clientJoin.unvisited, because each of these sessions is looked up on the disk.
const maxUnvisited = 500

// addSession adds the client of a session to the roster. last is its last known connection, or nil.
func (j *clientJoin) addSession(c *snapshot.Client, last *visit) {
	e := entry{Client: *c, session: true}
	switch {
	case c.Connected:
		e.told = judge.Online
		e.began = c.Since
	case last != nil && last.Ended != 0:
		e.User = cmp.Or(c.User, last.User)
		e.Address = last.Address
		e.Since = last.Ended / 1000
		e.cause = last.Cause
		e.sleeps = last.isWakeUp()
	}
	if !c.Connected {
		e.lastSeen = e.Since
	}
	i := j.addClient(e, storedUser(j.table, e.User))
	if !c.Connected && last == nil && j.all[i].user != nil && len(j.unvisited) < maxUnvisited {
		j.unvisited = append(j.unvisited, i)
	}
}

// addVisit adds a client that has no session.
func (j *clientJoin) addVisit(v *visit) {
	u := storedUser(j.table, v.User)
	switch {
	case v.Ended == 0, v.UserID != 0 && (u == nil || u.ID != v.UserID):
		return
	case u == nil && v.Gateway == "" && !j.staysListed(v):
		return
	}
	c := snapshot.Client{ID: v.Client, User: v.User, Address: v.Address, Since: v.Ended / 1000}
	j.visits[j.addClient(entry{Client: c, cause: v.Cause, lastSeen: c.Since, sleeps: v.isWakeUp()}, u)] = v
}

// staysListed reports whether a client that has no session any more is still listed as a device of its own.
func (j *clientJoin) staysListed(v *visit) bool {
	return v.Steady && j.at.Sub(time.UnixMilli(v.Ended)) < store.KeepOffline
}

func (j *clientJoin) addClient(e entry, u *identity.User) int32 {
	if u == nil {
		e.name = e.ID
		e.source = fromClient
		return j.add(e)
	}
	e.name = u.Name
	e.user = u
	i := j.add(e)
	first, has := j.users[u.Name]
	switch {
	case !has:
		j.users[u.Name] = i
	case j.several[u.Name] == nil:
		j.several[u.Name] = []int32{first, i}
	default:
		j.several[u.Name] = append(j.several[u.Name], i)
	}
	return i
}

// These constants decide whether two clients of the same user are separate devices. A short overlap of their
// connections proves nothing: when a device reconnects with a new client identifier, the broker takes a while to notice
// that the old connection is dead. So the clients count as separate only if they overlapped for longOverlap, or if the
// user has at least manySessions sessions.
const (
	longOverlap  = 10 * time.Minute
	manySessions = 3
)

// settle decides whether a user's clients are one device that has changed its identifier, or several devices. It merges
// them in the first case, and makes a group in the second.
func (j *clientJoin) settle(user string, some []int32) {
	span := func(i int32) (from, to int64) {
		if v := j.visits[i]; v != nil {
			return v.Began, v.Ended
		} else if j.all[i].Connected {
			return j.all[i].Since * 1000, j.at.UnixMilli() + 1
		}
		return j.all[i].Since * 1000, j.all[i].Since * 1000
	}
	sessions := 0
	latest := some[0]
	for _, i := range some {
		if j.all[i].session {
			sessions++
		}
		from, to := span(i)
		if bestFrom, bestTo := span(latest); cmp.Or(cmp.Compare(to, bestTo), cmp.Compare(bestFrom, from)) > 0 {
			latest = i
		}
	}
	latestFrom, _ := span(latest)
	some = slices.DeleteFunc(some, func(i int32) bool {
		v := j.visits[i]
		if v == nil || (i == latest && sessions == 0) {
			return false
		}
		beside := i != latest && v.Ended-max(v.Began, latestFrom) >= longOverlap.Milliseconds()
		if j.staysListed(v) && (beside || sessions >= manySessions) {
			return false
		}
		j.all[i].source = dropped
		return true
	})
	if len(some) == 1 {
		e := &j.all[some[0]]
		last := &j.all[latest]
		if !e.Connected && (e.told == judge.Never || last.lastSeen > e.lastSeen) {
			e.told = last.told
			e.Since = last.Since
			e.lastSeen = last.lastSeen
			e.cause = last.cause
			e.sleeps = last.sleeps
			e.Address = last.Address
		}
		j.users[user] = some[0]
		return
	}
	group := j.add(entry{name: user, user: j.all[latest].user, group: true, lastSeen: j.all[latest].lastSeen})
	j.users[user] = group
	for _, i := range some {
		j.adopt(group, i)
		g := &j.all[group]
		e := &j.all[i]
		e.name = e.ID
		e.source = fromClient
		g.User = user
		g.Waiting += e.Waiting
		g.Messages += e.Messages
		g.lastSeen = max(g.lastSeen, e.lastSeen)
		if e.Connected {
			g.told = judge.Online
		}
	}
}
