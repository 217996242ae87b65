package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
)

// Tracked contains the parameters that select tracked messages.
type Tracked struct {
	ID     string `query:"id" doc:"Only the message with this ID."`
	Filter string `query:"filter" doc:"Only messages whose topic matches this filter. Write the topic of the command, without $outcomes/."`
}

func (in Tracked) selection() (s outcome.Selection, err error) {
	s.Filter = in.Filter
	if in.ID != "" {
		if err := s.ID.UnmarshalText([]byte(strings.TrimSpace(in.ID))); err != nil || s.ID == (outcome.ID{}) {
			return s, BadRequest(fmt.Sprintf("id: %.100q is not the ID of a message", in.ID), "an ID has 32 hexadecimal digits")
		}
	}
	if plain, isPrefixed := strings.CutPrefix(in.Filter, outcome.Prefix); isPrefixed {
		return s, BadRequest("filter: it selects commands, not the topics of their outcomes", fmt.Sprintf("write %.100q", plain))
	}
	if in.Filter != "" {
		err = CheckFilter(in.Filter)
	}
	return s, err
}

// ledger returns the ledger and the selection. It fails if the message with the given ID is unknown.
func (in Tracked) ledger(ctx context.Context, s *Server) (*outcome.Ledger, outcome.Selection, error) {
	selection, err := in.selection()
	if err != nil {
		return nil, selection, err
	}
	ledger, err := privileged.Of(s.o.Broker).Outcomes(ctx)
	if err == nil {
		err = s.restrict(ctx, &selection, ledger)
	}
	byID := outcome.Selection{ID: selection.ID, Topics: selection.Topics}
	if err == nil && in.ID != "" && len(ledger.Summaries(byID, outcome.ID{}, 1)) == 0 {
		const hint = "outcomes are kept for outcomes.keep, within outcomes.max_size"
		err = NotFound("there is no tracked message "+selection.ID.String(), hint)
	}
	return ledger, selection, err
}

type outcomesIn struct {
	Tracked
	Client string `query:"client" doc:"Only this recipient."`
	State  string `query:"state" doc:"Only list recipients in these states, separated by commas: waiting, acknowledged, rejected, sent, dropped or unmatched. The counts stay the same."`
	Paging
}

// Outcomes is a page of the recipients of tracked messages.
type Outcomes struct {
	Counts outcome.Counts `json:"counts" doc:"All selected recipients by state, on any page."`
	Page[outcome.Outcome]
	Incomplete bool `json:"incomplete" doc:"Final outcomes may be missing from the list, because of outcomes.keep or outcomes.max_size. The counts of one message stay complete."`
}

// Note returns the counts, for a terminal.
func (o Outcomes) Note() string {
	if o.Counts == (outcome.Counts{}) {
		return "no tracked message matches; `track: true` in the setting messages, or `publish --track`, tracks a message"
	}
	if o.Incomplete {
		return DescribeCounts(o.Counts) + "; older outcomes have been deleted, so the list may be incomplete"
	}
	return DescribeCounts(o.Counts)
}

// DescribeCounts lists the states that have recipients.
func DescribeCounts(c outcome.Counts) string {
	var parts []string
	for state, n := range []int{c.Waiting, c.Acknowledged, c.Rejected, c.Sent, c.Dropped, c.Unmatched} {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", outcome.State(state)))
		}
	}
	return strings.Join(parts, ", ")
}

func outcomes(ctx context.Context, s *Server, in *outcomesIn) (out Outcomes, err error) {
	q := outcome.Query{Client: in.Client, Limit: in.Limit}
	if q.After, err = ParseCursor[outcome.Key](in.Cursor); err != nil {
		return out, err
	}
	if q.States, err = parseStates(in.State); err != nil {
		return out, err
	}
	ledger, selection, err := in.ledger(ctx, s)
	if err != nil {
		return out, err
	}
	q.Selection = selection
	page := ledger.Query(q)
	out = Outcomes{Counts: page.Counts, Page: Page[outcome.Outcome]{Items: page.Items}, Incomplete: page.Incomplete}
	if page.Next != (outcome.Key{}) {
		out.Next = FormatCursor(page.Next)
	}
	return out, nil
}

func parseStates(list string) (states []outcome.State, err error) {
	if list == "" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		state, ok := outcome.ParseState(strings.ToLower(strings.TrimSpace(name)))
		if !ok {
			return nil, BadRequest(fmt.Sprintf("state: %.100q is not a state", name),
				"use waiting, acknowledged, rejected, sent, dropped or unmatched")
		}
		states = append(states, state)
	}
	return states, nil
}

type trackedIn struct {
	Tracked
	Paging
}

// TrackedMessage is a tracked message, with the number of its recipients in each state.
type TrackedMessage struct {
	ID        string    `json:"id"`
	Topic     string    `json:"topic"`
	Published time.Time `json:"published"`
	Sender    string    `json:"sender,omitempty" wide:"1" doc:"Client ID of the publisher, or $api/ and the name of a caller of the API."`
	outcome.Counts
}

func trackedMessages(ctx context.Context, s *Server, in *trackedIn) (page Page[TrackedMessage], err error) {
	before, err := ParseCursor[outcome.ID](in.Cursor)
	if err != nil {
		return page, err
	}
	ledger, selection, err := in.ledger(ctx, s)
	if err != nil {
		return page, err
	}
	all := ledger.Summaries(selection, before, in.Limit+1)
	if len(all) > in.Limit {
		all = all[:in.Limit]
		page.Next = FormatCursor(all[in.Limit-1].ID)
	}
	for _, m := range all {
		page.Items = append(page.Items, TrackedMessage{
			ID: m.ID.String(), Topic: m.Topic, Published: time.UnixMilli(m.Published).UTC(), Sender: m.Sender, Counts: m.Counts,
		})
	}
	return page, nil
}

type withdrawTrackedIn struct {
	Tracked
	DryRun       bool `query:"dry_run" doc:"Only show what would be withdrawn."`
	KeepRetained bool `query:"keep_retained" doc:"Keep the retained copies, so that later subscribers still get them."`
}

// WithdrawnTracked counts the recipients from which tracked messages were withdrawn, or would be in a dry run.
type WithdrawnTracked struct {
	Count     int  `json:"count" doc:"Recipients that do not get the message."`
	Underway  int  `json:"underway" doc:"Recipients to which it was already on its way. It stays until they acknowledge it."`
	Uncertain int  `json:"uncertain" doc:"How many of count may have received it already, without acknowledging it."`
	Retained  int  `json:"retained" doc:"Retained copies that were deleted. Subscribers get no empty message."`
	Untracked int  `json:"untracked,omitempty" doc:"Recipients that had used up their share of the outcomes. The message stays in their queues."`
	DryRun    bool `json:"dry_run" doc:"Nothing was changed."`

	RetainedTopics []string `json:"retained_topics,omitempty" doc:"In a dry run, the topics of the first 1000 retained copies."`
}

// maxRetainedTopics limits WithdrawnTracked.RetainedTopics.
const maxRetainedTopics = 1000

func withdrawTracked(ctx context.Context, s *Server, in *withdrawTrackedIn) (WithdrawnTracked, error) {
	if in.ID == "" && in.Filter == "" {
		return WithdrawnTracked{}, BadRequest("id or filter is missing", "the filter # selects all tracked messages")
	}
	selection, err := in.selection()
	if SenderOf(ctx).Role == User {
		_, selection, err = in.ledger(ctx, s)
	}
	if err != nil {
		return WithdrawnTracked{}, err
	}
	selection.SparesRetained = in.KeepRetained
	w, err := privileged.Of(s.o.Broker).WithdrawTracked(ctx, selection, in.DryRun)
	if err == nil && w == (outcome.Withdrawal{}) {
		_, _, err = in.ledger(ctx, s) // the ID may be unknown
	}
	out := WithdrawnTracked{
		Count: w.Count, Underway: w.Underway, Uncertain: w.Uncertain, Retained: w.Retained, Untracked: w.Untracked, DryRun: in.DryRun,
	}
	if in.DryRun && w.Retained > 0 {
		topics := privileged.Of(s.o.Broker).RetainedTracked(selection)
		out.RetainedTopics = topics[:min(len(topics), maxRetainedTopics)]
	}
	return out, err
}

// Text formats the result for a terminal.
func (w WithdrawnTracked) Text() string {
	withdrew := "Withdrew"
	deleted := "Deleted"
	if w.DryRun {
		withdrew = "Would withdraw"
		deleted = "Would delete"
	}
	var text strings.Builder
	if w.Count == 0 {
		text.WriteString("No tracked message that matches is waiting in a queue.\n")
	} else {
		fmt.Fprintf(&text, "%s %s.\n", withdrew, phrase.Count(w.Count, "waiting message"))
	}
	if w.Uncertain > 0 {
		fmt.Fprintf(&text, "Their clients may have received %d of them already, without acknowledging them.\n", w.Uncertain)
	}
	if w.Retained > 0 {
		fmt.Fprintf(&text, "%s %s.\n", deleted, phrase.Plural(w.Retained, "retained copy", "retained copies"))
	}
	for _, name := range w.RetainedTopics {
		fmt.Fprintf(&text, "  %s\n", fault.Quote(name))
	}
	if w.Underway > 0 {
		fmt.Fprintf(&text, "%s already on the way, and cannot be withdrawn.\n", phrase.Plural(w.Underway, "message is", "messages are"))
	}
	if w.Untracked > 0 {
		fmt.Fprintf(&text, "%s not tracked, and may still wait; `myelin ctl client withdraw` reaches those.\n",
			phrase.Plural(w.Untracked, "copy is", "copies are"))
	}
	return text.String()
}
