package diagnosis

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/traffic"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// TopicField is the time series of one numeric field in a topic's payloads.
type TopicField struct {
	Topic  string       `json:"topic"`
	Field  string       `json:"field" doc:"Path of the number in a JSON or CBOR payload, such as a.b.0. Empty: the payload is a number."`
	Value  float64      `json:"value" doc:"The last value."`
	Points []TopicPoint `json:"points" doc:"Oldest first, at most 1024. If there are more messages, each point represents several." show:"json"`
}

// TopicPoint is a sample of a TopicField. It may summarize several values that arrived close together.
type TopicPoint struct {
	At    time.Time `json:"at"`
	Value float64   `json:"value" doc:"The last value."`
	Low   float64   `json:"low" doc:"The lowest value."`
	High  float64   `json:"high" doc:"The highest value."`
}

type topicHistoryIn struct {
	Filter string `query:"filter" use:"argreq" doc:"Topic name, or a topic filter for several topics."`
	Field  string `query:"field" doc:"Only this number, such as temperature or a.b.0. Empty: all numbers."`
	From   string `query:"from" doc:"Only points at or after this time, such as 2026-12-20T08:00:00Z."`
}

var errTooManyTopics = api.Problem{
	Status: http.StatusTooManyRequests, Detail: "history is already being collected for too many topics",
	Hint: "use one filter for several topics, or try again in five minutes",
}

func (a *API) topicHistory(_ context.Context, _ *api.Server, in *topicHistoryIn) (page api.Page[TopicField], err error) {
	from, err := api.ReadTime("from", in.From, time.Time{})
	if err := cmp.Or(api.CheckFilter(in.Filter), err); err != nil {
		return page, err
	}
	var lines []traffic.Line
	room := false
	a.traffic.collected(func(now time.Time, c *traffic.Collector) { lines, room = c.Follow(now, in.Filter, in.Field) })
	if !room {
		return page, errTooManyTopics
	}
	for _, l := range lines {
		page.Items = append(page.Items, FieldOf(l, from))
	}
	return page, nil
}

// FieldOf converts l to a TopicField, omitting the points before from.
func FieldOf(l traffic.Line, from time.Time) TopicField {
	x := TopicField{Topic: l.Topic, Field: l.Field, Value: l.Points[len(l.Points)-1].Last, Points: []TopicPoint{}}
	for _, p := range l.Points {
		if !p.At.Before(from) {
			x.Points = append(x.Points, TopicPoint{p.At.UTC().Truncate(time.Millisecond), p.Last, p.Low, p.High})
		}
	}
	return x
}
