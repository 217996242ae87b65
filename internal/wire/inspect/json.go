package inspect

import (
	"encoding/json"
	"fmt"
	"io"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/dissect"
	"github.com/myelin-mqtt/myelin/packet"
)

// JSON prints each packet, note and conversation as an object on a line.
type JSON struct {
	To     io.Writer
	Fields bool // also all fields of each packet
}

// jsonPacket is the JSON form of a packet. Fields that do not apply to the packet are omitted.
type jsonPacket struct {
	Kind           string       `json:"kind"` // "packet"
	Time           string       `json:"time,omitempty"`
	Conversation   int          `json:"conversation"`
	From           string       `json:"from"` // "client" or "server"
	Client         string       `json:"client"`
	ClientAddress  string       `json:"client_address,omitempty"`
	ServerAddress  string       `json:"server_address,omitempty"`
	Version        string       `json:"version"`
	VersionGuessed bool         `json:"version_guessed,omitempty"`
	Type           string       `json:"type"`
	Length         int          `json:"length"`
	Captured       int          `json:"captured,omitempty"` // if that is less than length
	ID             uint16       `json:"id,omitempty"`
	Topic          *string      `json:"topic,omitempty"`
	QoS            *int         `json:"qos,omitempty"`
	Retain         *bool        `json:"retain,omitempty"`
	Dup            *bool        `json:"dup,omitempty"`
	Payload        *string      `json:"payload,omitempty"`
	PayloadBase64  []byte       `json:"payload_base64,omitempty"`
	Filters        []string     `json:"filters,omitempty"`
	ReasonCodes    []int        `json:"reason_codes,omitempty"`
	Reasons        []string     `json:"reasons,omitempty"`
	Summary        string       `json:"summary"`
	Malformed      *jsonFault   `json:"malformed,omitempty"`
	Fields         *[]jsonField `json:"fields,omitempty"`
	Bytes          []byte       `json:"bytes,omitempty"` // with the fields
}

type jsonFault struct {
	Offset    int    `json:"offset"`
	Text      string `json:"text"`
	Statement string `json:"statement"`
	Version   string `json:"version"`
}

type jsonField struct {
	Offset  int    `json:"offset"`
	Length  int    `json:"length"`
	Level   int    `json:"level,omitempty"`
	Name    string `json:"name"`
	Value   string `json:"value"`
	Meaning string `json:"meaning,omitempty"`
}

// Packet prints a packet.
func (p *JSON) Packet(x *wire.Packet) error {
	c := x.Conversation
	o := jsonPacket{
		Kind: "packet", Time: utc(x.Time), Conversation: c.Number, From: wire.Side(x.FromClient), Client: c.ID,
		Version: x.Version.String(), VersionGuessed: c.Guessed, Type: x.Type().String(), Length: x.Size, Summary: Summary(x),
	}
	if c.Client.IsValid() {
		o.ClientAddress = c.Client.String()
		o.ServerAddress = c.Server.String()
	}
	if len(x.Bytes) < x.Size {
		o.Captured = len(x.Bytes)
	}
	if f := x.Fault; f != nil {
		o.Malformed = &jsonFault{f.At, f.Text, f.Statement, f.Version.String()}
	}
	o.decoded(x.Decoded)
	if p.Fields {
		fields := []jsonField{}
		for _, f := range x.Fields() {
			fields = append(fields, jsonField{f.At, f.Size, f.Level, f.Name, f.Value, f.Meaning})
		}
		o.Fields = &fields
		o.Bytes = x.Bytes
	}
	return writeJSON(p.To, o)
}

// decoded sets the fields that depend on the type.
func (o *jsonPacket) decoded(p packet.Packet) {
	if m, ok := p.(*packet.Publish); ok {
		topic := string(m.Topic())
		payload := string(m.Payload())
		o.Topic = &topic
		o.QoS = new(int(m.QoS()))
		o.Retain = new(m.Retain())
		o.Dup = new(m.Dup())
		if utf8.ValidString(payload) {
			o.Payload = &payload
		} else {
			o.PayloadBase64 = m.Payload()
		}
	}
	o.ID = identifier(p)
	o.Filters = filters(p)
	for _, r := range reasons(p) {
		o.ReasonCodes = append(o.ReasonCodes, int(r))
		o.Reasons = append(o.Reasons, dissect.ReasonName(r, p.Type()))
	}
}

// Note prints a remark about a conversation.
func (p *JSON) Note(c *wire.Conversation, at time.Time, text string) error {
	return writeJSON(p.To, struct {
		Kind         string `json:"kind"` // "note"
		Time         string `json:"time,omitempty"`
		Conversation int    `json:"conversation"`
		Client       string `json:"client"`
		Text         string `json:"text"`
	}{"note", utc(at), c.Number, c.ID, text})
}

func utc(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// writeJSON writes an object as a line. Characters that change the direction of text are escaped, so that the line is
// safe for a terminal.
func writeJSON(to io.Writer, o any) error {
	b, err := json.Marshal(o)
	if err != nil {
		return err
	}
	line := make([]byte, 0, len(b)+1)
	for _, r := range string(b) { // Marshal writes valid UTF-8
		if r >= 0x7F && (unicode.IsControl(r) || unicode.In(r, unicode.Cf)) && r < 0x10000 {
			line = fmt.Appendf(line, `\u%04x`, r)
		} else {
			line = utf8.AppendRune(line, r)
		}
	}
	_, err = to.Write(append(line, '\n'))
	return err
}

// jsonConversation is the object for a conversation that has ended. Durations are in milliseconds.
type jsonConversation struct {
	Kind          string             `json:"kind"` // "conversation"
	Conversation  int                `json:"conversation"`
	Client        string             `json:"client"`
	ClientAddress string             `json:"client_address,omitempty"`
	ProxiedFor    string             `json:"proxied_for,omitempty"`
	ServerAddress string             `json:"server_address,omitempty"`
	Version       string             `json:"version,omitempty"`
	Guessed       bool               `json:"version_guessed,omitempty"`
	Layers        []string           `json:"layers,omitempty"`
	Began         string             `json:"began,omitempty"`
	Ended         string             `json:"ended,omitempty"`
	End           string             `json:"end"`               // "client", "server", "other" or "open"
	Failure       string             `json:"failure,omitempty"` // the text of the first problem
	Phases        map[string]float64 `json:"phases,omitempty"`
	ClientPackets int                `json:"client_packets"`
	ServerPackets int                `json:"server_packets"`
	Malformed     int                `json:"malformed"`
	Slowest       []jsonExchange     `json:"slowest,omitempty"`
	Unanswered    []jsonExchange     `json:"unanswered,omitempty"`
	Resent        int                `json:"resent"` // requests that were sent again
	Silences      int                `json:"silences"`
	LostBytes     int64              `json:"lost_bytes"`                // that the capture lacks
	Undecoded     map[string]int64   `json:"undecoded_bytes,omitempty"` // by cause
	Only          string             `json:"only_from,omitempty"`       // "client" or "server" in a capture of one direction
	Attempts      int                `json:"attempts,omitempty"`        // SYNs
	Problems      []wire.Problem     `json:"problems,omitempty"`
}

type jsonExchange struct {
	From  string     `json:"from"`
	ID    uint16     `json:"id,omitempty"`
	Topic string     `json:"topic,omitempty"`
	Steps []jsonStep `json:"steps"`
}

type jsonStep struct {
	Type string  `json:"type"`
	At   float64 `json:"at"` // since the first step
}

// Conversation prints the summary of a conversation.
func (p *JSON) Conversation(c *Conversation) error {
	o := jsonConversation{
		Kind: "conversation", Conversation: c.Number, Client: c.ID, Guessed: c.Guessed, Layers: c.Layers, End: "open",
		Began: utc(c.First), Ended: utc(c.Closed), ClientPackets: c.ClientPackets.Packets, ServerPackets: c.ServerPackets.Packets,
		Malformed: c.Malformed, Resent: c.again, Silences: len(c.Silences) + c.MoreSilences, LostBytes: c.ClientLost + c.ServerLost,
		Undecoded: c.Undecoded, Only: c.Only, Attempts: c.Attempts, Problems: c.Problems,
	}
	if len(c.Problems) > 0 {
		o.Failure = c.Problems[0].Text
	}
	if c.Version != 0 {
		o.Version = c.Version.String()
	}
	if c.Client.IsValid() {
		o.ClientAddress = c.Client.String()
		o.ServerAddress = c.Server.String()
	}
	if c.Proxied.IsValid() {
		o.ProxiedFor = c.Proxied.String()
	}
	if c.Stranger != nil {
		o.End = "other"
	} else if c.Ended == wire.ByClose || c.Ended == wire.ByReset {
		o.End = wire.Side(c.EndedByClient)
	}
	o.Phases = map[string]float64{}
	for _, x := range c.phases() {
		o.Phases[x.name] = milliseconds(x.took)
	}
	for _, e := range c.slowest {
		o.Slowest = append(o.Slowest, e.json())
	}
	missing := c.unanswered()
	for _, e := range missing[:min(len(missing), maxListed)] {
		o.Unanswered = append(o.Unanswered, e.json())
	}
	return writeJSON(p.To, o)
}

func (e *Exchange) json() jsonExchange {
	x := jsonExchange{From: wire.Side(e.FromClient), ID: e.ID, Topic: e.Topic}
	for _, s := range e.Steps {
		x.Steps = append(x.Steps, jsonStep{s.Type.String(), milliseconds(s.Time.Sub(e.Steps[0].Time))})
	}
	return x
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

// Reconnecting prints a client that connects again and again.
func (p *JSON) Reconnecting(x *Reconnecting) error {
	return writeJSON(p.To, struct {
		Kind string `json:"kind"` // "reconnects"
		*Reconnecting
	}{"reconnects", x})
}

// Stats prints the statistics.
func (p *JSON) Stats(s *Stats) error {
	return writeJSON(p.To, struct {
		Kind          string             `json:"kind"` // "stats"
		First         string             `json:"first,omitempty"`
		Last          string             `json:"last,omitempty"`
		Packets       int                `json:"packets"`
		Bytes         int64              `json:"bytes"`
		Conversations int                `json:"conversations"`
		Malformed     int                `json:"malformed"`
		Types         map[string]*Volume `json:"types"`
		Topics        map[string]*Volume `json:"topics"`
		Clients       map[string]*Volume `json:"clients"`
		Failures      map[string]int     `json:"failures"`
		Problems      Tally              `json:"problems,omitempty"`
		Undecoded     map[string]int64   `json:"undecoded_bytes,omitempty"`
		LostBytes     int64              `json:"lost_bytes"`
	}{
		"stats", utc(s.First), utc(s.Last), s.Total.Packets, s.Total.Bytes, s.Conversations, s.Malformed,
		s.Types, s.Topics, s.Clients, s.Failures, s.Problems, s.Undecoded, s.Lost,
	})
}
