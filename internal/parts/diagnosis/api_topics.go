package diagnosis

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// TopicInfo describes a level of the topic tree. It may be a topic itself, a prefix of other topics, or both.
type TopicInfo struct {
	Topic    string    `json:"topic" doc:"The topic name up to this level."`
	Topics   int       `json:"topics" doc:"Number of topics with this prefix, including the topic itself, that have a retained, recent or recorded message."`
	Branch   bool      `json:"branch,omitempty" show:"json" doc:"Some of these topics are on deeper levels."`
	Past     bool      `json:"past,omitempty" show:"json" doc:"None of these topics is in use: only the history has them, or their retained messages were deleted."`
	Rate     float64   `json:"rate" doc:"Messages per second to these topics, averaged since collected_since, over at most the last minute."`
	Retained bool      `json:"retained" doc:"The topic itself has a retained message."`
	Since    time.Time `json:"since,omitzero" doc:"When the last message on the topic itself was published. Absent: none is known."`
	Client   string    `json:"client_id,omitempty" wide:"1" doc:"The client that published it, if known."`
	QoS      int       `json:"qos" wide:"1"`
	Size     int       `json:"size" unit:"bytes" doc:"Payload size in bytes."`
	Payload  *string   `json:"payload,omitempty" doc:"The start of the payload, if it is UTF-8."`
	Base64   string    `json:"payload_base64,omitempty" wide:"1" doc:"The start of the payload in base64, if it is not UTF-8."`
}

// Sample says how traffic was collected.
type Sample struct {
	Begin   time.Time `json:"collected_since" doc:"Traffic is collected from the first request until half a minute after the last one."`
	Sampled int       `json:"sampled" doc:"1: all messages were counted. n: there were too many, so one in n was counted, and rates are estimates."`
}

func sampleNote(s Sample) string {
	age := time.Since(s.Begin)
	if age < time.Second {
		return "rates are collected from now on: repeat the command, or use --watch"
	}
	var notes []string
	if age < traffic.Period {
		notes = append(notes, fmt.Sprintf("rates cover only the last %v", age.Truncate(time.Second)))
	}
	if s.Sampled > 1 {
		notes = append(notes, fmt.Sprintf("rates are estimated from one in %d messages", s.Sampled))
	}
	return strings.Join(notes, "; ")
}

// TopicList is a list of topics.
type TopicList struct {
	api.Page[TopicInfo]
	Sample
	Others     float64 `json:"others_rate" doc:"Messages per second to other topics on this level that exceeded the tracking capacity."`
	Total      int     `json:"total,omitempty" doc:"With total: the number of topics on all levels, without $SYS."`
	History    bool    `json:"history,omitempty" doc:"With recorded: the broker has a history."`
	Incomplete bool    `json:"incomplete,omitempty" doc:"The history has more topics than fit into memory. A search finds the others."`
}

// Note returns a remark about the list, or "".
func (l TopicList) Note() string { return sampleNote(l.Sample) }

type topicsIn struct {
	Below    string        `query:"below" use:"arg" doc:"List the levels below this one, such as home/kitchen. Empty: the top level."`
	Filter   string        `query:"filter" doc:"List the topics that match this topic filter instead."`
	Search   string        `query:"search" doc:"List the topics whose names contain all of these words instead, ignoring case."`
	Sort     string        `query:"sort" def:"name" enum:"name,rate" doc:"Sort order. With rate, the busiest come first."`
	Payload  int           `query:"payload" def:"128" doc:"Number of bytes to show of each payload, up to 1024."`
	Recorded time.Duration `query:"recorded" doc:"Also list the topics that the history has for this period, such as 24h."`
	Total    bool          `query:"total" doc:"Also count all topics."`
	api.Paging
}

func (a *API) topics(ctx context.Context, s *api.Server, in *topicsIn) (list TopicList, err error) {
	if in.Payload < 0 || in.Payload > traffic.MaxValue {
		return list, api.BadRequest("payload: must be 0 to 1024", "the retained command shows complete payloads")
	}
	from, err := api.ParseCursor[api.ListCursor](in.Cursor)
	if err != nil {
		return list, err
	}
	if in.Below != "" && in.Filter+in.Search != "" {
		return list, api.BadRequest("below cannot be combined with filter or search", "use only one")
	}
	if in.Total && in.Below+in.Filter+in.Search != "" {
		return list, api.BadRequest("total cannot be combined with below, filter or search", "use only one")
	}
	if in.Filter != "" {
		if err := api.CheckFilter(in.Filter); err != nil {
			return list, err
		}
	} else if in.Below != "" && !strings.HasSuffix(in.Below, "/") {
		in.Below += "/"
	}
	t := topicLister{b: s.Broker(), in: in, from: from, words: strings.Fields(strings.ToLower(in.Search))}
	if t.recorded, err = a.recordedNames(ctx, &t); err != nil {
		return list, err
	}
	list.History = t.recorded.hasHistory
	list.Incomplete = t.recorded.isIncomplete
	list.Sample = a.traffic.collected(func(now time.Time, c *traffic.Collector) {
		if in.Filter != "" || in.Search != "" {
			list.Page = t.merge(c, c.All(now, t.selects), t.matching)
			return
		}
		busy, others := c.Topics(now, in.Below)
		list.Page = t.merge(c, busy, t.below)
		list.Others = api.Rounded(others.Messages)
		if in.Total {
			list.Total = t.total(now, c)
		}
	})
	return list, ctx.Err()
}

// topicLister merges three sources into one list: recent traffic, retained messages and the history.
type topicLister struct {
	b     *broker.Broker
	in    *topicsIn
	words []string       // of the search, in lower case
	from  api.ListCursor // the last topic of the page before; its ID is empty if there is none

	recorded recordedNames
}

// topicRow is a topic together with its sort key.
type topicRow struct {
	api.ListCursor // the rate, or 0 if it does not matter, and the place among the siblings
	seen           *traffic.Topic
	kept           broker.RetainedLevel
}

// merge returns one page of topics. The parameter busy holds the topics with recent traffic. The
// function quiet yields the topics with retained messages in sorted order, starting after a given position.
func (t *topicLister) merge(
	c *traffic.Collector, busy []traffic.Topic, quiet func(after string, yield func(broker.RetainedLevel) bool),
) (page api.Page[TopicInfo]) {
	var rows []topicRow
	known := map[string]bool{}
	for i := range busy {
		if t.hides(busy[i].Name) {
			continue
		}
		x := topicRow{seen: &busy[i], kept: t.b.RetainedLevel(busy[i].Name)}
		x.ID = x.kept.Place()
		if t.in.Sort == "rate" {
			x.Key = int64(math.Ceil(1000 * api.Rounded(x.seen.Rates.Messages)))
		}
		known[x.seen.Name] = true
		if t.from.ID == "" || x.Compare(t.from) > 0 {
			rows = append(rows, x)
		}
	}
	after := ""
	n := 0
	if t.from.Key == 0 {
		after = t.from.ID
	}
	quiet(after, func(l broker.RetainedLevel) bool {
		if !known[l.Topic] && !t.hides(l.Topic) {
			rows = append(rows, topicRow{ListCursor: api.ListCursor{ID: l.Place()}, kept: l})
			known[l.Topic] = true
			n++
		}
		return n <= t.in.Limit // one more shows whether there is a next page
	})
	rows = append(rows, t.onlyRecorded(after, known)...)
	slices.SortFunc(rows, func(a, b topicRow) int { return a.Compare(b.ListCursor) })
	if len(rows) > t.in.Limit {
		rows = rows[:t.in.Limit]
		page.Next = rows[t.in.Limit-1].String()
	}
	for i := range rows {
		page.Items = append(page.Items, t.describe(c, &rows[i]))
	}
	return page
}

// onlyRecorded returns the first rows after a position that neither traffic nor a retained message supplies.
func (t *topicLister) onlyRecorded(after string, known map[string]bool) []topicRow {
	isFlat := t.in.Filter+t.in.Search != ""
	var places []string
	for _, name := range t.recordedRows() {
		if place := name + "/"; place > after && !known[name] && !t.hides(name) { // the place of a level without a retained message
			places = append(places, place)
		}
	}
	slices.Sort(places)
	var rows []topicRow
	for _, place := range slices.Compact(places) {
		kept := t.b.RetainedLevel(strings.TrimSuffix(place, "/"))
		if kept.Message == nil && (isFlat || kept.Topics == 0) {
			rows = append(rows, topicRow{ListCursor: api.ListCursor{ID: place}, kept: kept})
		}
		if len(rows) > t.in.Limit {
			break
		}
	}
	return rows
}

// total counts the topics of all three sources.
func (t *topicLister) total(now time.Time, c *traffic.Collector) int {
	counts := func(name string) bool { return !t.hides(name) && !strings.HasPrefix(name+"/", "$SYS/") }
	n := len(t.recorded.sorted)
	t.below("", func(l broker.RetainedLevel) bool {
		if counts(l.Topic) {
			n += l.Topics
		}
		return true
	})
	for _, x := range c.All(now, counts) {
		n += t.correction(x.Name, t.b.RetainedLevel(x.Name).Message != nil)
	}
	return n
}

// correction returns what a topic with recent traffic adds to the sum of the retained and the recorded topics.
func (t *topicLister) correction(name string, isRetained bool) int {
	switch isRecorded := t.recorded.has(name); {
	case isRetained && isRecorded:
		return -1
	case isRetained || isRecorded:
		return 0
	}
	return 1
}

// hides reports whether to omit a topic. Myelin's internal topics are omitted unless the request asks for them.
func (t *topicLister) hides(name string) bool {
	return ownclient.IsTopic(name) && !ownclient.IsTopic(t.in.Below+t.in.Filter)
}

// below yields the levels directly below t.in.Below that have retained messages.
func (t *topicLister) below(after string, yield func(broker.RetainedLevel) bool) {
	for {
		const atOnce = 256
		levels := t.b.RetainedLevels(t.in.Below, after, atOnce)
		for _, l := range levels {
			after = l.Place()
			if l.Topics > 0 && !yield(l) {
				return
			}
		}
		if len(levels) < atOnce {
			return
		}
	}
}

// selects reports whether a topic matches the filter and the search.
func (t *topicLister) selects(name string) bool {
	if t.in.Filter != "" && !topic.Match(t.in.Filter, name) {
		return false
	}
	return !slices.ContainsFunc(t.words, func(word string) bool { return !strings.Contains(strings.ToLower(name), word) })
}

// matching yields the retained messages that match the filter and the search.
func (t *topicLister) matching(after string, yield func(broker.RetainedLevel) bool) {
	if t.in.Filter != "" && !topic.HasWildcard(t.in.Filter) { // it may be below $SYS
		if l := t.b.RetainedLevel(t.in.Filter); l.Message != nil && after == "" && t.selects(l.Topic) {
			yield(l)
		}
		return
	}
	_ = t.b.Retained(t.in.Filter, after, func(m broker.RetainedInfo) bool { // the filter is valid
		return !t.selects(m.Topic) || yield(broker.RetainedLevel{Topic: m.Topic, Topics: 1, Message: &m})
	})
}

func (t *topicLister) describe(c *traffic.Collector, r *topicRow) TopicInfo {
	x := TopicInfo{Topic: r.kept.Topic, Retained: r.kept.Message != nil, Past: r.kept.Topics == 0}
	x.Topics = r.kept.Topics + t.recorded.count(x.Topic)
	if r.seen != nil {
		x.Rate = api.Rounded(r.seen.Rates.Messages)
		c.Each(x.Topic, func(name string, last *traffic.Value) {
			x.Topics += t.correction(name, t.b.RetainedLevel(name).Message != nil)
			x.Past = x.Past && last.Retain
		})
		x.Past = x.Past && x.Topics > 0 // otherwise the collector had no room for them
	}
	own := 0
	if x.Retained || t.recorded.has(x.Topic) || (r.seen != nil && r.seen.Last != nil) {
		own = 1
	}
	x.Branch = x.Topics > own
	var payload []byte
	switch {
	case r.seen != nil && r.seen.Last != nil:
		m := r.seen.Last
		x.Since = m.At.UTC().Truncate(time.Second)
		x.Client = m.Client
		x.QoS = int(m.QoS)
		x.Size = m.Size
		payload = m.Payload
	case r.kept.Message != nil:
		m := r.kept.Message
		x.Since = m.Since
		x.QoS = int(m.QoS)
		x.Size = m.Size
		payload = m.Message().Payload
	default:
		return x
	}
	x.Payload, x.Base64 = api.TextOrBase64(payload[:min(len(payload), t.in.Payload)], x.Size)
	return x
}
