package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
)

// This file has the operation rollout, which sums up the outcomes of tracked messages for people.

const (
	// curvePoints limits the points of Rollout.Curve.
	curvePoints = 200
	// withdrawn is the state that a rollout sets apart from the other drops.
	withdrawn = "withdrawn"
)

type rolloutIn struct {
	Tracked
	State string `query:"state" def:"all" enum:"all,waiting,acknowledged,rejected,sent,dropped,withdrawn" doc:"Only list recipients in this state."`
	Match string `query:"match" doc:"Only list the clients of the device with this name, and those whose ID contains this text, ignoring case."`
	Window
}

// Rollout shows how far tracked messages have come.
type Rollout struct {
	Counts     outcome.Counts     `json:"counts" doc:"All recipients by state. Here, dropped leaves out the withdrawn messages."`
	Withdrawn  int                `json:"withdrawn" doc:"Recipients from which a message was withdrawn, or for which a newer one replaced it."`
	Curve      []CurvePoint       `json:"curve" doc:"How the acknowledgements add up, from the time when the first message was published."`
	Total      int                `json:"total" doc:"Number of recipients in the list, on all its pages."`
	Items      []RolloutRecipient `json:"items" doc:"The refusals first. Then the newest message comes first, with its recipients by name."`
	Incomplete bool               `json:"incomplete" doc:"Final outcomes may be missing from the list and the curve, because of outcomes.keep or outcomes.max_size."`
}

// RolloutRecipient is an outcome in the list of a rollout.
type RolloutRecipient outcome.Outcome

// Note returns the counts, for a terminal.
func (r Rollout) Note() string {
	if r.Withdrawn == 0 {
		return DescribeCounts(r.Counts)
	}
	return strings.TrimPrefix(fmt.Sprint(DescribeCounts(r.Counts), ", ", r.Withdrawn, " withdrawn"), ", ")
}

// CurvePoint is the number of acknowledgements up to a time.
type CurvePoint struct {
	At           time.Time `json:"at"`
	Acknowledged int       `json:"acknowledged"`
}

func rollout(ctx context.Context, s *Server, in *rolloutIn) (out Rollout, err error) {
	ledger, selection, err := in.ledger(ctx, s)
	if err != nil {
		return out, err
	}
	matches := s.clientMatcher(ctx, in.Match)
	list := TopN[outcome.Entered]{N: in.Offset + in.Limit, Compare: refusalsFirst}
	var first int64
	var acknowledged []int64
	page := ledger.Visit(selection, func(r outcome.Entered) {
		first = r.Head.Published // the oldest comes last
		state := r.State.String()
		switch {
		case r.State == outcome.Acknowledged:
			acknowledged = append(acknowledged, r.Closed)
		case r.State == outcome.Dropped && (r.Reason == outcome.Reason(event.DropWithdrawn) || r.Reason == outcome.Replaced):
			state = withdrawn
			out.Withdrawn++
		}
		if r.State != outcome.Unmatched && (in.State == "all" || in.State == state) && matches(r.Client) {
			out.Total++
			list.Add(r)
		}
	})
	out.Counts = page.Counts
	out.Counts.Dropped -= out.Withdrawn
	out.Incomplete = page.Incomplete
	out.Curve = curveOf(first, acknowledged)
	out.Items = []RolloutRecipient{}
	for _, r := range WindowOf(in.Window, list.Sorted()) {
		out.Items = append(out.Items, RolloutRecipient(r.Outcome()))
	}
	return out, nil
}

// clientMatcher returns a test for the clients that a search finds.
func (s *Server) clientMatcher(ctx context.Context, text string) func(client string) bool {
	if text == "" {
		return func(string) bool { return true }
	}
	ofDevice := map[string]bool{}
	if s.o.ClientsOfDevice != nil {
		clients, _ := s.o.ClientsOfDevice(ctx, s, text)
		for _, client := range clients {
			ofDevice[client] = true
		}
	}
	text = strings.ToLower(text)
	return func(client string) bool { return ofDevice[client] || strings.Contains(strings.ToLower(client), text) }
}

func refusalsFirst(a, b outcome.Entered) int {
	if isRefusal := a.State == outcome.Rejected; isRefusal != (b.State == outcome.Rejected) {
		if isRefusal {
			return -1
		}
		return 1
	}
	return cmp.Or(b.Head.ID.Compare(a.Head.ID), cmp.Compare(a.Client, b.Client))
}

// curveOf adds up the acknowledgements. All times are in Unix milliseconds, and from is 0 if there is no message.
func curveOf(from int64, acknowledged []int64) []CurvePoint {
	if from == 0 {
		return []CurvePoint{}
	}
	slices.Sort(acknowledged)
	curve := []CurvePoint{{At: time.UnixMilli(from).UTC()}}
	step := len(acknowledged)/curvePoints + 1
	for i, at := range acknowledged {
		if i%step == 0 || i == len(acknowledged)-1 {
			curve = append(curve, CurvePoint{time.UnixMilli(max(at, from)).UTC(), i + 1})
		}
	}
	return curve
}
