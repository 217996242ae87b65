package devices

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

type timelineIn struct {
	deviceIn
	Period time.Duration `query:"period" def:"24h" doc:"How far back it reaches, up to 366d."`
	All    bool          `query:"all" doc:"Show all values, also settings and such as the uptime; at most 200."`
}

// DeviceTimeline has the connections and the values of a device on one time axis.
type DeviceTimeline struct {
	From       time.Time      `json:"from"`
	To         time.Time      `json:"to"`
	History    bool           `json:"history" doc:"The broker keeps a history. Otherwise there are only retained messages, and those that came since the last request."`
	Line       *DeviceLine    `json:"line,omitempty" doc:"Absent if the history does not have its connections."`
	Values     []DeviceSeries `json:"values" doc:"At most six, unless all is set. Alarms come first."`
	Total      int            `json:"total" doc:"Number of all values."`
	Incomplete string         `json:"incomplete,omitempty" doc:"Why something may be missing."`
}

const (
	maxValues     = 6
	longestPeriod = 366 * day
	// A chart uses every message until it has exactMessages. After that it takes at most sampledMessages more from each
	// topic, evenly spaced in time.
	exactMessages, sampledMessages = 20_000, 3000
)

func (a *API) timeline(request context.Context, s *api.Server, in *timelineIn) (DeviceTimeline, error) {
	now := time.Now().UTC()
	t := DeviceTimeline{From: now.Add(-in.Period), To: now, Values: []DeviceSeries{}}
	if in.Period < time.Second || in.Period > longestPeriod {
		return t, api.BadRequest("period: must be 1s to 366d", "for example: 24h")
	}
	r, e, err := a.find(request, s, in.Device)
	if err != nil || s.Broker() == nil {
		return t, err
	}
	row := r.row(e, false)
	a.describeWatched([]*DeviceRow{&row})
	x := r.valueSubject(e, row.Topic)
	c := &chart{hasLeft: e.hasLeft()}
	if h := a.recorded(); h != nil {
		ctx, cancel := context.WithTimeout(request, longRead)
		defer cancel()
		t.History = true
		c.step = max(in.Period.Milliseconds()/maxPoints, 1)
		t.Incomplete, err = tooSlow(request, a.readChart(ctx, h, x, c, t.From, now))
		t.Line = x.line(t.From, now)
		if c.newest.After(now) {
			t.To = c.newest
		}
		t.Incomplete = cmp.Or(t.Incomplete, a.history.Incomplete(h, t.From, t.To))
	} else {
		for _, m := range a.live.follow(s.Broker(), x) {
			c.add(&m)
		}
	}
	if !t.History || len(c.series) == 0 {
		c.step = 0
		a.addRetained(s.Broker(), x, c, a.recentTopics(s.Broker()))
	}
	t.Values = c.ranked(e.definition())
	t.Total = len(t.Values)
	if !in.All {
		t.Values = best(t.Values, maxValues)
	}
	if e.source != fromZigbee {
		for i, v := range t.Values {
			t.Values[i].Usual = api.Seconds(regularPeriod(v.updates, now).Round(time.Second))
		}
	}
	return t, err
}

// readChart reads a device's connections and messages since the given time. If these contain no values, the chart gets
// the latest values from before that time.
func (a *API) readChart(ctx context.Context, h *recorder.Store, x *subject, c *chart, from, now time.Time) error {
	if err := a.trace(ctx, []*subject{x}, from); err != nil {
		return err
	}
	of := newSenders()
	taken := map[string]int64{}
	x.addMessages(of)
	if len(of.Clients)+len(of.Topics) == 0 {
		return nil
	}
	distance := now.Sub(from).Milliseconds() / sampledMessages
	err := h.ReadBack(ctx, recorder.Period{From: from}, of, func(m *recorder.Record) bool {
		last, known := taken[m.Topic]
		wanted := len(taken) < maxSeries*10 // a new topic needs room
		if known {
			wanted = c.messages < exactMessages || max(last-m.Millis, m.Millis-last) >= distance
		}
		if wanted {
			taken[m.Topic] = m.Millis
			c.add(m)
		}
		return true
	})
	if err != nil || len(c.series) > 0 {
		return err
	}
	c.step = 0
	c.messages = 0
	return a.readLatest(ctx, map[*subject]*chart{x: c}, from)
}

// Text returns the answer for a terminal.
func (t DeviceTimeline) Text() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "NAME\tVALUE\tMIN\tMAX\tAT\tTOPIC")
	for _, v := range t.Values {
		span := "-\t-"
		if v.Min != nil {
			span = fmt.Sprint(*v.Min, "\t", *v.Max)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n",
			phrase.Printable(v.Name), phrase.Printable(v.spelledOut().Value), span,
			v.At.Format(time.RFC3339), phrase.Printable(v.Topic))
	}
	_ = w.Flush() // a Builder takes everything
	if t.Total > len(t.Values) {
		fmt.Fprintf(&text, "\n--all shows all %d values\n", t.Total)
	}
	if t.Line != nil {
		fmt.Fprintf(&text, "\nonline for %v %% of the time that is known\n", t.Line.Online)
		for _, g := range t.Line.Gaps {
			state := "offline"
			if g.Unknown {
				state = "unknown"
			}
			line := state + " from " + g.From.Format(time.RFC3339) + " to " + g.To.Format(time.RFC3339) + ": " + g.Cause
			fmt.Fprintln(&text, phrase.Printable(strings.TrimSuffix(line, ": ")))
		}
	}
	if t.Incomplete != "" {
		fmt.Fprintln(&text, "\nnote: "+t.Incomplete)
	}
	return text.String()
}
