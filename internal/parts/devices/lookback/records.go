package lookback

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/observe/journal"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/removed"
	"github.com/myelin-mqtt/myelin/internal/parts/devices/visits"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Records gives access to the lasting records of a node. Any field may be nil, and then has no records.
type Records struct {
	Journal *journal.Journal // set by Start
	History *history.API
	Visits  *visits.Table
	Removed *removed.List
	Users   *identity.Table
	// InFile reports whether the password file has a user.
	InFile func(user string) bool
}

const (
	// journalMemory bounds the activity of all devices, because clients decide how many failures there are. A small
	// machine uses less.
	journalMemory = 16 << 20
	journalPath   = "/devices/journal"
	nodeWait      = 2 * time.Second
)

// Start begins the journal of a broker, and saves it in a directory, unless that is "".
func (r *Records) Start(b *broker.Broker, dir string, log *slog.Logger) (stop func()) {
	j, stopSaving := journal.Start(journal.Options{
		Directory: directory{r, b}, Dir: dir, Memory: int(budget.OfProgram().Share(journalMemory)), Log: log,
	})
	r.Journal = j
	program := privileged.Of(b)
	stopWatching := program.WatchProblems(func(e event.Event) {
		if !program.Claims().IsOwn(e.ClientID) {
			j.Note(e)
		}
	})
	return func() {
		stopWatching()
		stopSaving()
	}
}

// RouteForNodes lets the other nodes of a cluster read the journal.
func (r *Records) RouteForNodes(s *api.Server) {
	s.HandleForNodes("GET "+journalPath, api.Read, http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		var q journal.Query
		_ = json.Unmarshal([]byte(request.FormValue("query")), &q) // a node has written it
		api.SendJSON(w, request, r.Journal.Find(q))
	}))
}

// Failures asks the journals of this node and of the given other nodes. silent lists those that did not answer.
func (r *Records) Failures(ctx context.Context, s *api.Server, nodes []string, q journal.Query) (all []journal.Found, silent []string) {
	text, _ := json.Marshal(q) // its times were parsed from RFC 3339
	path := journalPath + "?" + url.Values{"query": {string(text)}}.Encode()
	answers, silent := api.AskNodes[[]journal.Found](ctx, s, nodes, path, nodeWait)
	return q.Newest(append(r.Journal.Find(q), slices.Concat(answers...)...)), silent
}

// directory implements journal.Directory. It also works when the broker has stopped.
type directory struct {
	*Records
	b *broker.Broker
}

func (d directory) Client(id string) (user string, known bool) {
	if id == "" {
		return "", false
	}
	if user := privileged.Of(d.b).UserOf(id); user != "" {
		return user, true
	}
	if v := d.Visits.Last(id, ""); v != nil {
		return v.User, true
	}
	at, _ := privileged.Of(d.b).LastStart(id)
	return "", !at.IsZero()
}

func (d directory) User(name string) (id uint64, known bool) {
	if u := d.Users.User(name); u != nil {
		return u.ID, true
	}
	return 0, name != "" && d.InFile != nil && d.InFile(name)
}

func (d directory) IsRemoved(user string, userID uint64, client string, at time.Time) bool {
	return d.Removed.Covers(user, client, "", at.UnixMilli()) || (userID != 0 && d.Users != nil && d.Users.Removed(user, userID))
}
