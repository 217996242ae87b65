package devices

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// The roster has the one list of findings. Each row shows the first finding of its device, and `trouble`, `why` and
// `client show` get their part of the list through API.findings.

// findingsPath is where a node serves that list. Only the node with the monitor knows what the probes have found.
const findingsPath = "/devices/findings"

// listFindings joins the findings of the devices with those of the clients that are no devices.
func (r *roster) listFindings() {
	r.findings = append(r.findings, r.strangers...)
	for i := range r.all {
		r.findings = append(r.findings, r.all[i].verdictFindings()...)
	}
	judge.Sort(r.findings, r.at)
}

// findings implements api.Hooks.Findings.
func (a *API) findings(ctx context.Context, s *api.Server, client string, period time.Duration) (found api.Findings) {
	node := ""
	if a.monitor != nil && a.monitor.Placement != nil {
		node = a.monitor.Placement.Elsewhere()
	}
	if node == "" {
		return a.ownFindings(ctx, s, client, period)
	}
	question := url.Values{"client": {client}, "period": {period.String()}}
	if s.AskNode(ctx, node, findingsPath+"?"+question.Encode(), 2*nodeWait, &found) != nil {
		found = a.ownFindings(ctx, s, client, period)
		found.Incomplete = cmp.Or(found.Incomplete, noAnswerFrom(node))
	}
	return found
}

func (a *API) serveFindings(s *api.Server) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		period, _ := time.ParseDuration(r.FormValue("period")) // a node has written it
		api.SendJSON(w, r, a.ownFindings(r.Context(), s, r.FormValue("client"), period))
	}
}

func (a *API) ownFindings(ctx context.Context, s *api.Server, client string, period time.Duration) api.Findings {
	r, err := a.rosterOfPeriod(ctx, s, period)
	if err != nil {
		return api.Findings{Incomplete: err.Error()}
	}
	found := api.Findings{All: r.findings, Incomplete: r.incomplete}
	if client == "" {
		return found
	}
	device := "none"
	byID := r.find("client:"+client, true) // other identifiers may only share its user
	if e := cmp.Or(byID, r.find(client, true)); e != nil {
		device = e.id()
	}
	found.All = nil
	for _, f := range r.findings {
		needsIdentifier := byID != nil && f.IsOfIdentifier()
		if (f.Device == device && !needsIdentifier) || f.Concerns(api.Shorten(client)) {
			found.All = append(found.All, f)
		}
	}
	return found
}

// rosterOfPeriod returns a roster whose findings cover a period. Only that of the usual period is shared.
func (a *API) rosterOfPeriod(ctx context.Context, s *api.Server, period time.Duration) (*roster, error) {
	if period == api.TroublePeriod {
		return a.roster(ctx, s, 0)
	}
	a.joined.mu.Lock()
	defer a.joined.mu.Unlock()
	r, _ := a.build(ctx, s, period)
	return r, nil
}
