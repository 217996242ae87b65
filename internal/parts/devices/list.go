package devices

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

type listIn struct {
	Match  string `query:"match" doc:"Only devices with this text in their name, client ID, user, address, role or an attribute such as site=north, ignoring case."`
	Show   string `query:"show" def:"all" enum:"all,attention,online,offline" doc:"Which devices to list. Heard devices count as online, and all devices that are not online count as offline."`
	Sort   string `query:"sort" def:"problems" enum:"problems,name,last_seen,waiting,messages" doc:"Sort order. Times and numbers are sorted in descending order. With last_seen, online devices come first, ordered by their last message."`
	Parent string `query:"parent" doc:"Only the clients of this user, or the devices behind this gateway."`
	Role   string `query:"role" doc:"Only devices with this role. Requires the admin role."`
	Probe  string `query:"probe" doc:"Only devices that this probe watches, or that match this rule; * matches any part of a name."`
	From   string `query:"from" doc:"Only devices that went offline or silent at or after this time, such as 2026-12-20T08:00:00Z."`
	To     string `query:"to" doc:"Only devices that went offline or silent at or before this time. Within an outage of dropped connections, devices that disconnected cleanly are excluded."`
	Flat   bool   `query:"flat" doc:"List each device separately. Otherwise, unless devices are selected, up to three children follow their parent. With problems first, a device that needs attention or is dormant is listed separately."`
	Values bool   `query:"values" doc:"Add the latest values and the last 24 hours of each device. This reads the history."`
	Limit  int    `query:"limit" def:"50" doc:"Maximum number of rows, 1 to 1000."`
	Offset int    `query:"offset" doc:"Number of rows to skip. Ignored if cursor is set."`
	Cursor string `query:"cursor" doc:"Start of the page: the value of next in the previous page."`
}

// Check validates the paging parameters. api.Op calls it before the operation runs.
func (in *listIn) Check() error {
	if in.Offset < 0 {
		return api.BadRequest("offset: must not be negative", "")
	}
	return api.Paging{Limit: in.Limit}.Check()
}

// DeviceList is a page of the list of devices.
type DeviceList struct {
	api.Page[DeviceRow]
	Offset int          `json:"offset" doc:"Number of rows before this page."`
	Total  int          `json:"total" doc:"Number of rows on all pages, excluding children that follow their parents."`
	Counts DeviceCounts `json:"counts" doc:"Counts of the selected devices, regardless of show."`
	summary
	Unguarded  []UnguardedGateway  `json:"unguarded,omitempty" doc:"Gateways whose detectors have no rule, or where the gateway or one of its detectors is not watched. Only for administrators."`
	Unwatched  []UnwatchedDetector `json:"unwatched,omitempty" doc:"The detectors with a rule whose failure would raise no alert, even after watching all detectors again; at most 100. Only for administrators."`
	Incomplete string              `json:"incomplete,omitempty" doc:"Why the result may be incomplete."`
}

// DeviceCounts counts devices by state.
type DeviceCounts struct {
	All       int `json:"all"`
	Attention int `json:"attention"`
	Online    int `json:"online" doc:"Includes devices that are heard."`
	Offline   int `json:"offline" doc:"All others."`
	Heard     int `json:"heard,omitempty" doc:"Devices counted as online that are known only from their messages. They may have failed since."`
}

func (c *DeviceCounts) add(e *entry) {
	c.All++
	if e.attention != 0 {
		c.Attention++
	}
	if e.state == judge.Heard {
		c.Heard++
	}
	if e.isOnline() {
		c.Online++
	} else {
		c.Offline++
	}
}

// Note returns a remark about the list, or "".
func (l DeviceList) Note() string {
	if l.Outage == nil {
		return l.Incomplete
	}
	return strings.TrimSuffix(l.Outage.sentence()+"; "+l.Incomplete, "; ")
}

// selection is the parsed form of a list request's filters, except for the parameter `show`.
type selection struct {
	*listIn
	search   search
	parent   int32 // as in entry
	from, to int64
	outage   *DevicesAlike // the outage within which from and to lie, or nil; only its devices are listed
}

func (in *listIn) selection(r *roster, admin bool) (selection, error) {
	from, err1 := api.ReadTime("from", in.From, time.Unix(0, 0))
	to, err2 := api.ReadTime("to", in.To, time.Unix(math.MaxInt32<<4, 0))
	s := selection{listIn: in, search: r.search(in.Match, admin), from: from.Unix(), to: to.Unix()}
	if x := r.summary(admin).Outage; x != nil && !from.Before(x.From) && !to.After(x.To) {
		s.outage = x
	}
	if in.Role != "" && !admin {
		return s, api.Problem{Status: http.StatusForbidden, Detail: "role: only administrators can see device roles"}
	}
	if in.Parent != "" {
		e := r.find(in.Parent, admin)
		if e == nil {
			return s, errNoDevice(in.Parent)
		}
		s.parent = -1
		if children := e.children(); children != nil {
			s.parent = r.all[children[0]].parent
		}
	}
	return s, cmp.Or(err1, err2)
}

// selectsAll reports whether the request has no filter, apart from the parameter `show`.
func (in *listIn) selectsAll() bool { return in.Match+in.Parent+in.Role+in.Probe+in.From+in.To == "" }

func (s *selection) has(e *entry) bool {
	if s.parent != 0 && e.parent != s.parent {
		return false
	}
	if s.From != "" || s.To != "" {
		leftInPeriod := e.hasLeft() && s.from <= e.stateSince && e.stateSince <= s.to
		if !leftInPeriod {
			return false
		}
	}
	if s.outage != nil && s.outage.leavesOut(e) {
		return false
	}
	if s.Role != "" && (e.user == nil || !slices.Contains(e.user.Roles, s.Role)) {
		return false
	}
	if s.Probe != "" && !e.hasProbeLike(s.Probe) {
		return false
	}
	return s.Match == "" || s.search.finds(e)
}

// hasProbeLike reports whether a pattern matches the name of the device's probe, or of a rule that it matches.
func (e *entry) hasProbeLike(pattern string) bool {
	if e.probe != nil && alert.Like(pattern, e.probe.Probe) {
		return true
	}
	return slices.ContainsFunc(e.matches(), func(x DeviceMatch) bool { return alert.Like(pattern, x.Probe) })
}

// hasLeft reports whether the device is offline or silent, with the start of that state recorded in e.stateSince.
func (e *entry) hasLeft() bool {
	return (e.state == judge.Offline || e.state == judge.Silent) && e.stateSince != 0
}

func (in *listIn) shows(e *entry) bool {
	switch in.Show {
	case "attention":
		return e.attention != 0
	case "online":
		return e.isOnline()
	case "offline":
		return !e.isOnline()
	}
	return true
}

// shownChildren is how many children a nested list shows below each parent.
const shownChildren = 3

// detaches reports whether a device is listed among the problems at the top, or among the dormant devices at the end.
// Such a device does not follow its parent, and its children do not follow it.
func (in *listIn) detaches(e *entry) bool {
	return in.Sort == "problems" && (e.attention != judge.Fine || e.tier == dormant)
}

// childrenBelow returns the children that follow a parent in a nested list, and how many the list leaves out.
func (r *roster) childrenBelow(parent *entry, in *listIn) (shown []*entry, more int) {
	children := slices.DeleteFunc(slices.Clone(parent.children()), func(i int32) bool { return in.detaches(&r.all[i]) })
	if len(children) > 0 && !in.detaches(parent) {
		shown = r.first(children, shownChildren, r.sortKey(in.Sort))
	}
	return shown, len(children) - len(shown)
}

func (a *API) list(ctx context.Context, s *api.Server, in *listIn) (DeviceList, error) {
	r, err := a.roster(ctx, s, 0)
	if err != nil {
		return DeviceList{}, err
	}
	admin := isAdmin(ctx)
	list, entries, err := r.sharedList(in, admin)
	if err != nil {
		return list, err
	}
	var watched []*DeviceRow
	for i, e := range entries {
		if e.source == fromProbe {
			watched = append(watched, &list.Items[i])
		}
	}
	list.Causes = slices.Clone(list.Causes) // other requests share them
	for i := range list.Causes {
		if first := &list.Causes[i].First; first.State == judge.Silent.String() && list.Causes[i].Count == 1 {
			watched = append(watched, first)
		}
	}
	a.describeWatched(watched)
	if admin {
		list.Unguarded, list.Unwatched = a.coverage(r)
	}
	if in.Values && s.Broker() != nil {
		var why string
		why, err = a.addValues(ctx, r, entries, list.Items)
		list.Incomplete = cmp.Or(list.Incomplete, why)
	}
	return list, err
}

// pages caches the list pages that were built from a roster, because a stream requests the same page every second.
type pages struct {
	mu  sync.Mutex
	all map[question]page
}

type question struct {
	listIn
	admin bool
}

type page struct {
	list    DeviceList
	entries []*entry
}

const maxPages = 16

// sharedList returns a page of the list and the entries of its rows, from the cache if possible. The caller may modify
// the rows.
func (r *roster) sharedList(in *listIn, admin bool) (_ DeviceList, _ []*entry, err error) {
	r.pages.mu.Lock()
	defer r.pages.mu.Unlock()
	p, known := r.pages.all[question{*in, admin}]
	if !known {
		p.list, p.entries, err = r.list(in, admin)
		if err != nil {
			return p.list, nil, err
		}
		if r.pages.all == nil || len(r.pages.all) == maxPages {
			r.pages.all = map[question]page{}
		}
		r.pages.all[question{*in, admin}] = p
	}
	p.list.Items = slices.Clone(p.list.Items)
	return p.list, p.entries, nil
}

// list returns a page, and the entries of its rows.
func (r *roster) list(in *listIn, admin bool) (list DeviceList, entries []*entry, _ error) {
	chosen, err := in.selection(r, admin)
	behind, wrong := api.ParseCursor[place](in.Cursor)
	if err := cmp.Or(err, wrong); err != nil {
		return list, nil, err
	}
	all := in.selectsAll()
	skip := min(in.Offset, len(r.all))
	if in.Cursor != "" {
		skip = 0
	}
	nested := all && in.Show == "all" && !in.Flat
	key := r.sortKey(in.Sort)
	top := api.TopN[place]{N: in.Limit, Compare: place.compare}
	add := top.Add
	places := []place(nil)
	if skip > 0 {
		add = func(p place) { places = append(places, p) }
		places = make([]place, 0, len(r.all))
	}
	for i := range r.all {
		e := &r.all[i]
		if !e.visibleTo(admin) || (!all && !chosen.has(e)) {
			continue
		}
		if !e.group {
			list.Counts.add(e)
		}
		if nested && e.parent != 0 && !in.detaches(e) { // a child is shown below its parent
			continue
		}
		if !nested && (e.group || !in.shows(e)) {
			continue
		}
		list.Total++
		if p := (place{key(e), e.name, e.source, int32(i)}); in.Cursor == "" || p.compare(behind) > 0 {
			add(p)
		} else {
			list.Offset++
		}
	}
	for _, p := range withoutFirst(places, skip) {
		top.Add(p)
	}
	list.Offset += min(skip, len(places))
	places = top.Sorted()
	if list.Offset+len(places) < list.Total {
		list.Next = api.FormatCursor(places[len(places)-1])
	}
	show := func(e *entry) {
		entries = append(entries, e)
		list.Items = append(list.Items, r.row(e, admin))
	}
	for _, p := range places {
		show(&r.all[p.index])
		if nested {
			children, more := r.childrenBelow(&r.all[p.index], in)
			for _, c := range children {
				show(c)
			}
			list.Items[len(list.Items)-1].More = more
		}
	}
	list.summary = r.summary(admin)
	list.Incomplete = r.incomplete
	return list, entries, nil
}
