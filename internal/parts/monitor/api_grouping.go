package monitor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// grouping groups series by probe, location and labels.
type grouping struct {
	names []string
	keys  map[series.Series]string // keys of the selected series
}

// separator separates the parts of a group's key, so that keys are sorted by part.
const separator = "\x00"

// newGrouping returns a grouping of the given series. The parameter by is a comma-separated list of what to group by.
// Each item is "probe", "location", or the name of a label that at least one of the series has.
func newGrouping(m Monitoring, all []series.Series, by string) (*grouping, error) {
	g := &grouping{keys: map[series.Series]string{}}
	if by == "" {
		return g, nil
	}
	for _, name := range strings.Split(by, ",") {
		name = strings.TrimSpace(name)
		has := func(x series.Series) bool { _, has := m.Monitor.Labels(x.Probe)[name]; return has }
		if name != "probe" && name != "location" && !slices.ContainsFunc(all, has) {
			return nil, api.BadRequest(fmt.Sprintf("by: no probe has the label %.100q", name),
				"use probe, location or a label name; separate multiple values with commas")
		}
		if !slices.Contains(g.names, name) {
			g.names = append(g.names, name)
		}
	}
	for _, x := range all {
		parts := make([]string, len(g.names))
		for i, name := range g.names {
			switch name {
			case "probe":
				parts[i] = x.Probe
			case "location":
				parts[i] = x.Location
			default:
				parts[i] = m.Monitor.Labels(x.Probe)[name]
			}
		}
		g.keys[x] = strings.Join(parts, separator)
	}
	return g, nil
}

// key returns the key of the group of a series.
func (g *grouping) key(x series.Series) string { return g.keys[x] }

// of returns the display name of the group with the given key. It also returns the group's value for each grouping
// criterion, such as probe or location.
func (g *grouping) of(key string) (text string, values map[string]string) {
	parts := strings.Split(key, separator)
	values = make(map[string]string, len(parts))
	for i, name := range g.names {
		values[name] = parts[i]
	}
	return strings.Join(parts, ", "), values
}
