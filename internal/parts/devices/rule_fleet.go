package devices

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/feed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/rules"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/series"
	monitorpart "github.com/myelin-mqtt/myelin/internal/parts/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// The operation watch-device can take one device as the example for a rule that covers many.

// filterForFleet returns the topic filter on which devices like x send the value of a request.
func (a *API) filterForFleet(shown []series.DeviceSeries, x *subject, in *watchIn) (string, error) {
	v, err := a.valueForRule(shown, x, in)
	if err != nil {
		return "", err
	}
	return withoutName(v.Topic, x)
}

// withoutName replaces the name of a device in a topic filter with a wildcard.
func withoutName(filter string, x *subject) (string, error) {
	levels := strings.Split(filter, "/")
	i := slices.Index(levels, x.name)
	if i < 0 {
		return "", api.BadRequest("filter: is needed, because "+fault.Quote(filter)+" lacks the device's name",
			"specify a filter with + in place of the level that differs")
	}
	levels[i] = "+"
	return strings.Join(levels, "/"), nil
}

// coverElements makes p a rule for a value in each element of a list that x sends. The request names the value by its
// path in an element.
func (a *API) coverElements(p *monitorpart.ProbeParams, x *subject, in *watchIn) (err error) {
	field := strings.TrimPrefix(in.Value, "item.")
	var topics []string
	for _, v := range a.values.Find(x.selection())[0].Values {
		if isInElement(v.Path, field) && (in.Filter == "" || topic.Match(in.Filter, v.Topic)) {
			topics = append(topics, v.Topic)
		}
	}
	if topics == nil {
		return api.BadRequest("value: "+fault.Quote(x.name)+" has sent no list whose elements have "+fault.Quote(field),
			"wait for its next message, or add a value probe with a topic and a field")
	}
	if topics = slices.Compact(slices.Sorted(slices.Values(topics))); len(topics) > 1 && in.Filter == "" {
		return api.BadRequest("filter: "+fault.Quote(x.name)+" sends "+fault.Quote(field)+" on several topics",
			"specify a filter, such as "+fault.Quote(topics[0]))
	}
	p.Subscribe = cmp.Or(in.Filter, topics[0])
	p.Field = []string{field}
	owner := in.Filter
	switch {
	case in.Filter != "":
	case in.Selection() != "" && slices.Contains(strings.Split(p.Subscribe, "/"), x.name):
		p.Subscribe, err = withoutName(p.Subscribe, x)
		owner = p.Subscribe
	default:
		p.Device = x.id()
		owner = x.name
	}
	p.Name = fmt.Sprintf("%s: %s %s", owner, field, rules.Condition(p))
	return err
}

// isInElement reports whether the path of a value in a message may be that of a field in an element of a list.
func isInElement(path, field string) bool { return strings.HasSuffix("."+path, "."+field) }

// ruleUserOf returns the stored user of a device, or nil.
func (a *API) ruleUserOf(e *entry) rule.User {
	if e.user == nil {
		return nil
	}
	return feed.RuleUser(a.table.User(e.user.Name)) // the roster may be some seconds old
}
