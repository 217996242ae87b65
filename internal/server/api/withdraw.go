package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

type withdrawIn struct {
	clientIn
	Topic          string `query:"topic" doc:"Only messages whose topic matches this filter."`
	Position       string `query:"position" doc:"Only the messages at these positions, separated by commas. A dry run lists them."`
	Through        int64  `query:"through" doc:"Only messages up to this position. With the value from a dry run, later messages stay."`
	DeleteRetained bool   `query:"delete_retained" doc:"Also delete the retained copies of these messages, for all subscribers. They get no empty message."`
	DryRun         bool   `query:"dry_run" doc:"Only show what would be removed."`
}

// Withdrawn is what was removed from a queue, or, in a dry run, what would be removed.
type Withdrawn struct {
	Count     int              `json:"count"`
	Bytes     int64            `json:"bytes" unit:"bytes" doc:"Size of the topics and payloads."`
	DryRun    bool             `json:"dry_run" doc:"Nothing was changed."`
	Through   int64            `json:"through,omitempty" doc:"The highest position among the messages."`
	Uncertain int              `json:"uncertain,omitempty" doc:"How many of the messages the client may have received already, without acknowledging them."`
	Messages  []WaitingMessage `json:"messages" doc:"The first 100 messages."`

	Underway         int              `json:"underway" doc:"Selected messages that were already on their way. They stay until the client acknowledges them."`
	UnderwayMessages []WaitingMessage `json:"underway_messages" doc:"The first 100 of those."`

	Retained       int      `json:"retained" doc:"Selected messages that are also retained, so that the client gets them whenever it subscribes. Without delete_retained, only the first 10,000 messages are checked."`
	RetainedTopics []string `json:"retained_topics" doc:"The first 100 of their topics."`
	DeleteRetained bool     `json:"delete_retained" doc:"Those retained copies were deleted, or would be."`
}

// WaitingMessage is a message that a client has yet to receive or to acknowledge.
type WaitingMessage struct {
	Position  int64     `json:"position,omitempty" doc:"Identifies the message, however the queue changes. Omitted if the message is not stored."`
	Published time.Time `json:"published"`
	Topic     string    `json:"topic" doc:"Truncated to 1000 bytes."`
	QoS       int       `json:"qos"`
	Payload   *string   `json:"payload,omitempty" doc:"The first 1024 bytes of the payload, if it is UTF-8."`
	Base64    string    `json:"payload_base64,omitempty" doc:"The same bytes in base64, if the payload is not UTF-8."`
}

func withdraw(ctx context.Context, s *Server, in *withdrawIn) (Withdrawn, error) {
	selection, err := in.selection()
	if err != nil {
		return Withdrawn{}, err
	}
	w, err := privileged.Of(s.o.Broker).Withdraw(ctx, in.ID, selection)
	switch {
	case errors.Is(err, broker.ErrNoSession) && strings.HasPrefix(in.ID, "$"):
		err = NotFound(fmt.Sprintf("there is no client %q", in.ID), "for a bridge or a sink, use `myelin ctl forward skip`")
	case errors.Is(err, broker.ErrNoSession):
		err = NotFound(fmt.Sprintf("the client %q has no session", in.ID), "`myelin ctl client list` lists the sessions")
	case errors.Is(err, broker.ErrConnected):
		err = Problem{Status: http.StatusServiceUnavailable, Detail: "the client has just connected to another node", Hint: "try again"}
	}
	return Withdrawn{
		Count: w.Count, Bytes: w.Bytes, DryRun: in.DryRun, Through: int64(w.Through), Uncertain: w.Uncertain,
		Messages: waitingMessages(w.Messages), Underway: w.Underway, UnderwayMessages: waitingMessages(w.UnderwayMessages),
		Retained: len(w.Retained), RetainedTopics: append([]string{}, w.Retained[:min(len(w.Retained), snapshot.MaxListed)]...),
		DeleteRetained: in.DeleteRetained,
	}, err
}

func (in *withdrawIn) selection() (snapshot.Selection, error) {
	const hint = "a dry run lists the messages with their positions"
	selection := snapshot.Selection{Filter: in.Topic, Through: uint64(in.Through), DryRun: in.DryRun, Unretain: in.DeleteRetained}
	if in.Through < 0 {
		return selection, BadRequest(fmt.Sprintf("through: %d is not a position", in.Through), hint)
	}
	if in.Topic != "" {
		if err := CheckFilter(in.Topic); err != nil {
			return selection, err
		}
	}
	if in.Position == "" {
		return selection, nil
	}
	for text := range strings.SplitSeq(in.Position, ",") {
		position, err := strconv.ParseUint(strings.TrimSpace(text), 10, 63)
		if err != nil || position == 0 {
			return selection, BadRequest(fmt.Sprintf("position: %.100q is not a position", text), hint)
		}
		if len(selection.Positions) == snapshot.MaxListed {
			return selection, BadRequest(fmt.Sprintf("position: more than %d are given", snapshot.MaxListed), "select by topic")
		}
		selection.Positions = append(selection.Positions, position)
	}
	return selection, nil
}

func waitingMessages(all []snapshot.Waiting) []WaitingMessage {
	messages := make([]WaitingMessage, len(all))
	for i, m := range all {
		x := WaitingMessage{Position: int64(m.Position), Published: m.At.UTC(), Topic: Shorten(m.Topic), QoS: int(m.QoS)}
		x.Payload, x.Base64 = TextOrBase64(m.Payload, m.Size)
		messages[i] = x
	}
	return messages
}

// Text formats the result for a terminal.
func (w Withdrawn) Text() string {
	var text strings.Builder
	switch {
	case w.Count == 0:
		text.WriteString("No waiting message matches.\n")
	case w.DryRun:
		fmt.Fprintf(&text, "Would withdraw %s:\n", phrase.Count(w.Count, "message"))
	default:
		fmt.Fprintf(&text, "Withdrew %s:\n", phrase.Count(w.Count, "message"))
	}
	writeWaiting(&text, w.Messages, w.Count)
	if w.DryRun && w.Through != 0 {
		fmt.Fprintf(&text, "To keep messages that arrive from now on, add --through %d.\n", w.Through)
	}
	if w.Uncertain > 0 {
		fmt.Fprintf(&text, "The client may have received %d of them already, without acknowledging them.\n", w.Uncertain)
	}
	if w.Underway > 0 {
		fmt.Fprintf(&text, "\n%s already on the way, and cannot be withdrawn:\n", phrase.Plural(w.Underway, "message is", "messages are"))
		writeWaiting(&text, w.UnderwayMessages, w.Underway)
	}
	w.writeRetained(&text)
	return text.String()
}

// writeRetained names the retained copies, and says whether they stay.
func (w Withdrawn) writeRetained(text *strings.Builder) {
	copies := phrase.Plural(w.Retained, "retained copy", "retained copies")
	switch {
	case w.Retained == 0:
		return
	case !w.DeleteRetained && w.DryRun:
		fmt.Fprintf(text, "\nThe client would still get %s when it subscribes. To delete them, add --delete-retained:\n", copies)
	case !w.DeleteRetained:
		fmt.Fprintf(text, "\nThe client still gets %s when it subscribes. See `myelin ctl retained remove`:\n", copies)
	case w.DryRun:
		fmt.Fprintf(text, "\nWould delete %s:\n", copies)
	default:
		fmt.Fprintf(text, "\nDeleted %s:\n", copies)
	}
	for _, name := range w.RetainedTopics {
		fmt.Fprintln(text, phrase.Printable(name))
	}
	if more := w.Retained - len(w.RetainedTopics); more > 0 {
		fmt.Fprintf(text, "and %d more\n", more)
	}
}

// writeWaiting writes a table with the first of total messages.
func writeWaiting(text *strings.Builder, first []WaitingMessage, total int) {
	if total == 0 {
		return
	}
	table := tabwriter.NewWriter(text, 0, 8, 2, ' ', 0)
	fmt.Fprintln(table, "POSITION\tPUBLISHED\tTOPIC\tPAYLOAD")
	for _, m := range first {
		position := "-"
		if m.Position != 0 {
			position = strconv.FormatInt(m.Position, 10)
		}
		payload := "(binary)"
		if m.Payload != nil {
			payload = phrase.Printable(phrase.Shorten(*m.Payload, 60))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", position, m.Published.Format(time.RFC3339), phrase.Printable(m.Topic), payload)
	}
	_ = table.Flush() // a strings.Builder does not fail
	if total > len(first) {
		fmt.Fprintf(text, "and %d more\n", total-len(first))
	}
}
