package history

import (
	"cmp"
	"context"
	"slices"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/payload/sparkplug"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

type messagesIn struct {
	selection
	NewestFirst bool `query:"newest_first" doc:"Start with the newest message."`
	Total       bool `query:"total" doc:"Also count all messages in the period."`
	Payload     int  `query:"payload" doc:"Number of bytes to show of each payload. 0: all."`
	Decode      bool `query:"decode" doc:"Also decode Sparkplug B payloads."`
	api.Paging
}

// recordedCursor is the paging cursor for messages. It stores the query's time range, so that a range relative to the
// current time does not shift between pages.
type recordedCursor struct {
	After    uint64 // the number of the last message on the previous page
	From, To int64
}

// RecordedList is a list of messages of the history.
type RecordedList struct {
	api.Page[Recorded]
	Total      *int          `json:"total,omitempty" doc:"The number of messages in the period, if requested."`
	Excluded   bool          `json:"excluded,omitempty" doc:"The filter is a topic that the history does not record."`
	Incomplete string        `json:"incomplete,omitempty" doc:"Why messages from the period may be missing, here and in an export."`
	Gaps       []RecordedGap `json:"gaps,omitempty" doc:"Gaps that overlap the period."`
}

// Note returns a remark about the list, or "".
func (l RecordedList) Note() string {
	switch {
	case l.Excluded:
		return "the history does not record this topic; see history.topics and history.except"
	case l.Incomplete != "":
		return l.Incomplete
	case l.Total != nil:
		return "the period has " + phrase.Count(*l.Total, "message")
	case slices.ContainsFunc(l.Items, func(r Recorded) bool { return r.Base64 != "" }):
		return "some payloads are not text; only --json and --format show them, in base64"
	}
	return ""
}

func (a *API) listMessages(ctx context.Context, s *api.Server, in *messagesIn) (page RecordedList, _ error) {
	h, q, err := in.open(a)
	at, wrong := api.ParseCursor[recordedCursor](in.Cursor)
	if in.Cursor != "" && at.After == 0 {
		wrong = api.ErrCursor
	}
	if err := cmp.Or(err, wrong); err != nil {
		return page, err
	}
	if in.Payload < 0 {
		return page, api.BadRequest("payload: must not be negative", "")
	}
	if in.Cursor != "" {
		q.From = at.From
		q.To = at.To
	}
	var numbers []uint64
	page.Page, numbers, err = in.readPage(ctx, h, q, at.After)
	if err == nil && in.Decode {
		err = decodeSparkplug(ctx, s.Broker(), h, q, page.Items, numbers)
	}
	if err == nil && in.Total {
		page.Total = new(int)
		*page.Total, err = h.Count(ctx, q)
	}
	page.Excluded = a.Keeps != nil && !topic.HasWildcard(in.Filter) && !a.Keeps(in.Filter)
	page.Gaps, page.Incomplete = a.gaps(h, q)
	return page, err
}

// readPage returns the page that follows the message with the number previous, and the numbers of its messages.
func (in *messagesIn) readPage(
	ctx context.Context, h *recorder.Store, q recorder.Query, previous uint64,
) (page api.Page[Recorded], numbers []uint64, _ error) {
	read := h.Read
	if in.NewestFirst {
		read = h.ReadBackward
		q.Before = previous
	} else {
		q.After = previous
	}
	const maxBytes = 1 << 20 // of the messages in one answer, apart from the last
	size := 0
	err := read(ctx, q, func(r *recorder.Record) bool {
		if len(page.Items) == in.Limit || size > maxBytes {
			page.Next = api.FormatCursor(recordedCursor{numbers[len(numbers)-1], q.From, q.To})
			return false
		}
		shown := len(r.Payload)
		if in.Payload > 0 {
			shown = min(shown, in.Payload)
		}
		page.Items = append(page.Items, recordedUpTo(r, shown))
		numbers = append(numbers, r.Number)
		size += r.Size() - len(r.Payload) + shown
		return true
	})
	return page, numbers, err
}

// decodeSparkplug adds the metrics to the Sparkplug B messages of a page. It reads the page again in the order of
// arrival, because each birth may change the aliases.
func decodeSparkplug(ctx context.Context, b *broker.Broker, h *recorder.Store, q recorder.Query, page []Recorded, numbers []uint64) error {
	wanted := map[uint64]*Recorded{}
	t := table{broker: b, birthTopics: recorder.TopicSet{}}
	period := recorder.Query{Filter: q.Filter, From: q.To, To: q.From}
	for i, m := range page {
		if name, ok := sparkplug.ParseTopic(m.Topic); ok {
			wanted[numbers[i]] = &page[i]
			t.birthTopics[name.Birth()] = true
			period.From = min(period.From, m.At.UnixMilli())
			period.To = max(period.To, m.At.UnixMilli())
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	return t.read(ctx, h, period, func(r *recorder.Record) bool {
		metrics := t.births.Readable(r.Topic, r.Payload)
		if m := wanted[r.Number]; m != nil && len(metrics) <= maxLastPayload {
			m.Sparkplug = string(metrics)
		}
		return true
	})
}
