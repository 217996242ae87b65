package forwards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the operations on bridges, sinks and other forwards. The zero value behaves as if there were none.
type API struct {
	Set  *forward.Set // the bridges, sinks and the history
	Leaf *bridge.Link // nil: the broker is not a leaf

	service *Service // nil: it has no configuration, and stores nothing
}

// Extend adds the operations on forwards to an HTTP server.
func (a *API) Extend(o *api.Options) {
	o.Operations = append(o.Operations, a.operations()...)
}

// forwardsPath is the common URL prefix of the operations on bridges, sinks and the history.
const forwardsPath = "/forwards"

func (a *API) operations() []api.Operation {
	const get, post, del, one = http.MethodGet, http.MethodPost, http.MethodDelete, forwardsPath + "/{forward}"
	all := []api.Operation{
		api.Op("forwards", get, forwardsPath, api.Read,
			"List bridges, sinks and the message history, with their backlogs and last errors.", a.forwards),
		forwardOp(a, "forward-pause", post, one+"/pause", api.Operate,
			"Pause forwarding. Messages stay queued, and the pause persists across restarts.", pauseForward(true)),
		forwardOp(a, "forward-resume", post, one+"/resume", api.Operate, "Resume forwarding.", pauseForward(false)),
		api.Op("forward-skip", post, one+"/skip", api.Operate,
			"Move the first queued message to the dead-letter queue and show it.", a.skipMessage),
		api.Op("forward-rejected", get, one+"/rejected", api.Read,
			"List the dead-letter queue, oldest first, with the reason for each rejection.", a.rejectedMessages),
		forwardOp(a, "forward-retry", post, one+"/retry", api.Operate, "Move dead letters back to the end of the queue.", retryMessages),
		api.Op("forward-discard", post, one+"/discard", api.Admin, "Delete dead letters for good.", a.discardMessages),
		forwardOp(a, "forward-delete", del, one, api.Admin,
			"Delete the messages queued for a forward that is no longer configured.", deleteForward),
		api.Op("forward-test", post, forwardsPath+"/test", api.Admin,
			"Show what each forward would send for a message. Nothing is sent.", a.testForwards),
	}
	all = append(all, a.storedOperations()...)
	for i := range all {
		all[i].Node = a.nodeOf
	}
	return append(all, api.Op("leaf", get, "/leaf", api.Read,
		"Show the state of this leaf's link to its cluster, and the number of queued messages.", a.leafStatus))
}

// Forward describes a bridge, a sink or the history. Its counters restart with the process that runs it.
type Forward struct {
	Name           string            `json:"name"`
	Kind           string            `json:"kind,omitempty" doc:"bridge, leaf, history, or the sink type."`
	State          string            `json:"state" doc:"up, idle (destination not tried yet), waiting (destination unavailable or refusing), paused, starting, removed (no longer configured) or elsewhere (its node does not respond)."`
	Node           string            `json:"node,omitempty" doc:"Cluster node that runs the forward."`
	Backlog        int               `json:"backlog" doc:"Messages not yet delivered to the destination."`
	Oldest         time.Time         `json:"oldest,omitzero" doc:"When the oldest queued message arrived."`
	Rejected       int               `json:"rejected" doc:"Messages in the dead-letter queue."`
	Dropped        uint64            `json:"dropped" doc:"Lost messages."`
	Problem        string            `json:"problem,omitempty" doc:"Why the forward is waiting, or what is failing while it is up."`
	Health         string            `json:"health,omitempty" show:"json" doc:"Absent if nothing is wrong. blocked: nothing is forwarded. degraded: it works, apart from the problem. dead_letters: it works or is paused, and has dead letters."`
	Hint           string            `json:"hint,omitempty" doc:"Suggested fix."`
	Stuck          *StuckMessage     `json:"stuck,omitempty" show:"json" doc:"The first queued message, if a sink's destination refuses it but accepts later ones."`
	First          *StuckMessage     `json:"first,omitempty" show:"json" doc:"The first queued message, if a sink waits and the message or the destination may be at fault."`
	Destination    string            `json:"destination,omitempty" wide:"1"`
	Since          time.Time         `json:"since" wide:"1" doc:"When the state last changed."`
	LastError      string            `json:"last_error,omitempty" wide:"1" doc:"The most recent error. It is kept after the forward recovers."`
	LastErrorAt    time.Time         `json:"last_error_at,omitzero" wide:"1"`
	BacklogBytes   int64             `json:"backlog_bytes" wide:"1" unit:"bytes"`
	MaxQueued      int64             `json:"max_queued,omitempty" wide:"1" unit:"bytes" doc:"Limit for backlog_bytes. Omitted if unlimited."`
	Holds          bool              `json:"holds,omitempty" wide:"1" doc:"The forward deliberately holds messages for up to an hour."`
	Forwarded      uint64            `json:"forwarded" wide:"1" doc:"Messages accepted by the destination."`
	Received       uint64            `json:"received" wide:"1" doc:"Messages received over a bridge."`
	Retries        uint64            `json:"retries" wide:"1"`
	Drops          map[string]uint64 `json:"drops,omitempty" wide:"1" doc:"Lost messages by reason."`
	LastDropAt     time.Time         `json:"last_drop_at,omitzero" wide:"1" doc:"When a message was last lost. Messages dropped to break a loop do not count."`
	LastRejectedAt time.Time         `json:"last_rejected_at,omitzero" wide:"1" doc:"When a message was last dead-lettered automatically."`
	Session        string            `json:"session" wide:"1" doc:"Client ID of the forward's queue, for use with the why and trace operations."`
	Stored         bool              `json:"stored,omitempty" wide:"1" doc:"The forward is stored and can be changed through the API."`
	File           string            `json:"file,omitempty" wide:"1" doc:"Name of the configuration file, if any. Only for a forward that is not stored."`
}

func describeForward(s *forward.Status) Forward {
	second := func(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }
	f := Forward{
		Name: s.Name, Kind: s.Kind, State: string(s.State), Node: s.Node, Backlog: s.Backlog, Oldest: second(s.Oldest),
		Rejected: s.Rejected, Destination: s.Destination, Since: second(s.Since), LastError: s.Error, LastErrorAt: second(s.ErrorAt),
		BacklogBytes: s.BacklogBytes, Holds: s.Holds, Forwarded: s.Forwarded, Received: s.Received, Retries: s.Retries,
		Drops: s.Drops, LastDropAt: second(s.DroppedAt), LastRejectedAt: second(s.RejectedAt), Session: s.SessionID,
	}
	if m := s.First; m != nil && m.IsStuck {
		f.Stuck = describeStuck(&m.Message)
	} else if m != nil {
		f.First = describeStuck(&m.Message)
	}
	if s.State != forward.Removed {
		f.MaxQueued = s.MaxQueued
	}
	for why, n := range s.Drops {
		if why != forward.AlreadyWritten && why != forward.NeedlessCopy && why != forward.Duplicate {
			f.Dropped += n
		}
	}
	if s.Rejected > 0 {
		f.Health = "dead_letters"
	}
	switch {
	case s.State == forward.Waiting:
		f.Health = "blocked"
		f.Problem = s.Error
		f.Hint = s.Hint
	case s.State == forward.Removed:
		f.Hint = "configure it again, or run `myelin ctl forward prune " + phrase.ShellWord(s.Name) + "`"
	case s.State == forward.Paused:
		f.Hint = "`myelin ctl forward resume " + s.Name + "` lets it go on"
	case s.Warning.What != "":
		f.Health = "degraded"
		f.Problem = s.Warning.What
		f.Hint = s.Warning.Hint
	case s.Rejected > 0:
		f.Problem = f.recentRejections(time.Now())
		f.Hint = "`myelin ctl forward rejected " + s.Name + "` says why messages were rejected"
	default:
		f.Hint = s.Remark
	}
	return f
}

// ForwardList is the list of all forwards.
type ForwardList struct{ api.Page[Forward] }

// Note shows the messages at which sinks wait, or returns "" if there are none.
func (l ForwardList) Note() string {
	var notes []string
	for _, f := range l.Items {
		waits := " waits, and its first message is "
		if f.Stuck != nil {
			waits = " is stuck at "
		}
		if m := cmp.Or(f.Stuck, f.First); m != nil {
			skip := "`myelin ctl forward skip " + f.Name + " --id " + m.ID + "`"
			notes = append(notes, f.Name+waits+m.summary(m.Topic)+"; "+skip+" moves it to the dead-letter queue")
		}
	}
	return strings.Join(notes, "; ")
}

func (a *API) forwards(ctx context.Context, s *api.Server, _ *api.None) (ForwardList, error) {
	all := List(ctx, s, a.Set)
	if a.service != nil {
		a.service.addOrigins(all)
	}
	return ForwardList{api.Page[Forward]{Items: all}}, nil
}

// List describes the forwards of set, which may be nil. In a cluster it gets each forward's state from the node that
// runs the forward.
func List(ctx context.Context, s *api.Server, set *forward.Set) (all []Forward) {
	if set == nil {
		return nil
	}
	answers := map[string][]Forward{}
	for _, status := range set.Statuses() {
		all = append(all, atItsNode(ctx, s, &status, answers))
	}
	return all
}

// nodeOf returns the node that runs the forward named in a request, or "" if this node should answer.
func (a *API) nodeOf(s *api.Server, r *http.Request) string {
	if name := r.PathValue("forward"); name != "" && a.Set != nil {
		if q, err := a.Set.Queue(name); err == nil {
			return s.OtherNode(r.Context(), q.Status().Node)
		}
	}
	return ""
}

// atItsNode fetches a forward's description from the node that runs the forward. If that node does not respond, it
// returns the local description. The map caches each node's response between calls.
func atItsNode(ctx context.Context, s *api.Server, status *forward.Status, answers map[string][]Forward) Forward {
	if node := s.OtherNode(ctx, status.Node); node != "" {
		if _, asked := answers[node]; !asked {
			answers[node] = forwardsAt(ctx, s, node)
		}
		if i := slices.IndexFunc(answers[node], func(x Forward) bool { return x.Session == status.SessionID }); i >= 0 {
			return answers[node][i]
		}
	}
	return describeForward(status)
}

// forwardsAt asks a node for its forwards. It returns nil if the node does not answer.
func forwardsAt(ctx context.Context, s *api.Server, node string) []Forward {
	var page api.Page[Forward]
	if s.AskNode(ctx, node, api.Prefix+forwardsPath, 2*time.Second, &page) != nil {
		return nil
	}
	return page.Items
}

type forwardIn struct {
	Forward string `path:"forward" doc:"Name of the bridge or sink. Use history for the message history."`
}

// forwardOp returns an API operation that looks up the forward named in the path and calls f with it. It converts the
// errors of f to HTTP problems.
func forwardOp[Out any](
	a *API, name, method, path string, need api.Role, doc string, f func(context.Context, *forward.Set, *forward.Queue) (Out, error),
) api.Operation {
	return api.Op(name, method, path, need, doc, func(ctx context.Context, _ *api.Server, in *forwardIn) (out Out, err error) {
		q, err := a.queue(in.Forward)
		if err != nil {
			return out, err
		}
		out, err = f(ctx, a.Set, q)
		return out, asProblem(err)
	})
}

// queue returns the queue of the forward that a request names.
func (a *API) queue(name string) (*forward.Queue, error) {
	if a.Set != nil {
		if q, err := a.Set.Queue(name); err == nil {
			return q, nil
		}
	}
	return nil, api.NotFound("there is no forward "+fault.Quote(name), "`myelin ctl forward list` lists them")
}

// asProblem converts the error of a command, which may be nil, to an HTTP problem.
func asProblem(err error) error {
	switch {
	case errors.Is(err, forward.ErrRefused):
		return api.Problem{Status: http.StatusConflict, Detail: err.Error(), Hint: fault.Of(err)[0].Hint}
	case errors.Is(err, store.ErrElsewhere):
		return api.Problem{Status: http.StatusServiceUnavailable, Detail: "the forward is moving to another node", Hint: "try again"}
	}
	return err
}

func pauseForward(paused bool) func(context.Context, *forward.Set, *forward.Queue) (api.Done, error) {
	return func(ctx context.Context, all *forward.Set, q *forward.Queue) (api.Done, error) {
		return api.Done{Done: true}, all.Pause(ctx, q.Name(), paused)
	}
}

// RemovedForward is a forward that was deleted.
type RemovedForward struct {
	api.RemovedName
	Messages int `json:"messages" doc:"Queued and dead-lettered messages deleted with the forward."`
}

func deleteForward(_ context.Context, all *forward.Set, q *forward.Queue) (RemovedForward, error) {
	s := q.Status()
	return RemovedForward{api.RemovedName{Removed: s.Name}, s.Backlog + s.Rejected}, all.Delete(s.Name)
}

type testForwardsIn struct {
	Topic   string `json:"topic" use:"argreq" doc:"Topic name."`
	Payload string `json:"payload,omitempty" use:"arg" doc:"The payload as text."`
}

// ForwardPreview is what a forward would do with a message.
type ForwardPreview struct {
	Name  string `json:"name"`
	Kind  string `json:"kind"`
	Sends string `json:"sends,omitempty" doc:"Omitted if nothing would be sent."`
	Error string `json:"error,omitempty" doc:"Why the message would be rejected."`
}

// ForwardPreviews has the forwards whose filters match a message.
type ForwardPreviews struct {
	Forwards []ForwardPreview `json:"forwards"`
}

// Text returns the answer for a terminal.
func (p ForwardPreviews) Text() string {
	var b strings.Builder
	for _, f := range p.Forwards {
		fmt.Fprintf(&b, "%s (%s)\n%s", f.Name, f.Kind, indented(f.Sends, f.Error))
	}
	return cmp.Or(b.String(), "no forward has a filter for this topic\n")
}

// Fails implements api.Verdict.
func (p ForwardPreviews) Fails() bool {
	return slices.ContainsFunc(p.Forwards, func(f ForwardPreview) bool { return f.Error != "" })
}

// indented formats a preview for a terminal. It shows either the output that a forward would send, or the reason why
// the forward would reject the message.
func indented(sends, rejection string) string {
	text := cmp.Or(sends, "nothing: its conditions exclude the message")
	if rejection != "" {
		text = "rejected: " + rejection
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		fmt.Fprintf(&b, "  %s\n", phrase.Printable(strings.TrimSuffix(line, "\n")))
	}
	return b.String()
}

func (a *API) testForwards(_ context.Context, _ *api.Server, in *testForwardsIn) (ForwardPreviews, error) {
	answer := ForwardPreviews{[]ForwardPreview{}}
	if err := checkTopic(in.Topic); err != nil {
		return answer, err
	}
	if a.Set == nil {
		return answer, nil
	}
	for _, p := range a.Set.Preview(newMessage(broker.Message{Topic: in.Topic, Payload: []byte(in.Payload)}, "", time.Now())) {
		x := ForwardPreview{Name: p.Name, Kind: p.Kind, Sends: p.Sends}
		if p.Err != nil {
			x.Error = p.Err.Error()
		}
		answer.Forwards = append(answer.Forwards, x)
	}
	return answer, nil
}
