package devices

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/zigbee"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// source says how a device is known: as a stored user, as a client, through zigbee2mqtt, through a probe or by its
// declaration.
type source uint8

const (
	fromUser source = iota
	fromClient
	fromZigbee
	fromProbe
	fromDeclaration
	dropped // an earlier client identifier of a user
)

var sourceNames = [...]string{"user", "client", "zigbee", "heard", "declared", ""}

// entry is a device, or a group of clients. There may be a million entries, so the fields that few devices need are
// kept in a separate struct.
type entry struct {
	snapshot.Client // its session or its last connection

	name       string
	cause      string         // why it went offline
	user       *identity.User // nil unless it is stored
	probe      *watcher       // nil: none watches it
	details    *details       // see ensureDetails
	reported   status         // see state.go
	stateSince int64          // when state began, in Unix seconds
	text       textSpan
	parent     int32 // the parent's index in roster.all plus 1, or 0

	source    source
	state     judge.State // applyVerdict sets this, stateSince and attention
	attention judge.Attention
	tier      tier
	group     bool
	session   bool
	sleeps    bool // a guess, see judge.Stay
}

// details holds the relations, descriptions and findings that an ordinary healthy client does not have.
type details struct {
	verdict        judge.Verdict
	topic          string
	children       []int32
	baseOfChildren string // the base topic of the Zigbee network that is listed below it; "" if it shares its user

	asGateway   *gateway
	definition  *zigbee.Definition
	declared    *declaredPart
	idPrefix    string // keeps the devices of two gateways apart
	matches     []DeviceMatch
	heardTopics []string // see addHeardUsers

	address         string // identifies a device behind a gateway, whatever its name
	hasAvailability bool   // its gateway says whether it is online
	evidence        string // see judge.Facts
	hasExpired      bool   // see declaredJoin.hasExpired
	mayHaveExpired  bool   // it seems online, but its values are still being loaded
	isDeadDetector  bool   // see markDeadDetectors

	// These fields are only for Zigbee devices.
	isUntracked      bool  // it is disabled in zigbee2mqtt, or its availability was imported
	isGatewayRemoved bool  // the user of its gateway was removed
	gatewayClient    int32 // as entry.parent, for a gateway that shares its user and so has no children

	lastClient string // of its latest connection, if its session has another identifier

	// See judge.Facts.
	end             *cause.Cause // nil if the broker has forgotten it
	findings        []judge.Finding
	atItsHost       *judge.Finding
	overdue, missed bool
	missedFrom      int64
}

// ensureDetails returns e.details, and allocates it if necessary.
func (e *entry) ensureDetails() *details {
	if e.details == nil {
		e.details = new(details)
	}
	return e.details
}

func (e *entry) addFinding(f judge.Finding) {
	x := e.ensureDetails()
	x.findings = append(x.findings, f)
}

func (e *entry) children() []int32 {
	if e.details == nil {
		return nil
	}
	return e.details.children
}

// connectedAt returns when the current connection began, in Unix seconds, or 0 if there is none.
func (e *entry) connectedAt() int64 {
	if !e.Connected {
		return 0
	}
	return e.Since
}

func (e *entry) id() string { return sourceNames[e.source] + ":" + e.fullName() }

// fullName is unique among the devices of one source.
func (e *entry) fullName() string {
	if e.source == fromDeclaration {
		return e.details.idPrefix + e.name
	}
	return e.name
}

func (e *entry) isBehindGateway() bool { return e.source == fromZigbee || e.source == fromDeclaration }

func (e *entry) isOnline() bool { return e.state == judge.Online || e.state == judge.Heard }

// visibleTo reports whether a caller may know of the device. Only administrators can list the stored users.
func (e *entry) visibleTo(admin bool) bool {
	onlyStored := e.source == fromUser && !e.group && e.ID == "" && e.probe == nil && e.attention != judge.Alarmed && e.matches() == nil
	return e.source != dropped && (admin || !onlyStored || e.heardTopics() != nil)
}

// roster is a snapshot of all devices. Its entries do not change once API.join has built it, so requests can share it
// without a lock. Devices refer to each other by their index in all.
type roster struct {
	at         time.Time
	all        []entry
	texts      []byte              // see addText
	users      map[string]int32    // indices, by name
	others     map[string]int32    // indices of the devices without a connection, by id
	renamed    map[string]int32    // see followRenames
	sentBy     map[heardName]int32 // see joinSenders
	clients    map[string]int32    // by client identifier; nil until client needs it
	gateways   []int32             // see gateway
	incomplete string              // why it may lack something
	findings   []judge.Finding     // see findings.go
	alarms     uint64              // the revision of the current values
	matches    int                 // of all rules; one gateway may have thousands
	strangers  []judge.Finding     // refusals of clients that are no devices, the latest first

	networks     []zigbee.Network
	removed      *removed.List
	declarations *declared.Index // nil without a broker
	rowOf        map[*declared.Device]int32
	detectors    []int32 // the known detectors that are not behind a listed gateway

	summaries [2]func() summary // for ordinary callers, and for administrators
	pages     pages
	labels    labelCache
	recent    func() lastMessages // nil without a broker
}

func (r *roster) add(e entry) int32 {
	e.text = r.addText(&e)
	r.all = append(r.all, e)
	return int32(len(r.all) - 1)
}

// ensureOther returns the index of the device without a connection that has the id of e. It adds e if there is none.
func (r *roster) ensureOther(e entry) int32 {
	i, exists := r.others[e.id()]
	if !exists {
		i = r.add(e)
		r.others[e.id()] = i
	}
	return i
}

func (r *roster) adopt(parent, child int32) {
	x := r.all[parent].ensureDetails()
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
			found = cmp.Or(found, &r.all[i])
		}
	}
	for i := 0; i < len(r.all) && found == nil; i++ {
		if e := &r.all[i]; e.source == fromDeclaration && (e.name == text || e.fullName() == text) {
			found = e
		}
	}
	return found
}

// withID returns the index of the device that has an id, or -1.
func (r *roster) withID(id string) int32 {
	kind, name, _ := strings.Cut(id, ":")
	return r.lookUp(kind, name)
}

// findClient is like client, but needs no map, so it can be used on a finished roster.
func (r *roster) findClient(id string) int32 { return r.lookUp("client", id) }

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
	took   time.Duration // to make the roster
	timer  *time.Timer   // frees the memory
	nodes  map[string]*otherNode

	series watchSeries

	senders      senderCache
	matchSenders senderCache // of the topics that match rules
}

// These constants control how long a large roster, one with at least smallRoster devices, is cached. The cache time is
// the roster's build time multiplied by rosterReuseFactor, and at most lifeOfRoster. That limits the broker's load,
// however many web pages are open. After a change of the alarms, the factor is alarmReuseFactor.
//
// smallRoster also limits which unwatched detectors are named: in a large roster, detectorTopics skips the scan of all
// values, and finds only those that zigbee2mqtt or a discovery message describes.
const (
	smallRoster       = 2000
	rosterReuseFactor = 50
	alarmReuseFactor  = 4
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
		if err := a.visits.AwaitLoad(ctx); err != nil {
			return nil, err
		}
	}
	j := &a.joined
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.timer == nil {
		j.timer = time.AfterFunc(lifeOfRoster, j.forget)
	}
	defer j.timer.Reset(lifeOfRoster)
	if age >= 0 {
		age = max(age, j.series.rosterAge())
	}
	if j.isOutdated(age, a.values) {
		j.roster = nil // its memory can be used again
		j.roster, j.took = a.build(ctx, s, api.TroublePeriod)
	}
	return j.roster, nil
}

// build asks all nodes, and makes a roster. took leaves out the wait for the nodes. The caller holds joined.mu.
func (a *API) build(ctx context.Context, s *api.Server, period time.Duration) (_ *roster, took time.Duration) {
	ctx = context.WithoutCancel(ctx) // other requests wait for this roster too
	reports, incomplete := a.reports(ctx, s)
	if a.values != nil {
		incomplete = cmp.Or(incomplete, a.values.Doubt())
	}
	r := a.join(ctx, s, reports, period)
	r.incomplete = incomplete
	return r, time.Since(r.at)
}

// isOutdated reports whether API.roster has to make a new roster. The caller holds mu.
func (j *joined) isOutdated(age time.Duration, values *feed.Feed) bool {
	switch {
	case j.roster == nil || age < 0:
		return true
	case len(j.roster.all)+j.roster.matches < smallRoster:
		return time.Since(j.roster.at) >= age
	case values != nil && values.Revision() != j.roster.alarms:
		return time.Since(j.roster.at) > min(alarmReuseFactor*j.took, lifeOfRoster)
	}
	return time.Since(j.roster.at) > j.took+min(rosterReuseFactor*j.took, lifeOfRoster)
}

// join builds a roster from all sources. The order of the steps matters, because each builds on the earlier steps.
func (a *API) join(ctx context.Context, s *api.Server, reports []nodeReport, period time.Duration) *roster {
	r := &roster{at: time.Now(), others: map[string]int32{}, removed: &a.removed}
	var discovery feed.Discovery
	if s.Broker() != nil {
		r.recent = sync.OnceValue(func() lastMessages { return lastMessagesOf(s.Broker()) })
		discovery = a.values.Discovery()
		gateways := a.addClients(r, s, discovery.Index)
		a.addReports(r, s, reports, period)
		a.addZigbee(ctx, r, gateways)
		a.addDeclared(r, discovery)
	}
	a.addProbes(ctx, r, s.Broker())
	if a.values != nil {
		a.addAlarms(r, discovery.Values)
	}
	a.addMatches(ctx, r, s.Broker())
	a.addHeardUsers(r, s.Broker())
	r.addRefusalsAtHosts()
	r.applySharedAvailability(discovery.Values)
	r.markDownGateways(a.started)
	r.markDeadDetectors(a.started)
	r.applyVerdicts()
	if a.values != nil {
		r.setTiers(a.values.KeepsFor(), a.storedRules())
	}
	r.listFindings()
	r.clients = nil
	for i := range r.summaries {
		r.summaries[i] = sync.OnceValue(func() summary { return r.summarize(i == 1) })
	}
	return r
}
