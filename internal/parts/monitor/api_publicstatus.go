package monitor

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/web"
)

// StatusPath is the URL path of the public status page, and the prefix of its badges. Other machines can reach them
// only if api.Options.Public lists this path.
const StatusPath = "/status"

const (
	// statusAge is how long the rendered status page is cached, so that its cost does not grow with the number of
	// visitors.
	statusAge = 15 * time.Second
	// plannedAhead is how far ahead the status page announces maintenance.
	plannedAhead = 14 * 24 * time.Hour
	maxNotices   = 10
	// leastFailures is the minimum number of failed runs for an incident to appear on the public status page.
	leastFailures = 2
)

// publicPage caches the most recently rendered status page.
type publicPage struct {
	mu    sync.Mutex // held while the page is made
	until time.Time
	page  web.StatusPage
	html  http.Handler
	err   error
}

// expire makes the next request render the page again.
func (p *publicPage) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until = time.Time{}
}

// currentStatus returns the data of the status page and a handler for its HTML. It renders the page again if the cache
// has expired.
func (a *API) currentStatus(ctx context.Context, s *api.Server) (web.StatusPage, http.Handler, error) {
	p := &a.status
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); !now.Before(p.until) {
		// Other requests wait for this page too, so this request must not cancel the work.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), api.RequestTime)
		defer cancel()
		if p.page, p.err = a.publicStatus(ctx, s, now); p.err == nil {
			p.html, p.err = p.page.Render()
		}
		p.until = time.Now().Add(statusAge)
		if errors.Is(p.err, errNoRunner) {
			p.until = time.Now().Add(time.Second)
		}
	}
	return p.page, p.html, p.err
}

// isBadge reports whether r requests a public status badge, which other sites may embed.
func (a *API) isBadge(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasPrefix(r.URL.Path, StatusPath+"/") && a.published
}

// showsStatus reports whether the sender of a request may see the status page.
func (a *API) showsStatus(ctx context.Context) bool { return a.published || api.IsLocal(ctx) }

// serveStatus serves the status page and its badges.
func (a *API) serveStatus(s *api.Server, w http.ResponseWriter, r *http.Request) {
	if !a.showsStatus(r.Context()) {
		api.Refuse(w, api.NotFound("the status page is not public", "add `open: [status]` to the http section of the configuration"))
		return
	}
	page, html, err := a.currentStatus(r.Context(), s)
	if err != nil {
		p := api.ProblemOf(err, knownErrors()...)
		if p.Status == http.StatusInternalServerError { // the text may name files
			s.Logger().Error("cannot make the status page", "err", err)
			p = api.Problem{Status: p.Status, Detail: "the state of the services is unknown"}
		}
		api.Refuse(w, p)
		return
	}
	if r.URL.Path == StatusPath {
		html.ServeHTTP(w, r)
		return
	}
	service, known := page.Find(r.URL.Query().Get("service"))
	if !known {
		api.Refuse(w, api.NotFound("the status page has no such service", "specify its title as service=TITLE"))
		return
	}
	text := web.Badge(service.Title, service.State, service.State)
	if strings.HasSuffix(r.URL.Path, "/availability.svg") {
		text = web.Badge(service.Title, service.Percent()+" in 90 days", "")
	}
	h := w.Header()
	h.Set("Content-Type", "image/svg+xml")
	h.Set("Cache-Control", "no-cache")
	if a.published {
		h.Set("Cross-Origin-Resource-Policy", "cross-origin")
	}
	_, _ = w.Write(text) // fails only if the client is gone
}

// publicStatus returns the data for the public status page. It includes only probes that have a public title, and only
// their titles, states and times.
func (a *API) publicStatus(ctx context.Context, s *api.Server, now time.Time) (web.StatusPage, error) {
	if node := a.runner(ctx, s); node != "" {
		return statusFrom(ctx, s, node)
	}
	out := web.StatusPage{At: now}
	m, err := a.monitoring()
	if err != nil {
		return out, err
	}
	out.Title = m.Monitor.StatusTitle()
	titles := map[string]string{}
	since := map[string]time.Time{}
	states := slices.DeleteFunc(m.Monitor.States(), func(x monitor.State) bool { return x.Public == "" })
	for i := range states {
		titles[states[i].Probe] = states[i].Public
		since[states[i].Probe] = failingSince(&states[i], now)
	}
	for _, rule := range m.Monitor.Rules() {
		if n := len(rule.Matches); n > 0 {
			since[rule.Probe] = rule.Matches[n-1].Since
		}
	}
	all, err := services(ctx, m, states, now)
	if err != nil {
		return out, err
	}
	for _, x := range all {
		if n := len(out.Groups); n == 0 || out.Groups[n-1].Name != x.Group {
			out.Groups = append(out.Groups, web.StatusGroup{Name: x.Group})
		}
		g := &out.Groups[len(out.Groups)-1]
		g.Services = append(g.Services, web.StatusService{
			Title: titles[x.Probe], State: publicState(x.State), Since: since[x.Probe], Availability: x.Availability, Days: x.Days,
		})
	}
	past, err := incidents(ctx, m.Results, states, now, func(probe string) bool { return titles[probe] != "" })
	out.Incidents = publicIncidents(past, titles)
	out.Planned = publicMaintenance(m.Monitor.Planned(now, now.Add(plannedAhead)), titles)
	return out, err
}

func publicState(state string) string {
	switch state {
	case stateOK:
		return web.StatusWorks
	case stateFailing:
		return web.StatusFails
	case stateMaintained:
		return web.StatusMaintenance
	}
	return web.StatusUnknown
}

// failingSince returns the earliest start of a probe's current failure at any location, or the zero time if the probe
// is not failing.
func failingSince(x *monitor.State, now time.Time) (since time.Time) {
	for _, p := range placesOf(x, now) {
		if p.state == stateFailing && (since.IsZero() || p.Since.Before(since)) {
			since = p.Since
		}
	}
	return since
}

// publicIncidents converts incidents to public notices, newest first, and merges incidents that overlap in time. It
// omits single failed runs. It also omits ongoing incidents, because the state of the service already shows them.
func publicIncidents(all []Incident, titles map[string]string) (out []web.StatusNotice) {
	var outages [][]outage // for each notice
	for _, x := range all {
		if x.Ongoing || x.Failures < leastFailures {
			continue
		}
		i := slices.IndexFunc(out, func(o web.StatusNotice) bool { return !x.From.After(o.To) && !o.From.After(x.To) })
		if i < 0 {
			out = append(out, web.StatusNotice{Services: []string{titles[x.Probe]}, From: x.From, To: x.To})
			outages = append(outages, slices.Clone(x.outages))
			continue
		}
		outages[i] = append(outages[i], x.outages...)
		o := &out[i]
		o.From = clock.Earlier(o.From, x.From)
		o.To = clock.Later(o.To, x.To)
		if !slices.Contains(o.Services, titles[x.Probe]) {
			o.Services = append(o.Services, titles[x.Probe])
			slices.Sort(o.Services)
		}
	}
	for i := range out {
		out[i].Up = out[i].To.Sub(out[i].From) - downtime(outages[i])
	}
	slices.SortStableFunc(out, func(a, b web.StatusNotice) int { return b.From.Compare(a.From) })
	return out[:min(len(out), maxNotices)]
}

// publicMaintenance returns notices for the maintenance windows that affect public services. For a recurring window it
// includes only the next occurrence.
func publicMaintenance(all []monitor.Planned, titles map[string]string) (out []web.StatusNotice) {
	repeated := map[string]bool{}
	for _, x := range all {
		n := web.StatusNotice{Text: x.Public, From: x.From, To: x.To}
		for _, name := range x.Probes {
			if titles[name] != "" {
				n.Services = append(n.Services, titles[name])
			}
		}
		key := cmp.Or(x.Cron, x.From.String()) + "\x00" + strings.Join(x.Probes, "\x00")
		if len(n.Services) == 0 || repeated[key] || len(out) == maxNotices {
			continue
		}
		repeated[key] = true
		slices.Sort(n.Services)
		if len(n.Services) == len(titles) {
			n.Services = nil // all of them
		}
		out = append(out, n)
	}
	return out
}

// statusFrom fetches the data of the status page from the node that runs the monitor. Each node renders and caches the
// page itself, so traffic between nodes does not grow with the number of visitors.
func statusFrom(ctx context.Context, s *api.Server, node string) (page web.StatusPage, _ error) {
	if err := s.AskNode(ctx, node, StatusPath, api.RequestTime, &page); err != nil {
		s.Logger().Warn("cannot get the status page", "node", node, "err", err)
		return page, errNoRunner // the public does not learn the names of nodes
	}
	return page, nil
}

func (a *API) serveStatusData(s *api.Server, w http.ResponseWriter, r *http.Request) {
	page, err := a.publicStatus(r.Context(), s, time.Now())
	if err != nil {
		api.Refuse(w, api.ProblemOf(err, knownErrors()...))
		return
	}
	api.SendJSON(w, r, page)
}
