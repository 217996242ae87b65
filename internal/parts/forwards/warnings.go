package forwards

import (
	"log/slog"
	"regexp"
	"slices"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/dialect"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/topic"
)

// warnings returns a warning for each setting of a forward that seems to be mistyped.
func warnings(c config.Config) (all fault.Faults) {
	for _, b := range config.Of[[]Bridge](c) {
		var rules []string
		for _, r := range slices.Concat(b.Out, b.In, b.Both) {
			rules = append(rules, r.Local, r.Remote)
		}
		all = append(all, DoubtFilters(b.At, "bridge "+b.Name, nil, rules)...)
	}
	for _, x := range config.Of[[]sink.Config](c) {
		all = append(all, DoubtFilters(x.At(), "sink "+x.Name, namedLevel, x.Topics)...)
		all = append(all, DoubtExcept(x.At(), "sink "+x.Name, x.Topics, x.Except)...)
		all = append(all, x.Warnings()...)
	}
	leaf := config.Of[LeafSettings](c)
	file := fault.Fault{Where: c.Source.File}
	if len(leaf.Addresses()) == 0 && leaf.Name+leaf.Prefix+leaf.StateTopic+leaf.User+leaf.PasswordFile+leaf.CA+leaf.Cert+leaf.Key != "" {
		all = append(all, file.With("the leaf's settings have no effect without leaf.join", "set leaf.join, or remove these settings"))
	}
	return append(all, DoubtFilters(file, "the leaf", nil, slices.Concat(leaf.Out, leaf.In))...)
}

// DoubtExcept returns a warning for each filter in topics that a filter in except leaves out entirely.
func DoubtExcept(at fault.Fault, who string, topics, except []string) (all fault.Faults) {
	for _, f := range topics {
		if i := slices.IndexFunc(except, func(x string) bool { return topic.Covers(x, f) }); i >= 0 {
			all = append(all, at.With(who+" receives nothing from "+fault.Quote(f)+", because `except` contains "+fault.Quote(except[i]),
				"narrow the filter in `except`"))
		}
	}
	return all
}

// DoubtFilters returns a warning for each filter that selects messages and seems to be mistyped. placeholders matches
// those that the filters may have, and may be nil.
func DoubtFilters(at fault.Fault, who string, placeholders *regexp.Regexp, filters []string) (all fault.Faults) {
	for _, f := range slices.Compact(slices.Clone(filters)) {
		if what, hint := dialect.Mistyped(f, placeholders); what != "" {
			all = append(all, at.With(who+": "+what, hint))
		}
	}
	return all
}

// Warn logs warnings about the settings of a forward.
func Warn(log *slog.Logger, warnings fault.Faults) {
	warnings.Log(log.Warn, "a setting of a forward may be mistyped")
}
