package forwards

import (
	"bytes"
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/topic"
)

// Source supplies sample messages for a preview. It calls offer for recent messages that match filter, in any order,
// and may stop early when ctx ends.
type Source func(ctx context.Context, filter string, offer Offer)

// Offer receives a sample message from a Source, with its publisher and its time. It does not keep m.
type Offer func(m *broker.Message, client string, at time.Time)

// AddSource registers another source of sample messages for previews. It must be called before the first request.
func (s *Service) AddSource(source Source) { s.sources = append(s.sources, source) }

// Limits of a preview.
const (
	maxSamples     = 10
	maxSampleBytes = 256 << 10
	maxShownBytes  = 4000
	maxRetained    = 10_000 // that are looked at for each filter
	maxCounted     = 10_000 // topics
	searchTime     = 2 * time.Second
)

type previewIn struct {
	Settings
	Webhook api.SecretParam `json:"webhook,omitempty" doc:"For http: the URL, with placeholders such as {room}."`
	Topic   string          `json:"topic,omitempty" doc:"Topic of a sample message to use instead of real messages."`
	Payload string          `json:"payload,omitempty" doc:"Payload of that message, as text."`
}

// PreviewedMessage is a message, and what a forward would make of it. Long texts are cut.
type PreviewedMessage struct {
	Topic   string    `json:"topic"`
	Payload *string   `json:"payload,omitempty" doc:"Omitted if the payload is not text."`
	Size    int       `json:"size" doc:"Payload size."`
	At      time.Time `json:"at" doc:"When the message was published."`
	Sends   string    `json:"sends,omitempty" doc:"Omitted if nothing would be sent."`
	Error   string    `json:"error,omitempty" doc:"Why the message would be rejected."`
}

// PreviewedMessages holds previews for up to 10 topics, using the newest message of each topic.
type PreviewedMessages struct {
	Messages []PreviewedMessage `json:"messages" doc:"Newest first."`
	Topics   int                `json:"topics,omitempty" doc:"Matching topics found. Not all messages are searched, so there may be more."`
}

// Text returns the newest message for a terminal.
func (p PreviewedMessages) Text() string {
	if len(p.Messages) == 0 {
		return "no recent or retained message matches; give one with --topic and --payload\n"
	}
	m := p.Messages[0]
	payload := fmt.Sprint(m.Size, " bytes")
	if m.Payload != nil {
		payload = *m.Payload
	}
	return phrase.Printable(m.Topic+" "+payload) + "\nwould become\n" + indented(m.Sends, m.Error)
}

// Fails implements api.Verdict, for the message that Text shows.
func (p PreviewedMessages) Fails() bool { return len(p.Messages) > 0 && p.Messages[0].Error != "" }

func (s *Service) preview(ctx context.Context, in *previewIn) (PreviewedMessages, error) {
	answer := PreviewedMessages{Messages: []PreviewedMessage{}}
	c, err := s.compile(forPreview(Entry{Settings: in.Settings, Secrets: Secrets{Webhook: in.Webhook}}))
	if err != nil {
		return answer, invalidEntry(err)
	}
	found, err := s.messagesFor(ctx, &c.spec, in)
	answer.Topics = len(found.topics)
	for _, m := range found.messages {
		p := c.spec.Describe(m)
		x := PreviewedMessage{
			Topic: api.Shorten(m.Topic), Size: len(m.Payload), At: m.Time.UTC(), Sends: phrase.Shorten(p.Sends, maxShownBytes),
		}
		if text, _ := api.TextOrBase64(m.Payload, x.Size); text != nil {
			x.Payload = new(phrase.Shorten(*text, maxShownBytes))
		}
		if p.Err != nil {
			x.Error = api.Shorten(p.Err.Error())
		}
		answer.Messages = append(answer.Messages, x)
	}
	return answer, err
}

// messagesFor returns the messages to preview: the message given in the request, or else the newest real messages that
// match the forward.
func (s *Service) messagesFor(ctx context.Context, spec *forward.Spec, in *previewIn) (newest, error) {
	if in.Topic != "" {
		if err := checkTopic(in.Topic); err != nil {
			return newest{}, err
		}
		if !spec.Matches(in.Topic) {
			return newest{}, api.BadRequest("topic: does not match any of the filters", "")
		}
		typed := newMessage(broker.Message{Topic: in.Topic, Payload: []byte(in.Payload)}, "", time.Now())
		return newest{messages: []*forward.Message{typed}}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	found := newest{except: append([]string{"myelin-probe/#"}, spec.Except...)}
	for _, source := range append([]Source{s.retained}, s.sources...) {
		for _, f := range spec.Filters {
			source(ctx, f.Filter, found.offer)
		}
	}
	return found, nil
}

// retained offers the retained messages that match filter as samples for a preview.
func (s *Service) retained(ctx context.Context, filter string, offer Offer) {
	seen := 0
	_ = s.Broker.Retained(filter, "", func(r broker.RetainedInfo) bool { // the filter is valid
		if r.Size <= maxSampleBytes {
			offer(r.Message(), "", r.Since)
		}
		seen++
		return seen < maxRetained && ctx.Err() == nil
	})
}

// newest collects the latest message of each of the maxSamples most recently active topics.
type newest struct {
	except   []string
	messages []*forward.Message // newest first
	topics   map[uint64]bool    // the hashes of all that were offered, up to maxCounted
}

var topicSeed = maphash.MakeSeed()

func (n *newest) offer(m *broker.Message, client string, at time.Time) {
	if len(m.Payload) > maxSampleBytes || slices.ContainsFunc(n.except, func(f string) bool { return topic.Match(f, m.Topic) }) {
		return
	}
	if n.topics == nil {
		n.topics = map[uint64]bool{}
	}
	if len(n.topics) < maxCounted {
		n.topics[maphash.String(topicSeed, m.Topic)] = true
	}
	place := 0
	for ; place < len(n.messages) && n.messages[place].Time.After(at); place++ {
		if n.messages[place].Topic == m.Topic {
			return
		}
	}
	if place == maxSamples {
		return
	}
	own := broker.Message{
		Topic: strings.Clone(m.Topic), Payload: bytes.Clone(m.Payload), QoS: m.QoS, Retain: m.Retain, User: slices.Clone(m.User),
	}
	others := slices.DeleteFunc(n.messages, func(x *forward.Message) bool { return x.Topic == m.Topic })
	n.messages = slices.Insert(others, place, newMessage(own, client, at))
	n.messages = n.messages[:min(len(n.messages), maxSamples)]
}

// newMessage converts m to the form in which a forward's queue would deliver it.
func newMessage(m broker.Message, client string, at time.Time) *forward.Message {
	at = at.Truncate(time.Millisecond)
	return &forward.Message{Message: m, Time: at, Client: client, Mark: forward.Mark{Millis: at.UnixMilli()}}
}

func checkTopic(name string) error {
	if err := topic.CheckName(name); err != nil {
		return api.BadRequest("topic: "+err.Error(), "write a topic name, such as home/kitchen")
	}
	return nil
}
