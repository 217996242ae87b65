package forwards

import (
	"context"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// This file has the operations on the messages that a destination refuses: skip, list, retry and discard.

// StuckMessage is the first message of a sink's queue.
type StuckMessage struct {
	ID    string `json:"id" doc:"Identifies the message for forward-skip."`
	Topic string `json:"topic"`
	MessageDetails
}

// MessageDetails describes the payload and the origin of a message.
type MessageDetails struct {
	Payload string    `json:"payload,omitempty" doc:"First 1000 bytes of a text payload."`
	Base64  []byte    `json:"payload_base64,omitempty" wide:"1" doc:"First 1000 bytes of a binary payload."`
	Size    int       `json:"size" wide:"1" doc:"Payload size."`
	Client  string    `json:"client_id,omitempty" wide:"1" doc:"Publishing client."`
	Time    time.Time `json:"time" wide:"1" doc:"When the message was published."`
}

func detailsOf(payload []byte, client string, published time.Time) MessageDetails {
	d := MessageDetails{Size: len(payload), Client: api.Shorten(client), Time: published.UTC()}
	if utf8.Valid(payload) {
		d.Payload = api.Shorten(string(payload))
	} else {
		d.Base64 = payload[:min(len(payload), api.MaxListed)]
	}
	return d
}

// summary describes the message in one line.
func (d *MessageDetails) summary(topic string) string {
	text := fmt.Sprintf("%s, published at %s", topic, d.Time.Format(time.RFC3339))
	if d.Client != "" {
		text += " by " + d.Client
	}
	text += fmt.Sprintf(", %d bytes", d.Size)
	if d.Payload != "" {
		text += ": " + d.Payload
	}
	return phrase.Printable(text)
}

func describeStuck(m *forward.Message) *StuckMessage {
	return &StuckMessage{forward.QueuedID(m), api.Shorten(m.Topic), detailsOf(m.Payload, m.Client, m.Time)}
}

type skipIn struct {
	forwardIn
	ID string `query:"id" doc:"ID of the stuck message, from the list of forwards. If another message is first by now, nothing is skipped."`
}

// Skipped is the message that an operator has set aside.
type Skipped struct {
	Message RejectedMessage `json:"message"`
}

// Text returns the answer for a terminal.
func (s Skipped) Text() string {
	return "moved to the dead-letter queue: " + s.Message.summary(s.Message.Topic) + "\n"
}

func (a *API) skipMessage(ctx context.Context, _ *api.Server, in *skipIn) (Skipped, error) {
	if _, err := a.queue(in.Forward); err != nil {
		return Skipped{}, err
	}
	r, err := a.Set.Skip(ctx, in.Forward, in.ID)
	return Skipped{describeRejected(&r)}, asProblem(err)
}

// RejectedMessage is a message that is set aside.
type RejectedMessage struct {
	At     time.Time `json:"at" doc:"When the message was rejected."`
	Topic  string    `json:"topic"`
	Reason string    `json:"reason"`
	MessageDetails
	ID string `json:"id" wide:"1" doc:"Identifies the dead letter for forward-discard."`
}

func describeRejected(r *forward.Rejected) RejectedMessage {
	return RejectedMessage{
		At: r.At.UTC().Truncate(time.Second), Topic: api.Shorten(r.Message.Topic), Reason: r.Reason,
		MessageDetails: detailsOf(r.Message.Payload, r.Client, r.Time), ID: forward.RejectedID(r),
	}
}

// RejectedMessages has some of the messages that are set aside, oldest first.
type RejectedMessages struct {
	api.Page[RejectedMessage]
	Total  int `json:"total" doc:"Total number of dead letters. The list is limited to 1,000 messages or about 2 MiB."`
	Offset int `json:"offset,omitempty" doc:"Number of older dead letters that were skipped."`
}

// Note returns a remark if more dead letters follow, and otherwise "".
func (p RejectedMessages) Note() string {
	end := p.Offset + len(p.Items)
	if end >= p.Total {
		return ""
	}
	return fmt.Sprintf("showing %d to %d of %d; --offset %d lists the next, and a retry includes all", p.Offset+1, end, p.Total, end)
}

type rejectedIn struct {
	forwardIn
	Offset int `query:"offset" doc:"Skip this many of the oldest dead letters."`
	Count  int `query:"count" def:"1000" doc:"Maximum number of results, 1 to 1000."`
}

func (a *API) rejectedMessages(ctx context.Context, _ *api.Server, in *rejectedIn) (page RejectedMessages, _ error) {
	q, err := a.queue(in.Forward)
	switch {
	case err != nil:
		return page, err
	case in.Offset < 0:
		return page, api.BadRequest("offset: must not be negative", "")
	case in.Count < 1 || in.Count > 1000:
		return page, api.BadRequest("count: must be 1 to 1000", "use offset for more")
	}
	total := q.Status().Rejected // first, so that a new rejection does not make the list seem incomplete
	all, err := q.RejectedFrom(ctx, in.Offset, in.Count)
	for i := range all {
		page.Items = append(page.Items, describeRejected(&all[i]))
	}
	page.Offset = in.Offset
	page.Total = total
	if len(all) > 0 {
		page.Total = max(total, in.Offset+len(all))
	}
	return page, asProblem(err)
}

// Retried reports how many rejected messages were put back into the queue.
type Retried struct {
	Retried int `json:"retried"`
}

func retryMessages(ctx context.Context, _ *forward.Set, q *forward.Queue) (r Retried, err error) {
	r.Retried, err = q.Retry(ctx)
	return r, err
}

type discardIn struct {
	forwardIn
	Count  int    `query:"count" doc:"Delete this many dead letters, oldest first."`
	All    bool   `query:"all" doc:"Delete all dead letters that exist now."`
	Oldest string `query:"oldest" doc:"ID of the oldest dead letter. If another one is the oldest by now, nothing is deleted."`
}

// Discarded reports how many rejected messages were deleted.
type Discarded struct {
	Discarded int `json:"discarded"`
}

func (a *API) discardMessages(ctx context.Context, _ *api.Server, in *discardIn) (Discarded, error) {
	q, err := a.queue(in.Forward)
	if err != nil {
		return Discarded{}, err
	}
	if in.Count < 0 || in.All == (in.Count > 0) {
		return Discarded{}, api.BadRequest("give either a positive count or all",
			"the dead-letter queue has "+phrase.Count(q.Status().Rejected, "message")+"; for example, use --count 1 or --all")
	}
	limit := in.Count
	if in.All {
		limit = math.MaxInt
	}
	n, err := q.Discard(ctx, limit, in.Oldest)
	if err != nil && n > 0 {
		err = fmt.Errorf("stopped after %s: %w", phrase.Count(n, "message"), err)
	}
	return Discarded{n}, asProblem(err)
}
