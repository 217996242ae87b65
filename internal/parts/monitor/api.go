package monitor

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/rule"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/watch"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the monitor's HTTP operations. The zero value responds that no monitor is running.
type API struct {
	// Running returns the monitor in this process. The function may be nil, and may return nil.
	Running func() *Monitoring
	// Placement tells which cluster node runs the monitor. It is nil without a cluster.
	Placement Placement
	// Watchlist holds the stored probes and receivers. It is nil if they cannot be stored.
	Watchlist *Watchlist
	// Sight looks up the state of a watched device; see monitor.Broker. The devices part sets it before the monitor
	// runs.
	Sight func(ctx context.Context, id string, limit time.Duration) (watch.Sighting, error)
	// OldWills is the monitor.Broker.OldWills of the broker.
	OldWills watch.OldWills
	// CheckSelection returns an error if the roles or attributes of a rule seem to be mistyped. It may be nil.
	CheckSelection func(monitor.StoredProbe) error
	// Complete adds what only the devices part knows to a probe that is about to be stored. It may be nil.
	Complete func(context.Context, *monitor.StoredProbe) error
	// DeviceAt finds the device that matches a rule; see monitor.Broker. The devices part sets it too.
	DeviceAt func(context.Context, *probe.Match) (id, label string)
	// Values looks into the table of current values, which the devices part has.
	Values rule.Values
	// Declarations also come from the devices part.
	Declarations rule.Declarations
	// Users comes from there too. It is nil without stored users.
	Users rule.Users
	// ForgetAlarm ends the alarm behind a match of a rule with the given target, if there is one. It may be nil.
	ForgetAlarm func(target, topic, field string)

	// started is closed once a broker's monitor runs, or has failed to start. It is nil if none is configured.
	started chan struct{}

	standalone bool // the program has no broker
	published  bool // other machines may see the status page
	tests      testLimit
	status     publicPage
}

// Placement knows which node of a cluster runs the monitor.
type Placement interface {
	// Configured reports whether the cluster has a monitor.
	Configured() bool
	// Elsewhere returns the name of the node that runs the monitor, or "" if no other node runs it.
	Elsewhere() string
}

// Extend adds the monitor's operations and routes to an HTTP server. If there is no broker, the server reports that it
// is ready whenever the monitor is running.
func (a *API) Extend(o *api.Options) {
	a.standalone = o.Broker == nil
	a.published = slices.Contains(o.Public, StatusPath)
	known := knownErrors()
	for _, x := range slices.Concat(a.operations(), a.watchlistOperations()) {
		x.Node = a.NodeOf
		x.Errors = known
		o.Operations = append(o.Operations, x.With(api.Standalone))
	}
	o.Routes = append(o.Routes, a.routes)
	o.Introduce = append(o.Introduce, a.introduce)
	o.Embeddable = a.isBadge
	o.Offers = append(o.Offers, a)
	if a.standalone && o.Ready == nil {
		o.Ready = func() error {
			_, err := a.monitoring()
			return err
		}
	}
}

func (a *API) routes(s *api.Server) {
	for _, path := range []string{StatusPath, StatusPath + "/state.svg", StatusPath + "/availability.svg"} {
		s.HandleUnguarded("GET "+path, func(w http.ResponseWriter, r *http.Request) { a.serveStatus(s, w, r) })
	}
	s.HandleForNodes("GET "+StatusPath, api.Open, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.serveStatusData(s, w, r)
	}))
	if a.Running != nil {
		s.HandleAt("GET /probe", api.Open, a.NodeOf, prober(a.Running, s.Logger()))
	}
}

func (a *API) introduce(ctx context.Context, v *api.Visitor) {
	_, err := a.monitoring()
	v.Monitor = err == nil || errors.Is(err, errNoRunner) || errors.Is(err, errStarting)
	v.StatusPage = v.Monitor && a.showsStatus(ctx)
}

// runner returns the node to which a monitor request must be forwarded, or "" if this node handles it.
func (a *API) runner(ctx context.Context, s *api.Server) string {
	if a.Placement == nil {
		return ""
	}
	return s.OtherNode(ctx, a.Placement.Elsewhere())
}

// NodeOf returns the node to which a request that needs the monitor must be forwarded, or "" if this node handles it.
// Use it as api.Operation.Node.
func (a *API) NodeOf(s *api.Server, r *http.Request) string { return a.runner(r.Context(), s) }

// Monitoring holds the components of the monitor in this process.
type Monitoring struct {
	Monitor *monitor.Monitor // nil: it is stopped, and only Results can be exported
	Results *series.Store
	Alerts  *alert.Engine
	Hub     *remote.Hub      // nil: no agents
	Service *monitor.Service // owns the components above; needed only with API.Watchlist
}

var errNoRunner = api.Problem{
	Status: http.StatusServiceUnavailable,
	Detail: "the monitor is starting or moving to another node",
	Hint:   "try again in a few seconds; `myelin ctl cluster list` shows where it runs",
}

var errStarting = api.Problem{Status: http.StatusServiceUnavailable, Detail: "the monitor is starting", Hint: "try again in a few seconds"}

// startWait limits how long a request waits for the monitor to start.
const startWait = 5 * time.Second

// awaitMonitoring is like monitoring, but waits for a monitor that is starting. A broker serves its API before it
// starts the monitor, because the monitor needs the addresses of the listeners.
func (a *API) awaitMonitoring(ctx context.Context) (Monitoring, error) {
	if a.Placement == nil && a.isStarting() {
		select {
		case <-a.started:
		case <-ctx.Done():
		case <-time.After(startWait):
		}
	}
	return a.monitoring()
}

func (a *API) isStarting() bool {
	select {
	case <-a.started:
		return false
	default:
		return a.started != nil
	}
}

// monitoring returns the monitor, or a Problem if there is none.
func (a *API) monitoring() (Monitoring, error) {
	wasStarting := a.isStarting() // it may start between the two questions
	if a.Running != nil {
		if m := a.Running(); m != nil {
			return *m, nil
		}
	}
	if a.Placement != nil && a.Placement.Configured() {
		return Monitoring{}, errNoRunner
	}
	if wasStarting {
		return Monitoring{}, errStarting
	}
	if a.standalone {
		return Monitoring{}, api.Problem{Status: http.StatusServiceUnavailable, Detail: "the monitor is starting or stopping"}
	}
	return Monitoring{}, api.NotFound("no monitor is running here", "start the broker with --monitor-self or --monitor-config FILE")
}
