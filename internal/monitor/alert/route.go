package alert

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
)

// Route is a receiver with its grouping.
type Route struct {
	Way Notifier
	Grouping
	// Discreet keeps the text of HTTP answers out of errors, because a server may repeat the secrets of a request.
	Discreet bool
}

// discreetKey is the context key for Route.Discreet.
type discreetKey struct{}

// sending returns the context to pass to the route's Notifier. The context carries the Discreet setting.
func (r Route) sending(ctx context.Context) context.Context {
	return context.WithValue(ctx, discreetKey{}, r.Discreet)
}

// Test sends a test message, see SendTest.
func (r Route) Test(ctx context.Context) error { return SendTest(r.sending(ctx), r.Way) }

// Grouping controls how alerts are combined into notifications, like in Alertmanager.
type Grouping struct {
	// By lists label names. Alerts with the same values for these labels are a group, and each notification
	// contains the whole group. Besides the probe's labels, LabelAlert and LabelProbe can be used. If By is nil, a
	// notification contains only new messages, whatever they are about.
	By []string `key:"group_by"`
	// Wait is how long the first message of a group is delayed so that more messages can join it; 0 means 10 s.
	// Interval is the minimum time between notifications about a group; 0 means 5 min if By is set, and otherwise no
	// limit beyond Wait.
	Wait     time.Duration `key:"group_wait"`
	Interval time.Duration `key:"group_interval"`
}

// Labels that every alert has, named as in Prometheus.
const (
	LabelAlert = "alertname"
	LabelProbe = "probe"
)

// usualWait is the default of Grouping.Wait, and the longest wait of an urgent message.
const usualWait = 10 * time.Second

func (g Grouping) withDefaults() Grouping {
	g.Wait = cmp.Or(g.Wait, usualWait)
	if g.Interval == 0 && g.By != nil {
		g.Interval = 5 * time.Minute
	}
	return g
}

// of returns the name of the group to which m belongs, such as "house=1, floor=2".
func (g Grouping) of(m *Message) string {
	parts := make([]string, len(g.By))
	for i, name := range g.By {
		v := m.Labels[name]
		switch name {
		case LabelAlert:
			v = m.Rule
		case LabelProbe:
			v = m.Probe
		}
		parts[i] = fmt.Sprintf("%s=%s", name, v)
	}
	return strings.Join(parts, ", ")
}
