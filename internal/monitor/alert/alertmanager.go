package alert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
	// repeatEnded is how long a resolved alert keeps being sent, in case the server was unavailable.
	repeatEnded = 15 * time.Minute
)

// Open validates the settings and reads the secrets.
func (a Alertmanager) Open(p secret.Place) (Notifier, error) {
	return &a, resolveURL(p, &a.URL)
}

// Send implements Notifier. It also sends the alerts that ended recently.
func (a *Alertmanager) Send(ctx context.Context, ms []Message) error {
	now := time.Now()
	all := map[string]postedAlert{} // the latest state of each
	maps.Copy(all, a.ended)
	put := func(m *Message, severity string, end time.Time) {
		x := postedAlert{Labels: map[string]string{}, StartsAt: m.Since.UTC(), EndsAt: end.UTC()}
		maps.Copy(x.Labels, m.Labels)
		x.Labels[LabelAlert] = m.Rule
		x.Labels[LabelProbe] = m.Probe
		x.Labels["severity"] = severity
		x.Annotations = map[string]string{"summary": m.Summary, "description": m.Text(), "runbook_url": m.Runbook}
		all[fmt.Sprint(x.Labels)] = x
	}
	for i := range ms {
		m := &ms[i]
		before := cmp.Or(m.SeverityBefore, m.Severity)
		if m.over() || before != m.Severity { // Alertmanager treats another severity as another alert
			put(m, before, m.At)
		}
		if !m.over() {
			put(m, m.Severity, now.Add(alertLifetime))
		}
	}
	err := postJSON(ctx, strings.TrimSuffix(a.URL.Text, "/")+"/api/v2/alerts", slices.Collect(maps.Values(all)), nil)
	if err != nil {
		return err
	}
	maps.DeleteFunc(all, func(_ string, x postedAlert) bool { return x.EndsAt.After(now) })
	a.ended = all
	return nil
}

// Repeat implements Repeater.
func (a *Alertmanager) Repeat(ctx context.Context, standing []Message) error {
	maps.DeleteFunc(a.ended, func(_ string, x postedAlert) bool { return time.Since(x.EndsAt) > repeatEnded })
	if len(standing)+len(a.ended) == 0 {
		return nil
	}
	return a.Send(ctx, standing)
}
