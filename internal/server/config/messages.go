package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/topic"
)

// maxMessageFilters limits the topic filters of the list `messages`, because the broker tries them one by one.
const maxMessageFilters = 256

// messagesList describes the list `messages`. Its value is a messagerule.List.
func messagesList() List {
	return List{
		Name: "messages",
		Read: func(file string, n *yaml.Node, _ func(string) string) (any, Faults) {
			r := messagesReader{file: file}
			r.readList(n)
			return &r.rules, r.faults
		},
		Equal: func(a, b Config) bool { return reflect.DeepEqual(Of[messagerule.List](a), Of[messagerule.List](b)) },
	}
}

type messagesReader struct {
	file    string
	rules   messagerule.List
	filters []string // of the rules
	faults  Faults
}

func (r *messagesReader) fault(n *yaml.Node, what, hint string) {
	r.faults = append(r.faults, Fault{Where: r.file, Line: n.Line, What: "messages: " + what, Hint: hint})
}

func (r *messagesReader) readList(n *yaml.Node) {
	const try = "write a list of lines such as `- {topics: [\"sensors/#\"], stamp: true}`"
	if n.Kind != yaml.SequenceNode && !yamlfile.IsNull(n) {
		r.fault(n, "expected a list, got "+yamlfile.Describe(n), try)
		return
	}
	for _, item := range n.Content {
		if item.Kind != yaml.MappingNode {
			r.fault(item, "expected `topics: ...` in each entry, got "+yamlfile.Describe(item), try)
			continue
		}
		rule := r.readEntry(item)
		if len(r.filters)+len(rule.Topics) > maxMessageFilters {
			r.fault(item, fmt.Sprintf("more than %d topic filters", maxMessageFilters), "combine filters with + or #")
			return
		}
		for _, filter := range rule.Topics {
			r.checkFilter(yamlfile.At(item, "topics"), filter)
		}
		if rule.Track && slices.ContainsFunc(rule.Topics, func(f string) bool { return strings.HasPrefix(f, outcome.Prefix) }) {
			r.fault(item, "outcomes cannot be tracked themselves", "write the topics of the commands, without "+outcome.Prefix)
		}
		r.rules = append(r.rules, rule)
		r.filters = append(r.filters, rule.Topics...)
	}
}

func (r *messagesReader) readEntry(item *yaml.Node) (rule messagerule.Rule) {
	before := len(r.faults)
	unknown := yamlfile.Walk(r.file, item, setting.Keys(reflect.TypeOf(rule)), "", func(k setting.Key, _, val *yaml.Node) {
		r.faults = append(r.faults, yamlfile.Set(r.file, k, val, &rule)...)
	})
	r.faults = append(r.faults, unknown...)
	switch {
	case len(r.faults) > before: // a key may be misspelled, which is reported
	case len(rule.Topics) == 0:
		r.fault(item, "an entry without `topics`", "add topic filters, such as `topics: [\"commands/#\"]`")
	case rule.Latest && !rule.Track && yamlfile.Has(item, "track"):
		r.fault(item, "`latest` tracks messages, but `track` is false", "remove `track`")
	case rule.Latest:
		rule.Track = true
	case rule.Expire == 0 && !yamlfile.Has(item, "stamp") && !yamlfile.Has(item, "track"):
		r.fault(item, "an entry without `stamp`, `track`, `latest` or `expire`",
			"add one; `stamp: false` exempts the topics from later entries")
	}
	return rule
}

// checkFilter reports a topic filter that is invalid or can never apply.
func (r *messagesReader) checkFilter(at *yaml.Node, filter string) {
	const try = "write a topic filter such as \"sensors/#\""
	quoted := fault.Quote(filter)
	parsed, err := topic.ParseFilter(filter)
	earlier := slices.IndexFunc(r.filters, func(f string) bool { return topic.Covers(f, filter) })
	switch {
	case err != nil:
		r.fault(at, quoted+": "+err.Error(), try)
	case parsed.Shared():
		r.fault(at, quoted+" is a shared subscription", "write "+fault.Quote(parsed.Filter))
	case strings.HasPrefix(filter, "$SYS/"), strings.HasPrefix(filter, broker.ForwardPrefix):
		r.fault(at, quoted+" refers to topics reserved for the broker", try)
	case earlier >= 0:
		r.fault(at, quoted+" has no effect, because an earlier entry has "+fault.Quote(r.filters[earlier]),
			"only the first matching entry applies: put the narrower entry first, or write all settings in one entry")
	}
}
