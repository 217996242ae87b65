package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime/metrics"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/server/systemd"
	"github.com/myelin-mqtt/myelin/packet"
)

type purgeIn struct {
	sessionFilter
	AsOf   string `query:"as_of" doc:"Count away_for back from this time, such as the as_of of a dry run."`
	DryRun bool   `query:"dry_run" doc:"Only show what would be removed."`
}

// purge ends the selected sessions of offline clients. It never ends the session of a forward, even while the forward
// is offline because its destination is unreachable.
func purge(ctx context.Context, s *Server, in *purgeIn) (Removed, error) {
	gone := Removed{DryRun: in.DryRun, Some: []string{}}
	if in.sessionFilter == (sessionFilter{}) {
		return gone, BadRequest("no sessions are selected", "use match, user, away_for or holds; a value of 0 selects nothing")
	}
	now, err := ReadTime("as_of", in.AsOf, time.Now().UTC())
	if err != nil {
		return gone, err
	}
	if time.Until(now) > time.Minute { // it would select clients that have just left; nodes' clocks may differ a little
		return gone, BadRequest("as_of: the time is in the future", "")
	}
	if in.DryRun {
		gone.AsOf = now
	}
	forwards := s.o.Broker.Forwards()
	s.o.Broker.Sessions(0, func(i broker.SessionInfo) bool {
		if i.Connected || slices.Contains(forwards, i.ClientID) || !in.selects(&i, now) {
			return ctx.Err() == nil
		}
		// The state is checked again without a lock, so a client that has reconnected keeps its session.
		if in.DryRun || s.o.Broker.EndSession(i.ClientID) == nil {
			gone.add(i.ClientID, i.Bytes)
		}
		return ctx.Err() == nil
	})
	return gone, ctx.Err()
}

type endSessionIn struct {
	clientIn
	Disconnect bool `query:"disconnect" doc:"Disconnect the client first. Otherwise a connected client's session is kept."`
}

func endSession(ctx context.Context, s *Server, in *endSessionIn) (Done, error) {
	err := s.o.Broker.EndSession(in.ID)
	if !in.Disconnect || !errors.Is(err, broker.ErrConnected) {
		return Done{true}, err
	}
	return Done{true}, EndSession(ctx, s.o.Broker, in.ID)
}

// EndSession ends the session of a client, if it has one, and first disconnects the client if necessary.
func EndSession(ctx context.Context, b *broker.Broker, id string) error {
	err := b.EndSession(id)
	// The connection takes a moment to end, and the client may be back before the session has ended.
	const patience, pause = 5 * time.Second, 2 * time.Millisecond
	for end := time.Now().Add(patience); errors.Is(err, broker.ErrConnected) && time.Now().Before(end) && ctx.Err() == nil; {
		b.Disconnect(id, packet.AdministrativeAction)
		time.Sleep(pause)
		err = b.EndSession(id)
	}
	if errors.Is(err, broker.ErrNoSession) { // it ended with the connection
		return nil
	}
	return err
}

// Listener is a listener for MQTT clients.
type Listener struct {
	URL         string `json:"url"`
	Connections int64  `json:"connections"`

	CertificateEnd   time.Time `json:"certificate_end,omitzero" wide:"1" doc:"Earliest expiry of the listener's certificates, if it has any."`
	CertificateFault bool      `json:"certificate_fault,omitempty" wide:"1" doc:"The certificate files have an error, so the last valid version stays in use."`
}

// Reach is the address that devices connect to.
type Reach struct {
	Hosts     []string `json:"hosts" doc:"The broker's IP addresses and host names. Those covered by its certificate come first."`
	TLSPort   int      `json:"tls_port,omitempty" doc:"TLS port, if any."`
	PlainPort int      `json:"plain_port,omitempty" doc:"Unencrypted port, if any."`
	Authority bool     `json:"authority" doc:"Devices need the CA certificate printed by the authority operation."`
	Problem   string   `json:"problem,omitempty" doc:"Why devices may not find the broker, such as a changed address. Omitted if all is well."`
	Hint      string   `json:"hint,omitempty" doc:"Suggested fix."`
}

// Listeners are the listeners for MQTT clients.
type Listeners struct {
	Page[Listener]
	Reach *Reach `json:"reach,omitempty" doc:"Where devices connect. Omitted if there is no TCP or TLS listener."`
}

func listeners(_ context.Context, s *Server, _ *None) (all Listeners, err error) {
	stats := s.o.Broker.Stats()
	for _, l := range s.o.Broker.Listeners() {
		x := Listener{URL: l.URL, Connections: l.Connections}
		for _, of := range stats.Listeners {
			if of.URL == l.URL {
				x.CertificateEnd = of.CertificateEnd
				x.CertificateFault = of.CertificateFault
			}
		}
		all.Items = append(all.Items, x)
	}
	if s.o.Reach != nil {
		all.Reach = s.o.Reach()
	}
	return all, nil
}

// Limit is a limit for all clients together.
type Limit struct {
	Name  string `json:"name" doc:"Name of the setting."`
	Limit int64  `json:"limit" doc:"0: unlimited."`
	Used  int64  `json:"used"`
}

func limits(_ context.Context, s *Server, _ *None) (page Page[Limit], err error) {
	for _, l := range s.o.Broker.Limits() {
		page.Items = append(page.Items, Limit(l))
	}
	return page, nil
}

// Memory reports how much memory the broker uses for one purpose.
type Memory struct {
	What  string `json:"what"`
	Bytes int64  `json:"bytes" unit:"bytes"`
	Note  string `json:"note,omitempty"`
}

const maxHolders = 10

func memory(ctx context.Context, s *Server, _ *None) (Page[Memory], error) {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(samples)
	st := s.o.Broker.Stats()
	b := s.o.Broker
	_, slow := b.SlowClientBacklog()
	var outbound int64
	top := TopN[Memory]{N: maxHolders, Compare: func(a, b Memory) int { return cmp.Compare(b.Bytes, a.Bytes) }}
	b.Sessions(0, func(i broker.SessionInfo) bool {
		outbound += int64(i.Outbound)
		x := Memory{
			What:  "client " + i.ClientID,
			Bytes: int64(i.Outbound) + i.Bytes,
			Note:  "its messages and unsent output, including messages on disk",
		}
		if x.Bytes > 0 {
			top.Add(x)
		}
		return ctx.Err() == nil
	})
	return Page[Memory]{Items: append([]Memory{
		{"process", int64(samples[0].Value.Uint64()), "memory obtained from the operating system"},
		{"heap", int64(samples[1].Value.Uint64()), "objects, including unused ones not yet freed"},
		{"stacks", int64(samples[2].Value.Uint64()), ""},
		{"retained messages", st.RetainedBytes, "topics and payloads"},
		{"queues", st.QueuedBytes, "of persistent sessions; on disk, unless everything is in memory"},
		{"slow clients", slow, "messages for connected clients without a persistent session"},
		{"output", outbound, "bytes not yet written to client sockets"},
	}, top.Sorted()...)}, ctx.Err()
}

// Stats holds the broker's counters and state. Myelin's internal clients are included only in the counts of bytes and
// of lost messages.
type Stats struct {
	Uptime              int64             `json:"uptime" unit:"seconds" doc:"In seconds."`
	Connected           int64             `json:"connected"`
	ConnectedMax        int64             `json:"connected_max"`
	Connects            uint64            `json:"connects" doc:"Successful connections."`
	Refused             uint64            `json:"refused" doc:"Refused connections."`
	Connecting          int64             `json:"connecting" doc:"Connections that are still waiting for a CONNACK."`
	Load                string            `json:"load" doc:"ok; crowded: new clients wait; busy: new clients are refused; shedding: QoS 0 messages are dropped, too."`
	LoadReason          string            `json:"load_reason,omitempty" doc:"Which resource is running low."`
	Takeovers           uint64            `json:"takeovers" doc:"Connections replaced by another with the same client ID."`
	Sessions            int               `json:"sessions"`
	Subscriptions       int               `json:"subscriptions"`
	Retained            int               `json:"retained"`
	RetainedBytes       int64             `json:"retained_bytes" unit:"bytes"`
	Queued              int               `json:"queued"`
	QueuedBytes         int64             `json:"queued_bytes" unit:"bytes"`
	PublishIn           uint64            `json:"publish_in" doc:"Messages from clients."`
	PublishOut          uint64            `json:"publish_out" doc:"Messages to clients."`
	BytesIn             uint64            `json:"bytes_in" unit:"bytes"`
	BytesOut            uint64            `json:"bytes_out" unit:"bytes"`
	BadPackets          uint64            `json:"bad_packets"`
	DeniedPublishes     uint64            `json:"denied_publishes"`
	DeniedSubscriptions uint64            `json:"denied_subscriptions"`
	SessionsExpired     uint64            `json:"sessions_expired"`
	Store               string            `json:"store" doc:"ok, full or failed."`
	DiskFree            int64             `json:"disk_free" unit:"bytes" doc:"Free bytes. -1: unknown."`
	Dropped             map[string]uint64 `json:"dropped" doc:"Lost messages by reason."`
}

func stats(_ context.Context, s *Server, _ *None) (Stats, error) {
	t := privileged.Of(s.o.Broker).StatsOfDevices()
	return Stats{
		Uptime:              Seconds(time.Since(s.started)),
		Connected:           t.Connected,
		ConnectedMax:        t.ConnectedMax,
		Connects:            t.Connects,
		Refused:             t.Refused,
		Connecting:          t.Connecting,
		Load:                t.Load.String(),
		LoadReason:          t.LoadReason,
		Takeovers:           t.Takeovers,
		Sessions:            t.Sessions,
		Subscriptions:       t.Subscriptions,
		Retained:            t.Retained,
		RetainedBytes:       t.RetainedBytes,
		Queued:              t.Queued,
		QueuedBytes:         t.QueuedBytes,
		PublishIn:           t.PublishIn,
		PublishOut:          t.PublishOut,
		BytesIn:             t.BytesIn,
		BytesOut:            t.BytesOut,
		BadPackets:          t.BadPackets,
		DeniedPublishes:     t.DeniedPublishes,
		DeniedSubscriptions: t.DeniedSubscriptions,
		SessionsExpired:     t.SessionsExpired,
		Store:               t.Store,
		DiskFree:            t.DiskFree,
		Dropped:             t.Dropped,
	}, nil
}

// Setting is a setting of the configuration.
type Setting struct {
	Key     string `json:"key"`
	Value   string `json:"value" doc:"Secrets are hidden."`
	Default string `json:"default,omitempty" wide:"1" doc:"Default value. Omitted if empty."`
	Initial string `json:"initial,omitempty" show:"json" doc:"Value in the file written by myelin init. Omitted if it is the default."`
}

// JoinSettings returns settings as one line of text.
func JoinSettings(all []Setting) string {
	var words []string
	for _, s := range all {
		words = append(words, s.Key+"="+s.Value)
	}
	return strings.Join(words, " ")
}

// Reload is the state of the configuration file.
type Reload struct {
	Since  time.Time `json:"configuration_since" doc:"When the current configuration took effect."`
	Failed time.Time `json:"reload_failed,omitzero" doc:"When a later reload failed, if one did."`
	Faults []string  `json:"reload_faults,omitempty" doc:"Errors from that reload."`

	File         string   `json:"configuration_file,omitempty" show:"json" doc:"Omitted if the broker was started without a file."`
	NeedsRestart []string `json:"needs_restart,omitempty" show:"json" doc:"Settings whose new values require a restart."`
}

// Settings are the settings in effect.
type Settings struct {
	Page[Setting]
	Reload
	Overruled []Setting `json:"overruled,omitempty" doc:"This node's values that are overridden by the cluster's."`
}

// Note returns a remark about the list, or "".
func (s Settings) Note() string {
	if len(s.Faults) == 0 && len(s.Overruled) > 0 {
		return "the list shows the cluster's values; these local values take effect once all nodes have them: " + JoinSettings(s.Overruled)
	} else if len(s.Faults) == 0 {
		return ""
	}
	more := ""
	if n := len(s.Faults) - 1; n > 0 {
		more = fmt.Sprintf(" (and %d more)", n)
	}
	return fmt.Sprintf("the reload at %s failed and changed nothing: %s%s", s.Failed.Format(time.RFC3339), s.Faults[0], more)
}

func settings(_ context.Context, s *Server, _ *None) (Settings, error) {
	all := Settings{Reload: s.reload()}
	if s.o.Settings != nil {
		all.Items, all.Overruled = s.o.Settings()
	}
	return all, nil
}

func (s *Server) reload() Reload {
	if s.o.Reload == nil {
		return Reload{Since: s.started.UTC().Truncate(time.Second)}
	}
	return s.o.Reload()
}

// State describes what the broker stores, and where.
type State struct {
	PID           int       `json:"pid"`
	Version       string    `json:"version"`
	Started       time.Time `json:"started"`
	Data          string    `json:"data" doc:"Absolute path of the data directory."`
	Durability    string    `json:"durability"`
	Store         string    `json:"store" doc:"ok, full (the disk is full) or failed (no stored message is acknowledged until a restart)."`
	DiskFree      int64     `json:"disk_free" unit:"bytes" doc:"Free bytes on the disk. -1: unknown."`
	Sessions      int       `json:"sessions"`
	Connected     int64     `json:"connected"`
	Queued        int       `json:"queued" doc:"Messages in session queues."`
	QueuedBytes   int64     `json:"queued_bytes" unit:"bytes"`
	Retained      int       `json:"retained"`
	RetainedBytes int64     `json:"retained_bytes" unit:"bytes"`
	Reload
}

func state(_ context.Context, s *Server, _ *None) (State, error) {
	st := privileged.Of(s.o.Broker).StatsOfDevices()
	return State{
		PID:           os.Getpid(),
		Version:       s.o.Version,
		Started:       s.started.UTC().Truncate(time.Second),
		Data:          s.o.Data,
		Durability:    s.o.Durability,
		Sessions:      st.Sessions,
		Connected:     st.Connected,
		Queued:        st.Queued,
		QueuedBytes:   st.QueuedBytes,
		Retained:      st.Retained,
		RetainedBytes: st.RetainedBytes,
		Store:         st.Store,
		DiskFree:      st.DiskFree,
		Reload:        s.reload(),
	}, nil
}

type queuesIn struct {
	Limit int    `query:"limit" def:"20" doc:"Maximum number of sessions, up to 10000. 0: only the totals."`
	Sort  string `query:"sort" def:"bytes" enum:"bytes,messages" doc:"Sort order."`
}

// Queues are the sizes of the sessions' queues.
type Queues struct {
	Holders  int      `json:"holders" doc:"Sessions with messages."`
	Messages int      `json:"messages" doc:"Messages in all queues, counted once per queue."`
	Bytes    int64    `json:"bytes" unit:"bytes" doc:"Total size of the topics and payloads of these messages."`
	Top      []Holder `json:"top" doc:"Sessions with the largest queues, largest first."`
}

// Holder is a session with the size of its queue, including messages in flight.
type Holder struct {
	ClientID  string `json:"client_id"`
	Messages  int    `json:"messages"`
	Bytes     int64  `json:"bytes" unit:"bytes"`
	Connected bool   `json:"connected"`
}

func queues(_ context.Context, s *Server, in *queuesIn) (Queues, error) {
	if in.Limit < 0 || in.Limit > 10_000 {
		return Queues{}, BadRequest("limit: expected 0 to 10000", "")
	}
	order := broker.ByBytes
	if in.Sort == "messages" {
		order = broker.ByMessages
	}
	return QueuesOf(s.o.Broker.Queues(order, in.Limit)), nil
}

// QueuesOf converts a report to its form in the API.
func QueuesOf(q broker.QueueReport) Queues {
	a := Queues{Holders: q.Holders, Messages: q.Messages, Bytes: q.Bytes, Top: []Holder{}}
	for _, h := range q.Top {
		a.Top = append(a.Top, Holder(h))
	}
	return a
}

type backupIn struct {
	Dir string `json:"dir" use:"argreq" doc:"Path on the broker's machine; must be absolute in API requests and with --url. The directory must be empty or not exist."`
}

// Backup describes a finished backup.
type Backup struct {
	Dir string `json:"dir"`
}

func backup(ctx context.Context, s *Server, in *backupIn) (Backup, error) {
	if !filepath.IsAbs(in.Dir) {
		return Backup{}, BadRequest("dir: must be an absolute path", "the backup is written on the broker's machine")
	}
	if systemd.IsPrivateTmp(os.DirFS("/"), in.Dir) {
		const detail = "dir: only the service would see this backup, and systemd would delete it at the next stop"
		return Backup{}, Problem{Status: http.StatusUnprocessableEntity, Detail: detail, Hint: hintNotWritable}
	}
	return Backup(*in), s.backUp(ctx, in.Dir)
}

func (s *Server) backUp(ctx context.Context, dir string) error {
	if s.o.Backup != nil {
		return s.o.Backup(ctx, dir)
	}
	return s.o.Broker.Backup(ctx, dir)
}
