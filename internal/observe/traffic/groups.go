package traffic

import (
	"slices"
	"strings"
)

// groupClients maps each client to the name of its group. If there are more than MaxRows clients, clients with the same
// Pattern share a group.
func groupClients(names []string) map[string]string {
	groups := make(map[string]string, len(names))
	if len(names) <= MaxRows {
		return groupCounted(names, Pattern)
	}
	members := map[string]int{}
	for _, name := range names {
		groups[name] = Pattern(name)
		members[groups[name]]++
	}
	for name, group := range groups {
		if members[group] == 1 {
			groups[name] = name
		}
	}
	return groups
}

// groupCounted maps each name to the name of its group. Normally each name is a group by itself. However, the list may
// also contain patterns, such as "sensor-*", under which similar names were already counted together. A name whose
// pattern is in the list joins that pattern's group.
func groupCounted(names []string, pattern func(string) string) map[string]string {
	groups := make(map[string]string, len(names))
	for _, name := range names {
		groups[name] = name
	}
	for _, name := range names {
		if p := pattern(name); groups[p] != "" {
			groups[name] = p
		}
	}
	return groups
}

// filter is a topic filter that stands for several topics. levels may end with #.
type filter struct {
	levels []string
	topics []string
}

// groupTopics maps each topic to a topic filter that covers it, using at most MaxRows filters if possible. It first
// replaces levels that have many siblings with +, and then trailing levels with #. The groups depend only on the names,
// so they are stable while the rates change.
func groupTopics(names []string) map[string]string {
	if len(names) <= MaxRows {
		return groupCounted(names, general)
	}
	all := make([]filter, 0, len(names))
	for _, name := range names {
		all = append(all, filter{strings.Split(name, "/"), []string{name}})
	}
	all = mergeBy(all, func(f *filter) []string { return strings.Split(general(strings.Join(f.levels, "/")), "/") })
	for least := 64; least > 1 && len(all) > MaxRows; {
		n := len(all)
		if all = mergeSiblings(all, least); len(all) == n { // otherwise there may be more with as many siblings now
			least /= 2
		}
	}
	depth := 0
	for _, f := range all {
		depth = max(depth, len(f.levels))
	}
	for depth = min(depth, maxDepth); depth > 1 && len(all) > MaxRows; depth-- {
		all = mergeTails(all, depth-1)
	}
	groups := make(map[string]string, len(names))
	for _, f := range all {
		for _, name := range f.topics {
			groups[name] = strings.Join(f.levels, "/")
			if len(f.topics) == 1 {
				groups[name] = name
			}
		}
	}
	return groups
}

// mergeBy rewrites each filter with the function levels, and merges the filters that become equal.
func mergeBy(all []filter, levels func(f *filter) []string) []filter {
	index := map[string]int{}
	var out []filter
	for i := range all {
		f := filter{levels(&all[i]), all[i].topics}
		key := strings.Join(f.levels, "/")
		if at, has := index[key]; has {
			out[at].topics = append(out[at].topics, f.topics...)
			continue
		}
		index[key] = len(out)
		out = append(out, f)
	}
	return out
}

// mergeSiblings merges filters that differ in only one level, by replacing that level with +. The parameter least is
// the minimum number of such filters needed for a merge.
func mergeSiblings(all []filter, least int) []filter {
	siblings := map[uint64]int{}
	for _, f := range all {
		for _, key := range siblingKeys(f.levels) {
			siblings[key]++
		}
	}
	return mergeBy(all, func(f *filter) []string {
		best := -1
		highest := least - 1
		for level, key := range siblingKeys(f.levels) {
			if n := siblings[key]; n > highest {
				best = level
				highest = n
			}
		}
		if best < 0 {
			return f.levels
		}
		levels := slices.Clone(f.levels)
		levels[best] = "+"
		return levels
	})
}

// siblingKeys returns a hash for each of the first maxDepth levels. Two filters have the same hash at index i if they
// differ only in level i.
func siblingKeys(levels []string) []uint64 {
	all := uint64(len(levels))
	parts := make([]uint64, len(levels))
	for i, level := range levels {
		parts[i] = hash(level) * uint64(2*i+1)
		all ^= parts[i]
	}
	parts = parts[:min(len(parts), maxDepth)]
	for i := range parts {
		parts[i] = (all ^ parts[i]) + uint64(i)
	}
	return parts
}

// mergeTails merges filters that share the given number of leading levels, by replacing their other levels with #.
func mergeTails(all []filter, levels int) []filter {
	same := map[string]int{}
	head := func(f *filter) string { return strings.Join(f.levels[:min(levels, len(f.levels))], "/") }
	for i := range all {
		same[head(&all[i])]++
	}
	return mergeBy(all, func(f *filter) []string {
		if (len(f.levels) <= levels && f.levels[len(f.levels)-1] == "#") || same[head(f)] < 2 {
			return f.levels
		}
		return append(slices.Clone(f.levels[:min(levels, len(f.levels))]), "#")
	})
}
