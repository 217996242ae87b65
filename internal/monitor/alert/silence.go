package alert

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Silence mutes alerts for a time.
type Silence struct {
	// ID identifies a silence that was created at runtime. It is 0 for a silence from the configuration file.
	ID int `json:"id,omitempty"`
	// Alerts and Probes list names, with * as wildcard. An empty list means all. Labels lists labels that the probe
	// must have.
	Alerts []string          `key:"alerts" json:"alerts,omitempty"`
	Probes []string          `key:"probes" json:"probes,omitempty"`
	Labels map[string]string `key:"labels" json:"labels,omitempty"`
	// Until is when the silence ends. Why and Who are free text that give its reason and its author.
	Until time.Time `key:"until" json:"until"`
	Why   string    `key:"why" json:"why,omitempty"`
	Who   string    `key:"who" json:"who,omitempty"`
}

// Check validates the silence. It rejects a silence that matches no alert or probe in p, which is probably a mistake.
func (s *Silence) Check(p *Plan) error {
	if s.Until.IsZero() {
		return errors.New("a silence needs an end time: set until")
	}
	for _, x := range []struct {
		what            string
		patterns, names []string
	}{{"alert", s.Alerts, p.RuleNames()}, {"probe", s.Probes, slices.Sorted(maps.Keys(p.Probes))}} {
		for _, pattern := range x.patterns {
			if !slices.ContainsFunc(x.names, func(n string) bool { return Like(pattern, n) }) {
				near := fault.Nearest(pattern, x.names)
				if near != "" {
					near = "; did you mean " + near + "?"
				}
				return fmt.Errorf("there is no %s named %.100q%s", x.what, pattern, near)
			}
		}
	}
	for name, labels := range p.Probes {
		if selects(s.Probes, s.Labels, name, labels) {
			return nil
		}
	}
	return errors.New("no probe has these labels")
}

// covers reports whether the silence applies to the alert of a rule for a probe with the given labels.
func (s *Silence) covers(rule, probe string, labels map[string]string) bool {
	return LikeOne(s.Alerts, rule) && selects(s.Probes, s.Labels, probe, labels)
}

// maxSilences is the maximum number of silences created at runtime.
const maxSilences = 1000

// Errors of Engine.Silence and Engine.EndSilence.
var (
	ErrNoSilence    = errors.New("the silence does not exist")
	ErrManySilences = fmt.Errorf("the limit of %d silences is reached", maxSilences)
)

// Silence adds a silence, which is stored across restarts.
func (e *Engine) Silence(s Silence) (Silence, error) {
	e.mu.Lock()
	e.expire(time.Now())
	if len(e.silences) >= maxSilences {
		e.mu.Unlock()
		return s, ErrManySilences
	}
	if err := s.Check(&e.plan); err != nil {
		e.mu.Unlock()
		return s, err
	}
	s.ID = 1
	for _, x := range e.silences {
		s.ID = max(s.ID, x.ID+1)
	}
	e.silences = append(e.silences, s)
	e.o.noteSilence(time.Now(), series.SilenceBegan, &s, s.Who, "until "+s.Until.UTC().Format(inUTC))
	e.mu.Unlock()
	return s, e.save()
}

// EndSilence ends a silence that Engine.Silence has added. The parameter who names the requester, and is recorded in
// the event.
func (e *Engine) EndSilence(id int, who string) (s Silence, err error) {
	e.mu.Lock()
	e.expire(time.Now())
	i := slices.IndexFunc(e.silences, func(x Silence) bool { return x.ID == id })
	if i < 0 {
		e.mu.Unlock()
		return s, ErrNoSilence
	}
	s = e.silences[i]
	e.silences = slices.Delete(e.silences, i, i+1)
	e.o.noteSilence(time.Now(), series.SilenceEnded, &s, who, "ended early")
	e.mu.Unlock()
	return s, e.save()
}

// Silences returns the active silences. Silences from the configuration file come first.
func (e *Engine) Silences() []Silence {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Concat(e.plan.Silences, e.silences), func(s Silence) bool { return !time.Now().Before(s.Until) })
}

// SilencesOf returns those Silences that apply to a probe.
func (e *Engine) SilencesOf(probe string) []Silence {
	all := e.Silences()
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(all, func(s Silence) bool { return !selects(s.Probes, s.Labels, probe, e.plan.Probes[probe]) })
}
