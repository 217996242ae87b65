package forwards

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// warnings returns a warning for each filter of a forward that seems to be mistyped.
func warnings(c config.Config) (all fault.Faults) {
	for _, b := range config.Of[[]Bridge](c) {
		var rules []string
		for _, r := range slices.Concat(b.Out, b.In, b.Both) {
			rules = append(rules, r.Local, r.Remote)
		}
		all = append(all, DoubtFilters(b.At, "bridge "+b.Name, false, rules, b.Except)...)
	}
	for _, x := range config.Of[[]sink.Config](c) {
		all = append(all, DoubtFilters(x.At(), "sink "+x.Name, true, x.Topics, x.Except)...)
	}
	leaf := config.Of[LeafSettings](c)
	return append(all, DoubtFilters(fault.Fault{Where: c.Source.File}, "the leaf", false, leaf.Out, leaf.In)...)
}

// DoubtFilters returns a warning for each filter that seems to be mistyped. If the parameter named is true, the filters
// may contain named levels such as {room}.
func DoubtFilters(at fault.Fault, who string, named bool, lists ...[]string) (all fault.Faults) {
	for _, f := range slices.Compact(slices.Concat(lists...)) {
		what, hint := acl.LintFilter(f)
		if what == "" && !named && strings.Contains(f, "{") {
			what = "takes the braces in " + fault.Quote(f) + " for ordinary characters"
			hint = "write +; only sinks name levels"
		}
		if what != "" {
			all = append(all, at.With(who+" "+what, hint))
		}
	}
	return all
}

// Warn logs warnings about the settings of a forward.
func Warn(log *slog.Logger, warnings fault.Faults) {
	for _, f := range warnings {
		log.Warn("a setting of a forward may be mistyped", "err", f.String(), "hint", f.Hint)
	}
}
