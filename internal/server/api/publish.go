package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// messageIn has the parameters that publish and request share.
type messageIn struct {
	Topic       string   `json:"topic" use:"argreq" doc:"Topic name."`
	Payload     string   `json:"payload,omitempty" use:"arg" doc:"The payload as text."`
	Base64      string   `json:"payload_base64,omitempty" doc:"The payload in base64, if it is not text."`
	QoS         *int     `json:"qos,omitempty" doc:"Quality of service: 0, 1 or 2. Default: 1 for a request and with track, wait or to, and otherwise 0."`
	Retain      bool     `json:"retain,omitempty" doc:"Retain the message."`
	Expiry      int64    `json:"expiry,omitempty" doc:"Message expiry interval in seconds. 0: none."`
	ContentType string   `json:"content_type,omitempty" doc:"Content type."`
	Correlation string   `json:"correlation,omitempty" log:"hidden" doc:"Correlation data. The outcomes of a tracked message repeat it."`
	To          []string `json:"to,omitempty" doc:"A user, device, client or bridge whose outcome decides the result. It must be a recipient. Other subscribers still get the message."`
}

type publishIn struct {
	messageIn
	ResponseTopic string `json:"response_topic,omitempty" doc:"Response topic."`
	Track         bool   `json:"track,omitempty" doc:"Record what becomes of the message for each recipient, even without a rule in the setting messages."`
	Wait          string `json:"wait,omitempty" doc:"Track the message, and wait up to this long for its recipients, such as 10s. At most 30m. The command fails unless all have it. A client that matches only through a filter such as # does not count."`
}

// Published says how many clients get a message. Myelin's own clients, such as sinks and probes, do not count.
type Published struct {
	Done   bool `json:"done" doc:"False if the wait has ended before all recipients that count had the message, or if a name in to was no recipient."`
	Sent   int  `json:"sent" doc:"Connected clients that get the message. They may not have acknowledged it yet."`
	Queued int  `json:"queued" doc:"Offline clients for which the message was queued."`

	ID     string          `json:"id,omitempty" doc:"Identifies the message in its outcomes. Omitted if it is not tracked."`
	Counts *outcome.Counts `json:"counts,omitempty" doc:"Its recipients by state at the end of the wait."`

	Recipients []Recipient `json:"recipients,omitempty" doc:"Up to ten recipients of a tracked message, those that lack it first."`
	Absent     []Absentee  `json:"no_recipients,omitempty" doc:"The names in to that were no recipients, with the reasons."`
}

// Text formats the result for a terminal.
func (p Published) Text() string {
	done := "yes"
	if !p.Done {
		done = "no"
	}
	text := fmt.Sprintf("done    %s\nsent    %d\nqueued  %d\n", done, p.Sent, p.Queued)
	if p.ID != "" {
		text += "id      " + p.ID + "\n"
	}
	if p.Counts != nil {
		text += "counts  " + DescribeCounts(*p.Counts) + "\n"
	}
	for _, r := range p.Recipients {
		text += "client  " + r.String() + "\n"
	}
	for _, x := range p.Absent {
		text += "missing " + fault.Quote(x.Name) + " was no recipient: " + x.Why + "\n"
	}
	return text
}

// Fails implements Verdict.
func (p Published) Fails() bool { return !p.Done }

// maxWait limits the parameter wait. It is well below the time that a Slow operation may take.
const maxWait = 30 * time.Minute

// publishOperation returns the row of publish in the table of operations.
func publishOperation() Operation {
	o := Op("publish", http.MethodPost, "/publish", Operate,
		"Publish a message, and count the clients that get it. Returns once the message is stored, or after the wait.", publish)
	o.Errors = publishErrors()
	return o.With(Slow | ForUsers)
}

func publishErrors() []KnownError {
	return []KnownError{
		{store.ErrLedgerFull, http.StatusInsufficientStorage,
			"withdraw commands that wait in vain, or raise outcomes.max_size; `myelin ctl message tracked` lists them"},
		{store.ErrCannotTrack, http.StatusConflict, "finish the upgrade, or publish without track and wait"},
		{store.ErrTooLarge, http.StatusRequestEntityTooLarge, "raise limits.memory"},
	}
}

// mayPassUntracked reports whether a tracked message was refused, and might be accepted without tracking.
func mayPassUntracked(err error) bool {
	return errors.Is(err, store.ErrQuota) || errors.Is(err, store.ErrCannotTrack) || errors.Is(err, store.ErrTooLarge)
}

func publish(ctx context.Context, s *Server, in *publishIn) (Published, error) {
	s.conns.commands.Add(1)
	defer s.conns.commands.Add(-1)
	track := in.Track || in.Wait != "" || len(in.To) > 0
	usual := packet.AtMostOnce
	if track {
		usual = packet.AtLeastOnce
	}
	m, err := in.message(usual)
	if err != nil {
		return Published{}, err
	}
	m.ResponseTopic = in.ResponseTopic
	var wait time.Duration
	if in.Wait != "" {
		wait, err = parseWait("wait", in.Wait)
	}
	if err = cmp.Or(err, s.mayPublish(ctx, &m)); err != nil {
		return Published{}, err
	}
	a, err := s.audienceOf(ctx, m.Topic, in.To)
	if err != nil {
		return Published{}, err
	}
	reach, err := privileged.Of(s.o.Broker).PublishAndCount(ctx, m, originOf(ctx, track))
	if in.Track && mayPassUntracked(err) {
		// The field tells such a refusal from ErrNotRetained, which has the same status, but was delivered.
		p := ProblemOf(err, publishErrors()...)
		p.Field = "track"
		return Published{}, p
	}
	out := Published{Done: true, Sent: reach.Sent, Queued: reach.Queued}
	if err != nil || reach.ID == (outcome.ID{}) {
		return out, err
	}
	out.ID = reach.ID.String()
	x, err := a.await(ctx, reach.ID, wait)
	if ended := checkCredential(ctx); ended != nil {
		return out, ended
	}
	if err != nil {
		return out, fmt.Errorf("message %s was published, but its outcomes are unknown: %w", out.ID, err)
	}
	out.Recipients = a.listed(&x)
	out.Absent = x.absentees
	out.Done = x.absentees == nil
	if wait > 0 {
		out.Counts = &x.counts
		out.Done = x.hasArrived()
	}
	return out, nil
}

func (s *Server) mayPublish(ctx context.Context, m *broker.Message) error {
	if err := topic.CheckName(m.Topic); err != nil {
		return BadRequest("topic: "+err.Error(), "")
	}
	return s.checkUse(ctx, "topic", snapshot.Use{Topic: m.Topic, QoS: m.QoS, Retain: m.Retain})
}

// parseWait parses a parameter that says how long to wait.
func parseWait(name, text string) (time.Duration, error) {
	d, err := clock.ParseDuration(text)
	if err != nil || d <= 0 || d > maxWait {
		return 0, BadRequest(fmt.Sprintf("%s: %.100q is not a duration above 0 and up to 30m", name, text), "for example: 10s")
	}
	return d, nil
}

// message returns the message. usual is its default QoS.
func (in *messageIn) message(usual packet.QoS) (broker.Message, error) {
	m := broker.Message{Topic: in.Topic, Payload: []byte(in.Payload), QoS: usual, Retain: in.Retain, ContentType: in.ContentType}
	if in.Base64 != "" {
		if in.Payload != "" {
			return m, BadRequest("payload and payload_base64 are mutually exclusive", "use only one")
		}
		b, err := base64.StdEncoding.DecodeString(in.Base64)
		if err != nil {
			return m, BadRequest("payload_base64: "+err.Error(), "")
		}
		m.Payload = b
	}
	if in.QoS != nil {
		if *in.QoS < 0 || *in.QoS > 2 {
			return m, BadRequest("qos: "+strconv.Itoa(*in.QoS)+" is not 0, 1 or 2", "")
		}
		m.QoS = packet.QoS(*in.QoS)
	}
	if in.Expiry < 0 || in.Expiry > math.MaxUint32 {
		return m, BadRequest("expiry: out of range", "write 0 to 4294967295 seconds")
	}
	m.Expiry = uint32(in.Expiry)
	m.HasExpiry = in.Expiry > 0
	if in.Correlation != "" {
		m.Correlation = []byte(in.Correlation)
	}
	return m, nil
}
