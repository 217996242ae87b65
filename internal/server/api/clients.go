package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/packet"
)

// Client describes a client identifier with a connection, a session, or both.
type Client struct {
	ClientID      string    `json:"client_id"`
	Connected     bool      `json:"connected"`
	Since         time.Time `json:"since" doc:"When the client connected or, if offline, disconnected."`
	User          string    `json:"user,omitempty"`
	Address       string    `json:"address,omitempty"`
	Node          string    `json:"node,omitempty" wide:"1" doc:"Cluster node the client is connected to. Only that node has the client's traffic statistics."`
	Listener      string    `json:"listener,omitempty" wide:"1"`
	Version       string    `json:"version,omitempty" wide:"1" doc:"MQTT version."`
	Expiry        uint32    `json:"session_expiry" unit:"seconds" wide:"1" doc:"Session expiry interval in seconds. 4294967295: never expires."`
	Subscriptions int       `json:"subscriptions"`
	Queued        int       `json:"queued" doc:"Messages in the client's queue."`
	Inflight      int       `json:"inflight" doc:"Messages the client has not acknowledged yet."`
	Bytes         int64     `json:"bytes" unit:"bytes" doc:"Total size of the topics and payloads of these messages."`
	Outbound      int       `json:"outbound" unit:"bytes" wide:"1" doc:"Bytes not yet written to the client's socket."`
	PublishIn     uint64    `json:"publish_in" wide:"1" doc:"Messages from the client since it connected."`
	PublishOut    uint64    `json:"publish_out" wide:"1" doc:"Messages to the client since it connected."`
	PayloadIn     uint64    `json:"payload_in" unit:"bytes" wide:"1" doc:"Payload bytes from the client since it connected."`
	PayloadOut    uint64    `json:"payload_out" unit:"bytes" wide:"1" doc:"Payload bytes to the client since it connected."`
	RateIn        *float64  `json:"rate_in,omitempty" wide:"1" doc:"Messages per second from the client, averaged over up to a minute. Omitted until known."`
	RateOut       *float64  `json:"rate_out,omitempty" wide:"1" doc:"Messages per second to the client."`
	Lost          []string  `json:"lost,omitempty" wide:"1" doc:"Why messages to the client were dropped since it connected."`
}

func clientOf(i broker.SessionInfo, rates *rates) Client {
	c := Client{
		ClientID: i.ClientID, Connected: i.Connected, Since: i.Since, User: i.Username, Address: i.Address, Listener: i.Listener,
		Expiry: i.Expiry, Subscriptions: i.Subscriptions, Queued: i.Queued, Inflight: i.Inflight, Bytes: i.Bytes, Outbound: i.Outbound,
		PublishIn: i.PublishIn, PublishOut: i.PublishOut, PayloadIn: i.PayloadIn, PayloadOut: i.PayloadOut, Node: i.Node,
	}
	if i.Connected {
		c.Version = i.Version.String()
		if in, out := rates.of(&i); in >= 0 {
			c.RateIn = &in
			c.RateOut = &out
		}
	}
	for _, d := range i.Dropped {
		c.Lost = append(c.Lost, d.String())
	}
	return c
}

// sessionFilter selects sessions.
type sessionFilter struct {
	Match   string        `query:"match" doc:"Only clients with this text in their client ID, user name or address."`
	User    string        `query:"user" doc:"Only clients with exactly this user name."`
	AwayFor time.Duration `query:"away_for" doc:"Only clients offline for at least this long, such as 30d."`
	Holds   int64         `query:"holds" unit:"bytes" doc:"Only clients with at least this many bytes queued."`
}

func (c *sessionFilter) selects(i *broker.SessionInfo, now time.Time) bool {
	if strings.HasPrefix(i.ClientID, broker.ForwardPrefix) && !strings.HasPrefix(c.Match, "$") { // they have a list of their own
		return false
	}
	if i.Bytes < c.Holds || (c.User != "" && i.Username != c.User) {
		return false
	}
	if c.AwayFor != 0 && (i.Connected || now.Sub(i.Since) < c.AwayFor) {
		return false
	}
	return c.Match == "" ||
		strings.Contains(i.ClientID, c.Match) ||
		strings.Contains(i.Username, c.Match) ||
		strings.Contains(i.Address, c.Match)
}

type clientsIn struct {
	sessionFilter
	State string `query:"state" def:"all" enum:"all,connected,away" doc:"Only clients that are online (connected) or offline (away)."`
	Sort  string `query:"sort" def:"none" enum:"none,client_id,bytes,queued,inflight,outbound,subscriptions,publish_in,publish_out,payload_in,payload_out,rate_in,rate_out,newest,oldest" doc:"Sort order. Numbers sort highest first. none is fast; any other order reads all sessions and may be a few seconds out of date if there are very many."`
	Paging
}

func clients(ctx context.Context, s *Server, in *clientsIn) (page Page[Client], err error) {
	now := time.Now()
	rates := s.rates.look(s.o.Broker, now)
	searched := in.Match != "" || in.User != ""
	meant := func(i *broker.SessionInfo) bool {
		if !searched && ownclient.IsProven(i.ClientID, i.Username, i.Listener) {
			return false
		}
		return (in.State == "all" || i.Connected == (in.State == "connected")) && in.selects(i, now)
	}
	if in.Sort != "none" {
		return s.sortedClients(ctx, in, rates, meant)
	}
	from, err := strconv.ParseUint(cmp.Or(in.Cursor, "0"), 36, 64)
	if err != nil {
		return page, ErrCursor
	}
	next := s.o.Broker.Sessions(broker.SessionCursor(from), func(i broker.SessionInfo) bool {
		if !meant(&i) {
			return ctx.Err() == nil
		}
		if len(page.Items) == in.Limit {
			return false
		}
		page.Items = append(page.Items, clientOf(i, rates))
		return true
	})
	if next != 0 {
		page.Next = strconv.FormatUint(uint64(next), 36)
	}
	return page, ctx.Err()
}

type clientIn struct {
	ID string `json:"-" path:"client_id" doc:"Client ID."`
}

// ClientDetail is everything that is known about a client.
type ClientDetail struct {
	Client
	Limits  []ClientLimit `json:"limits" doc:"The client's queue limits and, while connected, its other limits and rates."`
	Trouble []Trouble     `json:"trouble" doc:"Problems with the client or its device, most severe first."`
	Ends    []End         `json:"ends" doc:"Recent refused and broken connections, newest first."`

	Unacknowledged []Unacknowledged `json:"unacknowledged,omitempty" doc:"The ten oldest unacknowledged messages."`
}

// Unacknowledged is a message that was sent to a client and is not acknowledged yet.
type Unacknowledged struct {
	Topic     string    `json:"unacknowledged_topic" doc:"Truncated to 1000 bytes."`
	Published time.Time `json:"published"`
}

// ClientLimit is a limit that is in force for a client, from the broker-wide settings and its quota.
type ClientLimit struct {
	Name  string `json:"name" doc:"Name of the setting. Sizes are in bytes, times in seconds."`
	Limit int64  `json:"limit"`
	Grows bool   `json:"grows,omitempty" doc:"The queue grows with the free memory and disk space. The limit is an estimate for messages as large as the queued ones. For an empty queue, it is the default."`
	SetBy string `json:"set_by,omitempty" doc:"The quota setting that this queue limit comes from. Omitted if the general setting applies."`
}

// End is a refused or broken connection.
type End struct {
	At       time.Time `json:"at"`
	ClientID string    `json:"client_id" doc:"Truncated to 1000 bytes."`
	User     string    `json:"user,omitempty" wide:"1" doc:"The user name that the client sent."`
	Address  string    `json:"address"`
	Refused  bool      `json:"refused" doc:"The connection was refused."`
	Code     int       `json:"code" doc:"The MQTT 5 reason code."`
	Reason   string    `json:"reason" doc:"Name of the reason code."`
	Text     string    `json:"text"`
	Diagnosis
}

// Ends returns the last refused and broken connections of a client, or of all if id is empty, newest first.
func (s *Server) Ends(ctx context.Context, id string) []End {
	return endsOf(ctx, s.o.Broker, id, math.MaxInt)
}

func endsOf(ctx context.Context, b *broker.Broker, id string, most int) []End {
	all := []End{}
	for _, e := range privileged.Of(b).Endings(id).All {
		if len(all) == most {
			break
		}
		words := e.Cause.Words()
		if e.Cause.Topic != "" && !seesDenials(ctx) {
			e.Cause.Topic = ""
			e.Text = words.Seen
		}
		all = append(all, End{
			Diagnosis: Diagnosis{words.Seen, words.Usually, e.Cause.Topic},
			At:        e.At,
			ClientID:  Shorten(e.ClientID),
			User:      e.Username,
			Address:   e.Address,
			Refused:   e.Refused,
			Code:      int(e.Code),
			Reason:    e.Code.String(),
			Text:      Shorten(e.Text),
		})
	}
	return all
}

func client(ctx context.Context, s *Server, in *clientIn) (ClientDetail, error) {
	i, ok := s.o.Broker.Session(in.ID)
	d := ClientDetail{
		Client:  clientOf(i, s.rates.look(s.o.Broker, time.Now())),
		Limits:  []ClientLimit{},
		Trouble: describeFindings(s.Findings(ctx, in.ID, TroublePeriod).All),
		Ends:    endsOf(ctx, s.o.Broker, in.ID, 20),
	}
	for _, l := range privileged.Of(s.o.Broker).QueueLimitsOf(in.ID) {
		d.Limits = append(d.Limits, ClientLimit{Name: l.Name, Limit: int64(l.Limit), Grows: l.Grows, SetBy: l.Quota})
	}
	for _, l := range s.o.Broker.LimitsOf(in.ID) {
		d.Limits = append(d.Limits, ClientLimit{Name: l.Name, Limit: l.Limit})
	}
	if ok {
		_ = s.o.Broker.UnacknowledgedMessages(in.ID, func(m broker.UnacknowledgedMessage) bool { // it fails if the session has just ended
			d.Unacknowledged = append(d.Unacknowledged, Unacknowledged{Shorten(m.Topic), m.Published})
			return len(d.Unacknowledged) < 10
		})
		return d, nil
	}
	p := NotFound(fmt.Sprintf("there is no client %q", in.ID), "")
	if len(d.Ends) > 0 {
		e := d.Ends[0]
		p.Hint = fmt.Sprintf("its last connection ended at %s: %s: %s", e.At.Format(time.RFC3339), e.Reason, e.Text)
	}
	if len(d.Trouble) > 0 {
		p.Hint = strings.TrimSuffix(d.Trouble[0].Seen+"; "+p.Hint, "; ")
	}
	return d, p
}

type endsIn struct {
	Client string `query:"client" doc:"Only this client's connections."`
	Limit  int    `query:"limit" def:"100" doc:"Maximum number of results. 0: all."`
}

func ends(ctx context.Context, s *Server, in *endsIn) (Page[End], error) {
	return Page[End]{Items: endsOf(ctx, s.o.Broker, in.Client, cmp.Or(in.Limit, math.MaxInt))}, nil
}

type disconnectIn struct {
	clientIn
	Code int `json:"code" def:"152" doc:"Reason code for an MQTT 5 client: 135 not authorized, 137 busy, 139 shutting down, 151 quota, 152 administrative action, 156 use another server, 157 server moved."`
}

// Done is the answer of an operation without a result.
type Done struct {
	Done bool `json:"done"`
}

func disconnect(_ context.Context, s *Server, in *disconnectIn) (Done, error) {
	if !slices.Contains([]int{135, 137, 139, 151, 152, 156, 157}, in.Code) {
		return Done{}, BadRequest(fmt.Sprintf("code: %d is not allowed here", in.Code), "use 135, 137, 139, 151, 152, 156 or 157")
	}
	if !s.o.Broker.Disconnect(in.ID, packet.Reason(in.Code)) {
		return Done{}, NotFound(fmt.Sprintf("the client %q is not connected", in.ID), "")
	}
	return Done{true}, nil
}

// RemovedName names what was removed.
type RemovedName struct {
	Removed string `json:"removed"`
}
