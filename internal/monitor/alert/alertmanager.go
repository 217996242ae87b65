package alert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// Alertmanager sends alerts to a Prometheus Alertmanager, which groups and routes them.
type Alertmanager struct {
	URL secret.Value `key:"url"` // for example http://alertmanager:9093

	ended map[string]postedAlert // alerts that ended recently, by their labels
}

// postedAlert is an alert in the format of Alertmanager's API. Its labels identify it.
type postedAlert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

const (
	// alertLifetime is how long Alertmanager keeps an alert firing unless it is sent again. The limit makes the alert
	// end if the monitor disappears.
	alertLifetime = 5 * time.Minute
	// hazardLifetime is the least time for which a hazard fires. By default, Alertmanager notifies of a group only
	// every five minutes, and never tells of an alert that has begun and ended in between.
	hazardLifetime = 6 * time.Minute
	// repeatEnded is how long a resolved alert keeps being sent, in case the server was unavailable.
	repeatEnded = 15 * time.Minute
	// alertsPerRequest also limits how many resolved alerts are repeated.
	alertsPerRequest = 250
)

// Open validates the settings and reads the secrets.
func (a Alertmanager) Open(p secret.Place) (Notifier, error) {
	return &a, resolveURL(p, &a.URL)
}

// limits implements tracker. Alertmanager has no rate limit.
func (a *Alertmanager) limits() trackerLimits {
	return trackerLimits{perAlert: math.MaxInt, perRequest: alertsPerRequest}
}

// Send implements Notifier.
func (a *Alertmanager) Send(ctx context.Context, ms []Message) error {
	now := time.Now()
	all := map[string]postedAlert{} // the latest state of each
	isOver := map[string]bool{}
	put := func(m *Message, severity string, end time.Time) {
		x := postedAlert{Labels: labelsOf(m, severity), StartsAt: m.Since.UTC(), EndsAt: end.UTC()}
		if x.StartsAt.After(x.EndsAt) { // Alertmanager would refuse it
			x.StartsAt = x.EndsAt
		}
		x.Annotations = map[string]string{"summary": m.Summary, "description": m.Text(), "runbook_url": m.Runbook}
		id := fmt.Sprintf("%q", x.Labels)
		all[id] = x
		isOver[id] = m.over() || severity != m.Severity
	}
	for i := range ms {
		m := &ms[i]
		before := cmp.Or(m.SeverityBefore, m.Severity)
		switch held := cmp.Or(m.firstKnown, now).Add(hazardLifetime); {
		case m.over() && m.incident.Hazard != "" && held.After(now):
			put(m, before, held)
		case m.over() && m.incident.Device != "" && m.until().Before(m.At):
			put(m, before, m.until())
		case m.over() || before != m.Severity: // Alertmanager treats another severity as another alert
			put(m, before, m.At)
		}
		if !m.over() {
			put(m, m.Severity, now.Add(alertLifetime))
		}
	}
	if err := a.post(ctx, all); err != nil {
		return err
	}
	if a.ended == nil {
		a.ended = map[string]postedAlert{}
	}
	for id, x := range all {
		delete(a.ended, id)
		if isOver[id] && len(a.ended) < alertsPerRequest {
			a.ended[id] = x
		}
	}
	return nil
}

// RepeatEnds implements Repeater.
func (a *Alertmanager) RepeatEnds(ctx context.Context) error {
	maps.DeleteFunc(a.ended, func(_ string, x postedAlert) bool { return time.Since(x.EndsAt) > repeatEnded })
	if len(a.ended) == 0 {
		return nil
	}
	return a.post(ctx, a.ended)
}

func (a *Alertmanager) post(ctx context.Context, all map[string]postedAlert) error {
	var sorted []postedAlert
	for _, id := range slices.Sorted(maps.Keys(all)) {
		sorted = append(sorted, all[id])
	}
	return postJSON(ctx, strings.TrimSuffix(a.URL.Text, "/")+"/api/v2/alerts", sorted, nil)
}

// labelsOf returns the labels that identify the incident of a message. A label of the probe keeps its value, because
// the routes of Alertmanager may depend on it.
//
// Alertmanager's sample configuration mutes a warning while a critical alert has the same alertname and service. So a
// warning gets its probe as the service if other probes of its rule can be critical.
func labelsOf(m *Message, severity string) map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, m.Labels)
	labels[LabelAlert] = cmp.Or(m.alertName, m.Rule)
	labels[LabelProbe] = m.Probe
	labels["severity"] = severity
	if m.HasSeverities && severity == "warning" {
		labels["service"] = cmp.Or(labels["service"], m.Probe)
	}
	own := m.incident.labels()
	if field := m.incident.Hazard; field != "" && m.alertName != "" && field != m.alertName {
		own["hazard"] = m.alertName
		own["detector"] = field // a device may have several of one kind
	}
	if !m.hazardSince.IsZero() {
		own["since"] = m.hazardSince.UTC().Format(time.RFC3339)
	}
	for name, value := range own {
		if m.Labels[name] != "" {
			name = "myelin_" + name
		}
		labels[name] = value
	}
	return labels
}
