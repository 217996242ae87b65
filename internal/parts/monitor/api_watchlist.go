package monitor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/parts/users"
	"github.com/myelin-mqtt/myelin/internal/server/accounts"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func (a *API) watchlistOperations() []api.Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []api.Operation{
		watchlistOp(a, "stored-probes", get, "/monitor/stored-probes", "List probes added at runtime.", storedProbes),
		watchlistOp(a, "test-probe", post, "/monitor/stored-probes/test", "Run a probe once, without storing it.", testProbe),
		watchlistOp(a, "add-probe", post, "/monitor/stored-probes",
			"Add a probe. It starts immediately and alerts when it fails.", addProbe),
		watchlistOp(a, "set-probe-public", post, "/monitor/stored-probes/{probe}/public",
			"Put a stored probe on the status page, or take it off. The page shows only its title, state and availability.",
			setProbePublic),
		watchlistOp(a, "remove-probe", del, "/monitor/stored-probes/{probe}", "Remove a stored probe. Its history is kept.", removeProbe),
		watchlistOp(a, "receivers", get, "/monitor/receivers",
			"List alert receivers from the store and the configuration file.", receivers),
		watchlistOp(a, "test-receiver", post, "/monitor/receivers/test",
			"Send a test message to a receiver without saving the receiver.", testReceiver),
		watchlistOp(a, "add-receiver", post, "/monitor/receivers",
			"Add an alert receiver. It gets alerts from all rules that do not specify receivers.", addReceiver),
		watchlistOp(a, "remove-receiver", del, "/monitor/receivers/{receiver}", "Remove a stored receiver.", removeReceiver),
	}
}

// watcher holds what a request needs to manage stored probes and receivers, including the administrator who sent it.
type watcher struct {
	*Watchlist
	monitor *monitor.Service
	part    *API
	by      accounts.Actor
}

// watchlistOp creates an administrator's API operation that calls f as withWatchlist does.
func watchlistOp[In, Out any](a *API, name, method, path, doc string, f func(context.Context, watcher, *In) (Out, error)) api.Operation {
	return api.Op(name, method, path, api.Admin, doc, func(ctx context.Context, _ *api.Server, in *In) (Out, error) {
		return withWatchlist(ctx, a, func(w watcher) (Out, error) { return f(ctx, w, in) })
	})
}

// withWatchlist calls f with the watchlist and the running monitor. Any changes that f makes are in effect when
// withWatchlist returns, except that one of many new probes may start a little later.
func withWatchlist[Out any](ctx context.Context, a *API, f func(watcher) (Out, error)) (out Out, err error) {
	m, err := a.awaitMonitoring(ctx)
	if err != nil {
		return out, err
	}
	if a.Watchlist == nil {
		return out, api.Problem{
			Status: http.StatusConflict, Detail: "only a broker with a data directory can store probes and receivers",
			Hint: "add them to the monitor's file and reload",
		}
	}
	before := a.Watchlist.Probes.Len()
	out, err = f(watcher{a.Watchlist, m.Service, a, users.ActorOf(api.SenderOf(ctx))})
	if a.Watchlist.Probes.Len() > before {
		m.Service.RefreshSoon()
	} else {
		m.Service.Refresh()
	}
	return out, users.ProblemOf(err)
}

// validationProblem converts the validation error for a probe or receiver into an API problem.
func validationProblem(err error) api.Problem {
	if errors.Is(err, monitor.ErrInFile) {
		return api.Problem{Status: http.StatusConflict, Detail: err.Error(), Hint: "choose another name, or change it there", Field: "name"}
	}
	first := fault.Of(err)[0]
	key, rest, _ := strings.Cut(first.String(), ": ")
	if parameter := map[string]string{"message": "payload", "server": "url", "key": "secret", "token": "secret"}[key]; parameter != "" {
		return api.BadRequest(parameter+": "+rest, first.Hint) // the file has another name for it
	}
	return api.BadRequest(first.String(), first.Hint)
}

// duration parses the duration parameter with the given name. An empty text means 0.
func duration(name, text string) (time.Duration, error) {
	d, err := clock.ParseDuration(cmp.Or(text, "0s"))
	if err != nil {
		return 0, api.BadRequest(name+": "+fault.Quote(text)+" is not a duration", "for example 30s, 10m or 24h")
	}
	return d, nil
}

// StoredProbe is a probe in the store, without its password and its message.
type StoredProbe struct {
	Probe     string   `json:"probe"`
	Kind      string   `json:"kind"`
	Target    string   `json:"target,omitempty" doc:"Absent: this broker."`
	Interval  float64  `json:"interval_ms" doc:"Interval between runs, in milliseconds."`
	Publish   string   `json:"publish,omitempty" wide:"1"`
	Subscribe string   `json:"subscribe,omitempty"`
	Silent    float64  `json:"silent_ms,omitempty" wide:"1" doc:"How long a device may be silent or offline."`
	Device    string   `json:"device,omitempty" wide:"1" doc:"The user whose device the probe watches. For the kind value: the device ID."`
	Username  string   `json:"username,omitempty" wide:"1"`
	Retained  bool     `json:"retained,omitempty" wide:"1"`
	Insecure  bool     `json:"insecure,omitempty" wide:"1"`
	Secrets   []string `json:"secrets,omitempty" wide:"1" doc:"Parameters whose stored values are fully or partly hidden."`
	Unused    string   `json:"unused,omitempty" doc:"Why the probe is not running. Absent if it is running."`
	Field     []string `json:"field,omitempty" wide:"1"`
	Above     *float64 `json:"above,omitempty" show:"json"`
	Below     *float64 `json:"below,omitempty" show:"json"`
	Is        string   `json:"is,omitempty" wide:"1"`
	For       float64  `json:"for_ms,omitempty" show:"json" doc:"How long the above, below or is condition must hold before the value matches."`
	Severity  string   `json:"severity,omitempty" wide:"1" doc:"Absent: critical."`
	Public    string   `json:"public,omitempty" show:"json" doc:"Title on the status page. Absent: the page does not show the probe."`
	Revision  uint64   `json:"revision,omitempty" show:"json" doc:"Changes whenever the stored probe does."`
	FleetParams
	Only string `json:"only,omitempty" wide:"1" doc:"The roles and attributes by which a value rule selects devices, in words."`
	RuleStatus
}

func storedProbeOf(p monitor.StoredProbe, unused error) StoredProbe {
	target := serverURL(p.Target).String()
	fleet := FleetParamsOf(p.FleetSettings)
	return StoredProbe{
		Probe: p.Name, Kind: p.Kind, Target: target, Interval: api.Milliseconds(p.Interval), Publish: p.Publish, Subscribe: p.Subscribe,
		Silent: api.Milliseconds(p.Silent), Device: p.Device, Username: p.Username, Retained: p.Retained, Insecure: p.Insecure,
		Secrets: namesOf(map[string]bool{"target": target != p.Target, "payload": p.Message != "", "password": p.Password != ""}),
		Unused:  api.ProblemOf(unused).Detail, Public: p.Public,
		Field: p.Field, Above: p.Above, Below: p.Below, Is: p.Is, For: api.Milliseconds(p.For), Severity: p.Severity,
		FleetParams: fleet, Only: fleet.Selection(), RuleStatus: RuleStatus{Condition: p.Condition()},
	}
}

// namesOf returns the sorted keys whose value is true.
func namesOf(set map[string]bool) []string {
	maps.DeleteFunc(set, func(_ string, member bool) bool { return !member })
	return slices.Sorted(maps.Keys(set))
}

func storedProbes(_ context.Context, w watcher, _ *api.None) (page api.Page[StoredProbe], _ error) {
	unused := w.monitor.Refresh().Probes
	statusOf := Monitoring{Monitor: w.monitor.Monitor, Alerts: w.monitor.Alerts}.ruleStatuses()
	versions := w.Probes.Versions()
	for _, p := range w.Probes.All() {
		x := storedProbeOf(p, unused[p.Name])
		x.Revision = versions[p.Name]
		if x.Unused == "" {
			x.RuleStatus = statusOf(p.Name)
		}
		page.Items = append(page.Items, x)
	}
	return page, nil
}

type newProbeIn struct {
	Name      string          `json:"name" use:"argreq" doc:"Name of the probe."`
	Kind      string          `json:"kind,omitempty" def:"roundtrip" enum:"roundtrip,connect,publish,subscribe,request,qos,retained,session,shared,will,tls,silence,online,value" doc:"What to test."`
	Target    serverURL       `json:"target,omitempty" doc:"URL of the server, such as mqtts://broker.example. Empty: this broker."`
	Interval  string          `json:"interval,omitempty" doc:"Interval between runs. Empty: 1m, or 10s for the kind value."`
	Publish   string          `json:"publish,omitempty" doc:"Topic to publish to. Empty: a unique topic for each run."`
	Subscribe string          `json:"subscribe,omitempty" doc:"Topic filter to subscribe to. Empty: the publish topic."`
	Payload   string          `json:"payload,omitempty" doc:"The message to publish."`
	Retained  bool            `json:"retained,omitempty" doc:"For the kind subscribe: accept the retained message."`
	Silent    string          `json:"silent,omitempty" doc:"For the kinds silence and online: how long a device may be silent or offline, such as 10m. For the kind value: how long a value may go without an update."`
	Device    string          `json:"device,omitempty" doc:"For the kinds silence, online and value: name of the one device that all topics belong to."`
	Username  string          `json:"username,omitempty" doc:"User name. Empty: none or, on this broker, the monitor's own user."`
	Password  api.SecretParam `json:"password,omitempty" doc:"Password."`
	Insecure  bool            `json:"insecure,omitempty" doc:"Accept any certificate."`
	Field     []string        `json:"field,omitempty" doc:"For the kind value: path of a value, such as ENERGY.Power. Empty: the whole payload. * requires the is parameter to be alarm or low battery."`
	Above     string          `json:"above,omitempty" doc:"For the kind value: alert if the value is above this number."`
	Below     string          `json:"below,omitempty" doc:"For the kind value: alert if the value is below this number."`
	Is        string          `json:"is,omitempty" doc:"For the kind value: alert if the value equals this, such as true."`
	For       string          `json:"for,omitempty" doc:"With above, below or is: how long the condition must last, such as 10m. Empty: alert immediately."`
	Severity  string          `json:"severity,omitempty" doc:"For the kind value: critical or warning. Empty: critical."`
	Public    string          `json:"public,omitempty" doc:"Title on the status page. Empty: the page does not show the probe."`
	FleetParams
}

func (in *newProbeIn) probe() (monitor.StoredProbe, error) {
	interval, err := duration("interval", in.Interval)
	silent, err2 := duration("silent", in.Silent)
	lasting, err3 := duration("for", in.For)
	above, err4 := limit("above", in.Above)
	below, err5 := limit("below", in.Below)
	fleet, err6 := in.Settings()
	usual := time.Minute
	if in.Kind == probe.KindValue {
		usual = monitor.RuleInterval
	}
	return monitor.StoredProbe{
		Name: in.Name, Kind: in.Kind, Target: string(in.Target), Interval: cmp.Or(interval, usual), Publish: in.Publish,
		Subscribe: in.Subscribe, Message: in.Payload, Retained: in.Retained, Silent: silent, Device: in.Device,
		Username: in.Username, Password: string(in.Password), Insecure: in.Insecure, Public: in.Public,
		Field: in.Field, Above: above, Below: below, Is: in.Is, For: lasting, Severity: in.Severity, FleetSettings: fleet,
	}, cmp.Or(err, err2, err3, err4, err5, err6)
}

func testProbe(ctx context.Context, w watcher, in *newProbeIn) (RunInfo, error) {
	p, err := in.probe()
	if err != nil {
		return RunInfo{}, err
	}
	test, err := w.checkProbe(p)
	if err != nil {
		return RunInfo{}, err
	}
	if err := w.part.mayTest(); err != nil {
		return RunInfo{}, err
	}
	result := test(ctx)
	if result.Class == probe.OK && w.part.CheckSelection != nil {
		if err := w.part.CheckSelection(p); err != nil {
			result.Class = probe.FailAssertion
			result.Phase = probe.Response
			result.Message = err.Error()
			result.Hint = fault.Of(err)[0].Hint
		}
	}
	return infoOf(&result), nil
}

type replaceIn struct {
	Replace  bool  `json:"replace,omitempty" doc:"Replace a stored entry with the same name, discarding all its settings and secrets."`
	Revision int64 `json:"revision,omitempty" doc:"With replace: the revision you last read. The change fails with 409 if a newer one exists."`
}

type addProbeIn struct {
	newProbeIn
	replaceIn
}

// AddedProbe is a probe that has just been stored.
type AddedProbe struct {
	StoredProbe
	api.Replaced
}

func addProbe(ctx context.Context, w watcher, in *addProbeIn) (AddedProbe, error) {
	p, err := in.probe()
	if err != nil {
		return AddedProbe{}, err
	}
	return w.putProbe(ctx, p, in.replaceIn)
}

func (w watcher) putProbe(ctx context.Context, p monitor.StoredProbe, in replaceIn) (AddedProbe, error) {
	if _, err := w.checkProbe(p); err != nil {
		return AddedProbe{}, err
	}
	if w.part.Complete != nil {
		if err := w.part.Complete(ctx, &p); err != nil {
			return AddedProbe{}, err
		}
	}
	before := storedProbeOf(w.Probes.Get(p.Name), nil)
	after := storedProbeOf(p, nil)
	err := w.storeProbe(ctx, p, in)
	return AddedProbe{after, api.Replacing(before.Secrets, after.Secrets)}, err
}

// storeProbe stores a valid probe. A new one starts without a history, and one that replaces another keeps it.
func (w watcher) storeProbe(ctx context.Context, p monitor.StoredProbe, in replaceIn) error {
	if w.Probes.Get(p.Name).Name == "" {
		w.monitor.FreeName(p.Name)
	}
	return w.Probes.Put(ctx, w.by, p.Name, p, in.Replace, uint64(in.Revision))
}

// ProbeParams are the parameters of the operation add-probe.
type ProbeParams = newProbeIn

// StoreProbe stores the probe that the function describe returns, as the operation add-probe does. It does not call
// describe if no probe can be stored.
func (a *API) StoreProbe(ctx context.Context, replace bool, describe func() (ProbeParams, error)) (AddedProbe, error) {
	return withWatchlist(ctx, a, func(w watcher) (AddedProbe, error) {
		in, err := describe()
		if err != nil {
			return AddedProbe{}, err
		}
		return addProbe(ctx, w, &addProbeIn{in, replaceIn{Replace: replace}})
	})
}

// StoreProbes stores the probes whose names are free, and reloads the monitor only once. It stops at the first error.
// Unlike StoreProbe, it does not call Complete.
func (a *API) StoreProbes(ctx context.Context, all []monitor.StoredProbe) error {
	_, err := withWatchlist(ctx, a, func(w watcher) (none api.None, _ error) {
		for _, p := range all {
			if _, err := w.monitor.CheckProbe(p); err != nil {
				return none, validationProblem(err)
			}
			if err := w.storeProbe(ctx, p, replaceIn{}); err != nil && w.Probes.Get(p.Name).Name == "" {
				return none, err
			}
		}
		return none, nil
	})
	return err
}

func removeProbe(ctx context.Context, w watcher, in *probeIn) (api.RemovedName, error) {
	return api.RemovedName{Removed: in.Probe}, w.Probes.Remove(ctx, w.by, in.Probe)
}

// Receiver is a receiver of alerts, without its secrets.
type Receiver struct {
	Receiver string   `json:"receiver"`
	Stored   bool     `json:"stored" doc:"Whether the receiver is in the store. Otherwise it is in the monitor's file, and its kind and server are omitted."`
	Kind     string   `json:"kind,omitempty"`
	Server   string   `json:"server,omitempty" doc:"Host and port. The rest of the URL is hidden."`
	Username string   `json:"username,omitempty" wide:"1"`
	From     string   `json:"from,omitempty" wide:"1"`
	To       []string `json:"to,omitempty" wide:"1"`
	Chat     string   `json:"chat,omitempty" wide:"1"`
	Secrets  []string `json:"secrets,omitempty" wide:"1" doc:"Parameters whose stored values are fully or partly hidden."`
	Rules    []string `json:"rules,omitempty" doc:"Rules that send alerts to this receiver."`
	Unused   string   `json:"unused,omitempty" doc:"Why the receiver is inactive. Absent if it is active."`
	Revision uint64   `json:"revision,omitempty" show:"json" doc:"Changes whenever the stored receiver does."`

	Failure      string    `json:"failure,omitempty" doc:"Why the last notification failed. Absent if it succeeded, or the receiver has changed since."`
	FailingSince time.Time `json:"failing_since,omitzero" doc:"When the first notification since the last success failed."`
}

func secretsOf(x monitor.Receiver) []string {
	return namesOf(map[string]bool{"url": x.URL != x.Server(), "secret": x.Secret != ""})
}

func receivers(_ context.Context, w watcher, _ *api.None) (page api.Page[Receiver], _ error) {
	unused := w.monitor.Refresh().Receivers
	rules := w.monitor.Monitor.Notifiers()
	versions := w.Receivers.Versions()
	for _, x := range w.Receivers.All() {
		r := Receiver{
			Receiver: x.Name, Stored: true, Kind: x.Kind, Server: x.Server(), Username: x.Username, From: x.From, To: x.To, Chat: x.Chat,
			Secrets: secretsOf(x), Unused: api.ProblemOf(unused[x.Name]).Detail, Revision: versions[x.Name],
		}
		if r.Unused == "" {
			r.Rules = rules[x.Name]
			delete(rules, x.Name)
		}
		page.Items = append(page.Items, r)
	}
	for name, its := range rules {
		page.Items = append(page.Items, Receiver{Receiver: name, Rules: its})
	}
	failures := w.monitor.Alerts.Failures()
	for i, r := range page.Items {
		if r.Unused == "" { // otherwise a receiver in the file may have its name
			page.Items[i].Failure = failures[r.Receiver].Error
			page.Items[i].FailingSince = failures[r.Receiver].Since
		}
	}
	slices.SortStableFunc(page.Items, func(a, b Receiver) int { return strings.Compare(a.Receiver, b.Receiver) })
	return page, nil
}

type newReceiverIn struct {
	Name     string          `json:"name" use:"argreq" doc:"Name of the receiver."`
	Kind     string          `json:"kind" use:"req" enum:"ntfy,telegram,home_assistant,slack,email,webhook,pagerduty,alertmanager,mqtt" doc:"How alerts are delivered."`
	URL      api.SecretParam `json:"url,omitempty" doc:"Receiver URL, which is often a secret. For email: host:port of the SMTP server. Optional for pagerduty and telegram."`
	Secret   api.SecretParam `json:"secret,omitempty" doc:"The token for ntfy, telegram and home_assistant, the key for pagerduty, the password for email and mqtt, or the signing secret for a webhook."`
	Username string          `json:"username,omitempty" doc:"User name, for email and mqtt."`
	From     string          `json:"from,omitempty" doc:"Sender, for email."`
	To       []string        `json:"to,omitempty" doc:"Recipient, for email."`
	Chat     string          `json:"chat,omitempty" doc:"Chat ID or channel @name, for telegram. CHAT/7 selects topic 7 in the chat."`
}

func (in *newReceiverIn) receiver() monitor.Receiver {
	return monitor.Receiver{
		Name: in.Name, Kind: in.Kind, URL: string(in.URL), Secret: string(in.Secret), Username: in.Username, From: in.From, To: in.To,
		Chat: in.Chat,
	}
}

func testReceiver(ctx context.Context, w watcher, in *newReceiverIn) (api.Done, error) {
	test, err := w.monitor.CheckReceiver(in.receiver())
	if err != nil {
		return api.Done{}, validationProblem(err)
	}
	if err := w.part.mayTest(); err != nil {
		return api.Done{}, err
	}
	if err := test(ctx); err != nil {
		return api.Done{}, api.Problem{Status: http.StatusUnprocessableEntity, Detail: "the test message was not delivered: " + err.Error()}
	}
	return api.Done{Done: true}, nil
}

type addReceiverIn struct {
	newReceiverIn
	replaceIn
}

func addReceiver(ctx context.Context, w watcher, in *addReceiverIn) (api.Stored, error) {
	x := in.receiver()
	if _, err := w.monitor.CheckReceiver(x); err != nil {
		return api.Stored{}, validationProblem(err)
	}
	replaced := api.Replacing(secretsOf(w.Receivers.ByName()[x.Name]), secretsOf(x))
	return api.Stored{Done: true, Replaced: replaced}, w.Receivers.Put(ctx, w.by, x.Name, x, in.Replace, uint64(in.Revision))
}

type receiverIn struct {
	Receiver string `path:"receiver" doc:"Name of the receiver."`
}

func removeReceiver(ctx context.Context, w watcher, in *receiverIn) (api.RemovedName, error) {
	return api.RemovedName{Removed: in.Receiver}, w.Receivers.Remove(ctx, w.by, in.Receiver)
}
