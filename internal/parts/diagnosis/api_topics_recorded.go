package diagnosis

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
)

// The list of topics can include those that only the history knows. Finding them means reading the index of each file
// of the period, so all levels of the tree share one sorted list of their names.

const (
	// recordedFor is how long that list is used. It is below observedFor, so traffic supplies newer topics.
	recordedFor = 20 * time.Second
	// maxRecordedBytes limits the list, on a machine with enough memory. A name costs its bytes and nameOverhead.
	maxRecordedBytes = 64 << 20
	nameOverhead     = 40
)

// TopicSource calls yield at least once for each recorded topic that matches filter and had a message in the last
// period. It reports whether there is a history.
type TopicSource func(ctx context.Context, filter string, period time.Duration, yield func(name string)) (bool, error)

// recordedNames is a sorted list of topics that the history has, and that had no retained message when it was made.
type recordedNames struct {
	sorted       []string
	hasHistory   bool
	isIncomplete bool
}

func (r recordedNames) has(name string) bool {
	_, found := slices.BinarySearch(r.sorted, name)
	return found
}

// within returns the names that begin with a prefix, which is empty or ends with a slash.
func (r recordedNames) within(prefix string) []string {
	if prefix == "" {
		return r.sorted
	}
	from, _ := slices.BinarySearch(r.sorted, prefix)
	to, _ := slices.BinarySearch(r.sorted, strings.TrimSuffix(prefix, "/")+"0") // 0 follows the slash
	return r.sorted[from:to]
}

// count returns the number of topics at and below a level.
func (r recordedNames) count(level string) int {
	n := len(r.within(level + "/"))
	if r.has(level) {
		n++
	}
	return n
}

// recordedCache holds the names for the tree for a short time.
type recordedCache struct {
	mu     sync.Mutex
	period time.Duration // 0 if it holds none
	names  recordedNames
}

// recordedNames returns the topics of the history that the request of t needs.
func (a *API) recordedNames(ctx context.Context, t *topicLister) (recordedNames, error) {
	switch {
	case a.Recorded == nil || t.in.Recorded <= 0:
		return recordedNames{}, nil
	case t.in.Filter+t.in.Search != "":
		return t.readRecorded(ctx, a.Recorded)
	}
	c := &a.recorded
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.period != t.in.Recorded {
		names, err := t.readRecorded(ctx, a.Recorded)
		if err != nil || !names.hasHistory {
			return names, err
		}
		c.names = names
		c.period = t.in.Recorded
		time.AfterFunc(recordedFor, c.clear)
	}
	return c.names, nil
}

func (c *recordedCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.names = recordedNames{}
	c.period = 0
}

// readRecorded reads the names that match the filter and the search, as far as they fit into memory.
func (t *topicLister) readRecorded(ctx context.Context, source TopicSource) (names recordedNames, err error) {
	filter := t.in.Filter
	if filter == "" {
		filter = "#"
	}
	room := budget.OfProgram().Share(maxRecordedBytes)
	found := map[string]bool{}
	names.hasHistory, err = source(ctx, filter, t.in.Recorded, func(name string) {
		switch {
		case found[name] || !t.selects(name):
		case room <= 0:
			names.isIncomplete = true
		default:
			found[strings.Clone(name)] = true
			room -= int64(len(name) + nameOverhead)
		}
	})
	maps.DeleteFunc(found, func(name string, _ bool) bool { return t.b.RetainedLevel(name).Message != nil })
	names.sorted = slices.Sorted(maps.Keys(found))
	return names, err
}

// recordedRows returns the names of the rows that the history contributes: the topics that match, or the levels
// directly below t.in.Below.
func (t *topicLister) recordedRows() []string {
	if t.in.Filter+t.in.Search != "" {
		return t.recorded.sorted
	}
	var levels []string
	for rest := t.recorded.within(t.in.Below); len(rest) > 0; {
		level, _, isBranch := strings.Cut(rest[0][len(t.in.Below):], "/")
		level = rest[0][:len(t.in.Below)+len(level)]
		levels = append(levels, level)
		if isBranch {
			rest = rest[len(t.recorded.within(level+"/")):]
		} else {
			rest = rest[1:]
		}
	}
	return levels
}
