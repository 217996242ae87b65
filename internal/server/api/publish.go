package api

import (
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
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
)

type publishIn struct {
	Topic         string `json:"topic" use:"argreq" doc:"Topic name."`
	Payload       string `json:"payload,omitempty" use:"arg" doc:"The payload as text."`
	Base64        string `json:"payload_base64,omitempty" doc:"The payload in base64, if it is not text."`
	QoS           int    `json:"qos,omitempty" doc:"Quality of service: 0, 1 or 2."`
	Retain        bool   `json:"retain,omitempty" doc:"Retain the message."`
	Expiry        int64  `json:"expiry,omitempty" doc:"Message expiry interval in seconds. 0: none."`
	ContentType   string `json:"content_type,omitempty" doc:"Content type."`
	ResponseTopic string `json:"response_topic,omitempty" doc:"Response topic."`
	Correlation   string `json:"correlation,omitempty" log:"hidden" doc:"Correlation data. The outcomes of a tracked message repeat it."`
	Track         bool   `json:"track,omitempty" doc:"Record what becomes of the message for each recipient, even without a rule in the setting messages."`
	Wait          string `json:"wait,omitempty" doc:"Track the message, and wait up to this long until no recipient is waiting, such as 10s. At most 30m. The command fails unless all is acknowledged or sent."`
}

// Published says how many clients get a message. Myelin's own clients, such as sinks and probes, do not count.
type Published struct {
	Done   bool `json:"done"`
	Sent   int  `json:"sent" doc:"Connected clients that get the message. They may not have acknowledged it yet."`
	Queued int  `json:"queued" doc:"Offline clients for which the message was queued."`

	ID     string          `json:"id,omitempty" doc:"Identifies the message in its outcomes. Omitted if it is not tracked."`
	Counts *outcome.Counts `json:"counts,omitempty" doc:"Its recipients by state at the end of the wait."`
}

// Text formats the result for a terminal.
func (p Published) Text() string {
	text := fmt.Sprintf("done    yes\nsent    %d\nqueued  %d\n", p.Sent, p.Queued)
	if p.ID != "" {
		text += "id      " + p.ID + "\n"
	}
	if p.Counts != nil {
		text += "counts  " + DescribeCounts(*p.Counts) + "\n"
	}
	return text
}

// Fails implements Verdict. Only a call that has waited can fail.
func (p Published) Fails() bool {
	if p.Counts == nil {
		return false
	}
	arrived := outcome.Counts{Acknowledged: p.Counts.Acknowledged, Sent: p.Counts.Sent}
	return *p.Counts != arrived || arrived == outcome.Counts{}
}

// maxWait limits the parameter wait. It is well below the time that a Slow operation may take.
const maxWait = 30 * time.Minute

// publishOperation returns the row of publish in the table of operations.
func publishOperation() Operation {
	o := Op("publish", http.MethodPost, "/publish", Operate,
		"Publish a message, and count the clients that get it. Returns once the message is stored, or after the wait.", publish)
	o.Errors = publishErrors()
	return o.With(Slow)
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
	m, err := in.message()
	if err != nil {
		return Published{}, err
	}
	wait, err := in.wait()
	if err != nil {
		return Published{}, err
	}
	reach, err := privileged.Of(s.o.Broker).PublishAndCount(ctx, m, in.Track || wait > 0)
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
	if wait == 0 {
		return out, nil
	}
	counts, err := awaitOutcomes(ctx, s, reach.ID, wait)
	if err != nil {
		return out, fmt.Errorf("message %s was published, but its outcomes are unknown: %w", out.ID, err)
	}
	out.Counts = &counts
	return out, nil
}

// wait returns how long to wait for the outcomes, or 0.
func (in *publishIn) wait() (time.Duration, error) {
	if in.Wait == "" {
		return 0, nil
	}
	d, err := clock.ParseDuration(in.Wait)
	if err != nil || d <= 0 || d > maxWait {
		return 0, BadRequest(fmt.Sprintf("wait: %.100q is not a duration above 0 and up to 30m", in.Wait), "for example: 10s")
	}
	return d, nil
}

func (in *publishIn) message() (broker.Message, error) {
	m := broker.Message{
		Topic: in.Topic, Payload: []byte(in.Payload), Retain: in.Retain, ContentType: in.ContentType, ResponseTopic: in.ResponseTopic,
	}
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
	if in.QoS < 0 || in.QoS > 2 {
		return m, BadRequest("qos: "+strconv.Itoa(in.QoS)+" is not 0, 1 or 2", "")
	}
	if in.Expiry < 0 || in.Expiry > math.MaxUint32 {
		return m, BadRequest("expiry: out of range", "write 0 to 4294967295 seconds")
	}
	m.QoS = packet.QoS(in.QoS)
	m.Expiry = uint32(in.Expiry)
	m.HasExpiry = in.Expiry > 0
	if in.Correlation != "" {
		m.Correlation = []byte(in.Correlation)
	}
	return m, nil
}
