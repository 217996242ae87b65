package tap

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/show"
	"github.com/myelin-mqtt/myelin/packet"
)

// Line formats the step as a line of text. The first step of a message shows the time of day, and later steps show the
// time since the first.
func (s *Step) Line() string {
	m := s.Message
	when := "+" + s.At.Sub(m.Begin).Round(time.Microsecond).String()
	if s.Kind == Published {
		when = s.At.Format("15:04:05.000000")
	}
	return fmt.Sprintf("%15s  %4d  %-12s  %s\n", when, m.Number, s.Kind, show.Clean(s.text()))
}

func (s *Step) text() string {
	m := s.Message
	switch s.Kind {
	case Published:
		text := m.Topic + " by " + nameOf(s.Client)
		if m.Will {
			text = m.Topic + ", the will of " + s.Client
		}
		text += fmt.Sprintf(", QoS %d, %d bytes", m.QoS, m.Size)
		if m.Again {
			text += ", sent again"
		}
		return text
	case Routed:
		if s.Recipients+len(s.Elsewhere) == 0 {
			return "no subscriber receives it"
		}
		names := make([]string, len(s.To))
		for i, r := range s.To {
			names[i] = r.ClientID
			if r.Shared {
				names[i] += " (shared)"
			}
		}
		if n := s.Recipients - len(names); n > 0 {
			names = append(names, fmt.Sprintf("%d more", n))
		}
		for _, r := range s.Elsewhere {
			where := "offline, queued"
			if r.Node != "" {
				where = "at node " + r.Node
			} else if strings.HasPrefix(r.Name, "$share/") {
				where = "one member"
			}
			names = append(names, r.Name+" ("+where+")")
		}
		return "to " + strings.Join(names, ", ")
	case Stored:
		if s.Why != "" {
			return "not stored: " + s.Why
		}
		return "on disk"
	case Acknowledged, Received, Completed:
		text := "by " + nameOf(s.Client)
		if s.Kind == Acknowledged {
			text = "to " + nameOf(s.Client)
		}
		if s.Code != packet.Success {
			text += ": " + s.Code.String()
		}
		return text
	case Sent:
		return fmt.Sprintf("to %s, QoS %d", s.Client, s.QoS)
	case SetAside:
		return fmt.Sprintf("by %s: %s", s.Client, s.Why)
	case Lost:
		return fmt.Sprintf("to %s: %s", nameOf(s.Client), s.Why)
	}
	return fmt.Sprintf("from %s: %s", nameOf(s.Client), s.Why)
}

func nameOf(client string) string { return cmp.Or(client, "the broker") }

// jsonStep is the JSON form of a Step. Fields that do not apply to the step are omitted.
type jsonStep struct {
	Message    uint64       `json:"message"`
	Step       string       `json:"step"`
	Time       time.Time    `json:"time"`
	After      float64      `json:"after"` // seconds since the message was published
	Topic      string       `json:"topic"`
	Client     string       `json:"client_id,omitempty"`
	QoS        *int         `json:"qos,omitempty"`
	Size       *int         `json:"size,omitempty"`
	Will       bool         `json:"will,omitempty"`
	Again      bool         `json:"again,omitempty"` // the publisher sends the message again
	ID         uint16       `json:"packet_id,omitempty"`
	Code       string       `json:"reason_code,omitempty"`
	Why        string       `json:"why,omitempty"`
	Parent     string       `json:"traceparent,omitempty"`
	To         []jsonTo     `json:"to,omitempty"`
	Elsewhere  []jsonRemote `json:"elsewhere,omitempty"`
	Recipients *int         `json:"recipients,omitempty"`
}

type jsonRemote struct {
	Name string `json:"name"`
	Node string `json:"node,omitempty"`
}

type jsonTo struct {
	Client string `json:"client_id"`
	Shared bool   `json:"shared"`
	Stored bool   `json:"stored"`
}

// JSON formats the step as a JSON object on one line.
func (s *Step) JSON() string {
	m := s.Message
	x := jsonStep{
		Message: m.Number, Step: s.Kind.String(), Time: s.At.UTC(), After: s.At.Sub(m.Begin).Seconds(), Topic: m.Topic, Client: s.Client,
		ID: s.ID, Why: s.Why,
	}
	switch s.Kind {
	case Published:
		x.QoS = new(int(m.QoS))
		x.Size = new(m.Size)
		x.Parent = m.Parent
		x.Will = m.Will
		x.Again = m.Again
	case Sent:
		x.QoS = new(int(s.QoS))
	case Acknowledged, Received, Completed:
		x.Code = s.Code.String()
	case Routed:
		x.Recipients = &s.Recipients
		for _, r := range s.Elsewhere {
			x.Elsewhere = append(x.Elsewhere, jsonRemote(r))
		}
		for _, r := range s.To {
			x.To = append(x.To, jsonTo{r.ClientID, r.Shared, r.Stored})
		}
	}
	text, _ := json.Marshal(x) // texts and numbers
	return string(text) + "\n"
}
