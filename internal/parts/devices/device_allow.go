package devices

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// DeviceDenials lists the topics that a device has recently tried to use, and that the access rules still deny.
type DeviceDenials struct {
	Messages    uint64             `json:"messages,omitempty" doc:"Number of recently denied messages."`
	Topics      []DeviceDenial     `json:"topics"`
	Suggestions []DeviceSuggestion `json:"suggestions,omitempty" doc:"Filters that cover the topics of an action, but no topic that another device publishes to."`
}

// DeviceDenial is a topic that was denied.
type DeviceDenial struct {
	api.Denied
	Will bool `json:"will,omitempty" doc:"This is the last will topic, so the device cannot connect."`
}

// DeviceSuggestion is a suggested access rule, in the form of parameters for the operation user-allow.
type DeviceSuggestion struct {
	Action string `json:"action"`
	Filter string `json:"filter"`
}

// denials returns a device's denied topics, with suggestions for allowing them. It returns nil if nothing is denied.
func (a *API) denials(ctx context.Context, s *api.Server, r *roster, e *entry, report deviceReport) *DeviceDenials {
	d := new(DeviceDenials)
	wills := map[string]bool{}
	for _, x := range report.Refusals {
		wills[x.Will] = true
	}
	own := map[string]bool{}      // the device's client identifiers
	open := map[string][]string{} // by action, the topics that are denied only because no rule allows them
	for _, x := range report.Denied {
		if x.Last.UnixMilli() <= r.removedAt(e) { // an earlier user of this name
			continue
		}
		own[x.ClientID] = true
		if slices.ContainsFunc(d.Topics, func(o DeviceDenial) bool { return o.Action == x.Action && o.Topic == x.Topic }) {
			continue
		}
		d.Topics = append(d.Topics, DeviceDenial{x, x.Action == "publish" && wills[x.Topic]})
		if x.Rule == "no rule" {
			open[x.Action] = append(open[x.Action], x.Topic)
		}
	}
	if d.Topics == nil {
		return nil
	}
	for _, m := range r.members(e) {
		own[m.ID] = true
		for _, f := range m.verdictFindings() {
			if f.IsDenial() && f.IsAboutMessages() {
				d.Messages += f.Count
			}
		}
	}
	isName := func(level string) bool { return level == e.name || own[level] }
	isFree := func(filter string) bool { return !a.othersSend(ctx, s.Broker(), r, e, own, filter) }
	for _, action := range []string{"publish", "subscribe"} {
		for _, filter := range suggest(open[action], isName, isFree) {
			d.Suggestions = append(d.Suggestions, DeviceSuggestion{action, filter})
		}
	}
	return d
}

// suggest returns filters for the topics that are free. A device that declares itself gets one filter for each first
// level of its other topics, and one for each name in the topics of its declarations.
func suggest(topics []string, isName, isFree func(string) bool) (filters []string) {
	if !slices.ContainsFunc(topics, declared.IsTopic) {
		if filter := branchOf(topics, isName); filter != "" && filter != declared.Prefix+"#" && isFree(filter) {
			return []string{filter}
		}
		return nil
	}
	groups := map[string][]string{}
	for _, name := range topics {
		levels := strings.Split(name, "/")
		key := levels[0]
		if strings.HasPrefix(name, declared.Prefix) && len(levels) > 3 && !strings.Contains(levels[2], "%") {
			key = declared.Prefix + "+/" + levels[2] + "/#"
		}
		groups[key] = append(groups[key], name)
	}
	for _, key := range slices.Sorted(maps.Keys(groups)) {
		filter := key
		if !topic.HasWildcard(key) {
			filter = branchOf(groups[key], isName)
		}
		if filter != "" && filter != declared.Prefix+"#" && isFree(filter) {
			filters = append(filters, filter)
		} else {
			filters = append(filters, slices.DeleteFunc(groups[key], func(name string) bool { return !isFree(name) })...)
		}
	}
	return filters
}

// branchOf returns a filter of the form PREFIX/# that covers the topics. The prefix consists of their common leading
// levels. For a single topic, it ends at the level that names the device. The result is "" if there is no safe prefix.
func branchOf(topics []string, isName func(level string) bool) string {
	if len(topics) == 0 {
		return ""
	}
	levels := strings.Split(topics[0], "/")
	for _, t := range topics[1:] {
		other := strings.Split(t, "/")
		n := 0
		for n < min(len(levels), len(other)) && levels[n] == other[n] {
			n++
		}
		levels = levels[:n]
	}
	if i := slices.IndexFunc(levels, topic.HasWildcard); i >= 0 {
		levels = levels[:i]
	}
	if len(topics) == 1 {
		levels = levels[:slices.IndexFunc(levels, func(l string) bool { return l != "" && isName(l) })+1]
	}
	// A rule reads % as the beginning of a placeholder.
	branch := strings.Join(levels, "/")
	if strings.Trim(branch, "/") == "" || branch[0] == '$' || strings.Contains(branch, "%") {
		return ""
	}
	return branch + "/#"
}

const (
	// othersPast is how far back the history is searched for other clients that publish under a suggested filter.
	othersPast = 7 * 24 * time.Hour
	// maxAskedUsers limits how many users of each role have their rights compared with a suggested filter.
	maxAskedUsers = 200
)

// othersSend reports whether filter matches topics that belong to devices other than e. A topic counts if another
// client publishes to it, or if another user is allowed to. The parameter own is the set of e's client identifiers. If
// the history cannot be read, othersSend returns true to be safe.
func (a *API) othersSend(ctx context.Context, b *broker.Broker, r *roster, e *entry, own map[string]bool, filter string) bool {
	isFromOther := func(x broker.Activity) bool {
		return x.Kind == broker.MessagePublished && x.ClientID != "" && !own[x.ClientID] && topic.Match(filter, x.Topic)
	}
	if slices.ContainsFunc(b.RecentActivity().Activities, isFromOther) || a.othersOwn(r, e, filter) {
		return true
	}
	h := a.recorded()
	now := time.Now()
	found := false
	if h == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, shortRead)
	defer cancel()
	q := recorder.Query{Filter: filter, From: now.Add(-othersPast).UnixMilli(), To: h.End(now).UnixMilli()}
	err := h.Read(ctx, q, func(m *recorder.Record) bool {
		found = m.Client != "" && !own[m.Client]
		return !found
	})
	return found || err != nil
}

// othersOwn reports whether the access rules let another user publish to topics under filter. The right to publish
// everywhere, or to declare anything, does not count.
func (a *API) othersOwn(r *roster, e *entry, filter string) bool {
	if a.users == nil || a.users.Accounts == nil {
		return false
	}
	levels := strings.Split(filter, "/")
	asked := map[string]int{}
	for i := range r.all {
		o := &r.all[i]
		if o.source != fromUser || o.name == e.User || o.name == e.name {
			continue
		}
		if asked[o.role()] >= maxAskedUsers && !slices.Contains(levels, o.name) {
			continue
		}
		asked[o.role()]++
		overlaps := func(f string) bool { return f != "#" && f != declared.Prefix+"#" && topic.Overlap(f, filter) }
		if slices.ContainsFunc(a.users.Accounts.TopicsOf(o.user).Publish, overlaps) {
			return true
		}
	}
	return false
}
