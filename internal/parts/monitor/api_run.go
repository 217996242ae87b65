package monitor

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// runKey identifies a run in the history. Its string form can be used in a URL path without escaping.
type runKey struct {
	series.Series
	at int64 // scheduled time in microseconds since 1970
}

func keyOf(r *probe.Result) runKey {
	return runKey{series.Series{Probe: r.Probe, Location: r.Location}, r.Scheduled.UnixMicro()}
}

func (k runKey) String() string {
	text := strconv.FormatInt(k.at, 36) + separator + k.Location + separator + k.Probe
	return base64.RawURLEncoding.EncodeToString([]byte(text))
}

func readRunKey(text string) (k runKey, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	parts := strings.SplitN(string(b), separator, 3)
	at, errTime := strconv.ParseInt(parts[0], 36, 64)
	if err != nil || errTime != nil || len(parts) != 3 {
		return k, api.BadRequest(fmt.Sprintf("%.100q is not a valid run key", text), "`myelin ctl run list --json` shows the keys")
	}
	return runKey{series.Series{Probe: parts[2], Location: parts[1]}, at}, nil
}

// RunDetails is a stored run, together with the probe's typical durations and the keys of the adjacent runs.
type RunDetails struct {
	RunInfo
	Usual   map[string]float64 `json:"usual_ms,omitempty" doc:"Typical duration of each phase: the probe's median at this location in the week before the run."`
	Earlier string             `json:"earlier,omitempty" doc:"Key of the probe's previous run at this location. Absent if the history has no earlier run."`
	Later   string             `json:"later,omitempty" doc:"Key of the next run."`
}

// usualTime is the length of the period before a run from which the typical durations are computed.
const usualTime = 7 * 24 * time.Hour

type runIn struct {
	Key string `path:"key" doc:"Key of the run, as listed by the runs operation."`
}

func run(_ context.Context, m Monitoring, in *runIn) (RunDetails, error) {
	k, err := readRunKey(in.Key)
	if err != nil {
		return RunDetails{}, err
	}
	at := time.UnixMicro(k.at).UTC()
	found, err := k.next(m, at, at.Add(time.Microsecond), true)
	if err != nil {
		return RunDetails{}, err
	}
	if found == nil {
		return RunDetails{}, api.NotFound("this run is not in the history",
			"runs are kept for 48 hours and failed runs for 30 days, unless `keep` overrides this")
	}
	x := RunDetails{RunInfo: storedInfo(m, found)}
	earlier, errEarlier := k.next(m, at.Add(-series.DefaultFailed), at, false)
	if earlier != nil {
		x.Earlier = keyOf(earlier).String()
	}
	later, errLater := k.next(m, at.Add(time.Microsecond), time.Now().Add(time.Hour), true)
	if later != nil {
		x.Later = keyOf(later).String()
	}
	x.Usual, err = k.usual(m, at)
	return x, cmp.Or(errEarlier, errLater, err)
}

// next returns a run of k's series in [from, to): the earliest if first is true, and otherwise the latest. It returns
// nil if there is no run.
func (k runKey) next(m Monitoring, from, to time.Time, first bool) (found *probe.Result, err error) {
	q := series.Query{Series: []series.Series{k.Series}, From: from, To: to}
	err = m.Results.Results(q, first, func(r *probe.Result) bool { found = r; return false })
	return found, err
}

// usual returns the median duration of each phase in the time before a run.
func (k runKey) usual(m Monitoring, at time.Time) (map[string]float64, error) {
	sum, err := m.Results.Sum(series.Query{Series: []series.Series{k.Series}, From: at.Add(-usualTime), To: at.Truncate(time.Minute)})
	all := map[string]float64{}
	for p := range probe.Phases {
		if sum.Phases[p].Count() > 0 {
			all[p.String()] = api.Milliseconds(sum.Phases[p].Duration(0.5))
		}
	}
	return all, err
}

// missed is the class of a run that could not start in time.
const missed = "missed"

func classOf(r *probe.Result) string {
	if r.Missed {
		return missed
	}
	return r.Class.String()
}

// readClasses parses a comma-separated list of run classes. For an empty text it returns nil, which selects all
// classes.
func readClasses(text string) (all []string, err error) {
	if text == "" {
		return nil, nil
	}
	for _, name := range strings.Split(text, ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		if name != missed && new(probe.Class).UnmarshalText([]byte(name)) != nil {
			known := []string{missed}
			for c := range probe.Classes {
				known = append(known, c.String())
			}
			return nil, api.BadRequest(fmt.Sprintf("class: unknown class %.100q", name), "use one of "+strings.Join(known, ", "))
		}
		all = append(all, name)
	}
	return all, nil
}
