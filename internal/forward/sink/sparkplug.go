package sink

import (
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/sparkplug"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/topic"
)

// A later birth can give an alias another meaning before a message is written. So wants, which sees the messages in
// order, replaces a payload of Sparkplug with its moments. They are stored if the message is set aside.

// momentsType is the content type of such a payload.
const momentsType = "application/vnd.myelin.sparkplug+json"

// sampled has the metrics of one moment.
type sampled struct {
	Millis  int64           `json:"time"` // 0: unknown
	Metrics json.RawMessage `json:"metrics"`
}

// births is what a sink knows of aliases.
type births struct {
	table   *sparkplug.Table     // of the worker
	learned map[string]time.Time // by the topic of a birth: table has the one that held at this time
	broker  atomic.Pointer[broker.Broker]
}

// begin forgets the births, because the queue may repeat messages from before them.
func (b *births) begin(of *broker.Broker) {
	b.table = &sparkplug.Table{MaxBytes: int(budget.OfProgram().Share(sparkplug.MaxTable))}
	b.learned = map[string]time.Time{}
	b.broker.Store(of)
}

// part is a message, or a moment of one.
type part struct {
	*forward.Message
	at time.Time
}

// isSparkplug reports whether the sink decodes a message as Sparkplug B. One that only passes payloads on does not.
func (s *sink) isSparkplug(m *forward.Message) bool {
	if !s.numeric && !s.readsPayload {
		return false
	}
	_, ok := sparkplug.ParseTopic(m.Topic)
	return ok && (m.ContentType == momentsType || !json.Valid(m.Payload))
}

func isDeath(name string) bool {
	t, _ := sparkplug.ParseTopic(name)
	return t.IsDeath()
}

// seriesTopic returns the topic that tells series apart. The birth and the data of a metric are one series.
func (r *record) seriesTopic() string {
	if !r.sparkplug {
		return r.Topic
	}
	t, _ := sparkplug.ParseTopic(r.Topic)
	if t.IsBirth() || t.IsDeath() {
		return t.Data()
	}
	return r.Topic
}

// resolveAliases replaces the payload of a Sparkplug message. If that fails, parts rejects it later.
func (s *sink) resolveAliases(m *forward.Message) {
	if !s.isSparkplug(m) || m.ContentType == momentsType {
		return
	}
	t, _ := sparkplug.ParseTopic(m.Topic)
	table := s.births.table
	if table == nil || !slices.ContainsFunc(s.filters, func(f filter) bool { return topic.Match(f.plain, t.Birth()) }) {
		table = new(sparkplug.Table) // the sink would not learn of the next birth
	} else {
		s.births.catchUp(t, m)
	}
	moments, err := s.births.decode(table, m)
	if err != nil {
		return
	}
	if payload, err := json.Marshal(moments); err == nil {
		m.Payload, m.ContentType = payload, momentsType
	}
}

// parts returns a message as it is, or the moments of a Sparkplug message with their metrics as JSON.
func (s *sink) parts(m *forward.Message) (all []part, err error) {
	if !s.isSparkplug(m) {
		return []part{{m, m.Time}}, nil
	}
	var moments []sampled
	if m.ContentType == momentsType {
		err = json.Unmarshal(m.Payload, &moments)
	} else {
		moments, err = s.births.decode(new(sparkplug.Table), m)
	}
	if err != nil {
		return nil, forward.Rejection(err)
	}
	for _, x := range moments {
		p := part{new(*m), m.Time}
		p.Payload, p.ContentType = x.Metrics, ""
		if at := time.UnixMilli(x.Millis); x.Millis > 0 && at.Year() <= 2261 {
			p.at = at
		}
		all = append(all, p)
	}
	return all, nil
}

// decode returns the moments of a message, the oldest first. It fails if a metric needs a birth that is not known.
func (b *births) decode(table *sparkplug.Table, m *forward.Message) (all []sampled, _ error) {
	decoded, err := table.Decode(m.Topic, m.Payload)
	if err == nil && slices.ContainsFunc(decoded.Metrics, needsBirth) {
		b.recall(table, m, time.Time{})
		decoded, err = table.Decode(m.Topic, m.Payload)
	}
	if err != nil {
		return nil, err
	}
	byTime := map[int64][]sparkplug.Metric{}
	for _, x := range decoded.Metrics {
		if needsBirth(x) {
			return nil, fault.New("Sparkplug: "+fault.Quote(x.Name)+": "+string(x.Skipped),
				"let topics match the births, and set `sparkplug: true`, so that the broker keeps them through a restart; "+
					"`myelin ctl forward retry` reads the message with the latest birth that the sink has seen")
		}
		millis := max(x.Time.UnixMilli(), 0)
		byTime[millis] = append(byTime[millis], x)
	}
	for _, millis := range slices.Sorted(maps.Keys(byTime)) {
		all = append(all, sampled{millis, sparkplug.Message{Metrics: byTime[millis]}.JSON()})
	}
	return all, nil
}

func needsBirth(x sparkplug.Metric) bool {
	return x.Skipped == sparkplug.NoBirth || x.Skipped == sparkplug.NoType
}

// maxLearned limits births.learned. What it forgets is recalled again.
const maxLearned = 10_000

// catchUp teaches the worker's table a birth that has not reached the sink, because a full queue has dropped it.
func (b *births) catchUp(t sparkplug.Topic, m *forward.Message) {
	if t.IsBirth() || b.recall(b.table, m, b.learned[t.Birth()]) {
		if len(b.learned) == maxLearned {
			clear(b.learned)
		}
		b.learned[t.Birth()] = m.Time
	}
}

// recall teaches a table the birth that the broker retains, if it came after a time and before a message.
func (b *births) recall(table *sparkplug.Table, m *forward.Message, after time.Time) (found bool) {
	t, _ := sparkplug.ParseTopic(m.Topic)
	from := b.broker.Load()
	if from == nil || t.IsBirth() {
		return false
	}
	_ = from.Retained(sparkplug.Certificates+t.Birth(), "", func(info broker.RetainedInfo) bool { // a name is a valid filter
		if !info.Since.After(after) || info.Since.Sub(m.Time) > time.Second {
			return false
		}
		// The timestamps in the payloads are finer than the second that the broker knows of the birth.
		payload := info.Message().Payload
		birth, err := new(sparkplug.Table).Decode(t.Birth(), payload)
		sent, _ := new(sparkplug.Table).Decode(m.Topic, m.Payload) // the caller reports its error
		found = err == nil && (sent.Time.IsZero() || !birth.Time.After(sent.Time))
		if found {
			_, _ = table.Decode(t.Birth(), payload) // it has just been decoded
		}
		return false
	})
	return found
}
