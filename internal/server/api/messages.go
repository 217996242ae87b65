package api

import (
	"context"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/topic"
)

// Subscription is a client's subscription.
type Subscription struct {
	ClientID          string `json:"client_id"`
	Filter            string `json:"filter" doc:"The filter as the client sent it, including $share."`
	QoS               int    `json:"qos"`
	NoLocal           bool   `json:"no_local" wide:"1"`
	RetainAsPublished bool   `json:"retain_as_published" wide:"1"`
	RetainHandling    int    `json:"retain_handling" wide:"1"`
	ID                uint32 `json:"id,omitempty" doc:"Subscription identifier."`
}

type subscriptionsIn struct {
	Client string `query:"client" doc:"Only this client's subscriptions."`
	Topic  string `query:"topic" doc:"Only subscriptions that match this topic name."`
	Paging
}

func subscriptions(ctx context.Context, s *Server, in *subscriptionsIn) (page Page[Subscription], err error) {
	from, err := ParseCursor[ListCursor](in.Cursor)
	if err != nil {
		return page, err
	}
	full := false
	take := func(x broker.SubscriptionInfo) bool {
		f, err := topic.ParseFilter(x.Filter)
		matches := err == nil && (in.Topic == "" || topic.Match(f.Filter, in.Topic))
		onEarlierPage := x.ClientID == in.Client && x.Filter <= from.ID
		if !matches || onEarlierPage {
			return ctx.Err() == nil
		}
		if full = len(page.Items) == in.Limit; full {
			return false
		}
		page.Items = append(page.Items, Subscription{
			ClientID: x.ClientID, Filter: x.Filter, ID: x.ID, QoS: int(x.Options.QoS()), NoLocal: x.Options.NoLocal(),
			RetainAsPublished: x.Options.RetainAsPublished(), RetainHandling: int(x.Options.RetainHandling()),
		})
		return true
	}
	if in.Client != "" { // all are in one session, so the last filter is the cursor
		err := s.o.Broker.SubscriptionsOf(in.Client, take)
		if full {
			page.Next = ListCursor{ID: page.Items[in.Limit-1].Filter}.String()
		}
		return page, err
	}
	next, behind := s.o.Broker.Subscriptions(broker.SessionCursor(from.Key), from.ID, take)
	if next != 0 {
		page.Next = ListCursor{int64(next), behind}.String()
	}
	return page, ctx.Err()
}

// Retained is a retained message. The payload is in Payload if it is UTF-8, otherwise in Base64. If it is longer
// than requested, it is in neither, unless its beginning was requested.
type Retained struct {
	Topic   string    `json:"topic"`
	QoS     int       `json:"qos"`
	Since   time.Time `json:"since" doc:"When the message was published."`
	Expiry  int64     `json:"expiry,omitempty" unit:"seconds" doc:"Seconds until the message expires. Omitted if it never does."`
	Size    int       `json:"size" unit:"bytes" doc:"Payload size in bytes."`
	Payload *string   `json:"payload,omitempty" doc:"The payload, if it is UTF-8 and within the requested size limit."`
	Base64  string    `json:"payload_base64,omitempty" wide:"1" doc:"The payload in base64, if it is not UTF-8 and within the requested size limit."`
}

type retainedIn struct {
	Filter  string `query:"filter" use:"arg" doc:"Topic filter. Empty: all, including $ topics."`
	Payload int    `query:"payload" def:"1024" doc:"Maximum payload size to show, in bytes."`
	Cut     bool   `query:"cut" doc:"Show the beginning of a larger payload, instead of nothing."`
	Paging
}

func retained(ctx context.Context, s *Server, in *retainedIn) (page Page[Retained], err error) {
	from, err := ParseCursor[ListCursor](in.Cursor)
	if err != nil {
		return page, err
	}
	const maxBytes = 8 << 20 // bound for the payloads in one answer
	shown := 0
	err = s.o.Broker.Retained(in.Filter, from.ID, func(m broker.RetainedInfo) bool {
		if len(page.Items) == in.Limit || shown > maxBytes {
			page.Next = ListCursor{ID: page.Items[len(page.Items)-1].Topic}.String()
			return false
		}
		x := Retained{Topic: m.Topic, QoS: int(m.QoS), Since: m.Since, Expiry: Seconds(m.Expiry), Size: m.Size}
		if m.Size <= in.Payload || (in.Cut && in.Payload > 0) {
			n := min(m.Size, in.Payload)
			shown += n
			x.Payload, x.Base64 = TextOrBase64(m.Message().Payload[:n], m.Size)
		}
		page.Items = append(page.Items, x)
		return ctx.Err() == nil
	})
	if err != nil {
		return page, BadRequest(err.Error(), FilterHint)
	}
	return page, ctx.Err()
}

type clearIn struct {
	Filter string `query:"filter" use:"argreq" doc:"Topic filter."`
	AsOf   string `query:"as_of" doc:"Keep messages that were published at or after this time, such as the as_of of a dry run."`
	DryRun bool   `query:"dry_run" doc:"Only show what would be removed."`
}

// Removed is what was removed, or, in a dry run, what would be removed.
type Removed struct {
	Count  int       `json:"count"`
	Bytes  int64     `json:"bytes" unit:"bytes" doc:"Size of the payloads."`
	DryRun bool      `json:"dry_run" doc:"Nothing was changed."`
	Some   []string  `json:"some" doc:"The first 100 names."`
	AsOf   time.Time `json:"as_of,omitzero" show:"json" doc:"In a dry run, the time of the count. Pass it as as_of to remove nothing that was not counted."`
	Newer  int       `json:"newer,omitempty" show:"json" doc:"Retained messages that were kept because of as_of."`
}

func (r *Removed) add(name string, bytes int64) {
	r.Count++
	r.Bytes += bytes
	if len(r.Some) < 100 {
		r.Some = append(r.Some, name)
	}
}

// clearBatch is how many items are collected before they are removed.
const clearBatch = 1000

func clearRetained(ctx context.Context, s *Server, in *clearIn) (Removed, error) {
	if in.DryRun && in.AsOf == "" {
		return countRetained(ctx, s, in)
	}
	asOf, err := ReadTime("as_of", in.AsOf, time.Time{})
	if err != nil {
		return Removed{}, err
	}
	return clearRetainedAsOf(ctx, s, in, asOf)
}

// countRetained is a dry run that also finds the time of its count. Retained messages are dated in whole seconds, so
// if one is from the current second, it waits until that second is over.
func countRetained(ctx context.Context, s *Server, in *clearIn) (Removed, error) {
	asOf := time.Now().UTC().Truncate(time.Second)
	gone, err := clearRetainedAsOf(ctx, s, in, asOf)
	if err == nil && gone.Newer > 0 {
		asOf = time.Now().UTC().Truncate(time.Second).Add(time.Second)
		if err := clock.Sleep(ctx, time.Until(asOf)); err != nil {
			return gone, err
		}
		gone, err = clearRetainedAsOf(ctx, s, in, time.Time{})
	}
	gone.AsOf = asOf
	return gone, err
}

// clearRetainedAsOf removes the matching messages, except those that were published since asOf, if that is not zero.
func clearRetainedAsOf(ctx context.Context, s *Server, in *clearIn, asOf time.Time) (Removed, error) {
	gone := Removed{DryRun: in.DryRun, Some: []string{}}
	for after := ""; ; {
		var topics []string
		err := s.o.Broker.Retained(in.Filter, after, func(m broker.RetainedInfo) bool {
			// A message that is dated in the future is not new: the clock has been set back.
			if !asOf.IsZero() && !m.Since.Before(asOf) && time.Until(m.Since) <= time.Second {
				gone.Newer++
				return true
			}
			topics = append(topics, m.Topic)
			gone.add(m.Topic, int64(m.Size))
			return len(topics) < clearBatch
		})
		if err != nil {
			return gone, BadRequest(err.Error(), FilterHint)
		}
		if len(topics) > 0 && !in.DryRun {
			if err := s.o.Broker.ClearRetained(ctx, topics); err != nil {
				return gone, err
			}
		}
		if len(topics) < clearBatch || ctx.Err() != nil {
			return gone, ctx.Err()
		}
		after = topics[clearBatch-1]
	}
}

// FilterHint is the hint for an invalid topic filter.
const FilterHint = "for example: home/+/temperature or home/#"

// CheckFilter returns a Problem unless filter is a valid topic filter without $share.
func CheckFilter(filter string) error {
	if f, err := topic.ParseFilter(filter); err != nil || f.Share != "" {
		return BadRequest(fmt.Sprintf("%.100q is not a topic filter", filter), FilterHint)
	}
	return nil
}
