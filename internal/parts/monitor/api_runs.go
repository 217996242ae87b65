package monitor

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// RunInfo is one run of a probe.
type RunInfo struct {
	Key       string             `json:"key,omitempty" wide:"1" doc:"Key of the run, for use with the run operation. Absent if the run is not in the history."`
	Scheduled time.Time          `json:"scheduled"`
	Probe     string             `json:"probe"`
	Location  string             `json:"location"`
	Class     string             `json:"class" doc:"ok, missed, or the kind of failure. While a test is in progress: running."`
	Phase     string             `json:"phase,omitempty" doc:"Phase in which the run failed."`
	Code      *uint8             `json:"code,omitempty" wide:"1" doc:"Reason code from the server, if there was one."`
	Message   string             `json:"message,omitempty"`
	Hint      string             `json:"hint,omitempty" wide:"1"`
	Total     float64            `json:"total_ms" doc:"Duration of the run, or 0 if the run failed."`
	Failed    float64            `json:"failed_after_ms,omitempty" wide:"1" doc:"Duration, if the run failed."`
	Late      float64            `json:"late_ms" wide:"1" doc:"Delay after the scheduled time."`
	Kind      string             `json:"kind,omitempty" wide:"1" doc:"Probe kind."`
	Version   string             `json:"mqtt_version,omitempty" wide:"1"`
	Target    string             `json:"target" wide:"1"`
	Address   string             `json:"address,omitempty" wide:"1"`
	Excluded  string             `json:"excluded,omitempty" wide:"1" doc:"Why the run is excluded from availability: maintenance or purged."`
	Phases    map[string]float64 `json:"phases_ms,omitempty" wide:"1" doc:"Duration of each completed phase."`
	Begins    map[string]float64 `json:"phase_begins_ms,omitempty" wide:"1" doc:"Start of each of these phases, relative to the start of the run."`
	Publish   int                `json:"publish_size" wide:"1" doc:"Payload bytes sent."`
	Subscribe int                `json:"subscribe_size" wide:"1" doc:"Payload bytes received."`
	Days      *int               `json:"certificate_days,omitempty" wide:"1" doc:"Days until the first certificate in the server's chain expires."`
	Authority string             `json:"certificate_authority,omitempty" wide:"1" doc:"Name of that certificate, unless it is the server's own."`
	Values    map[string]float64 `json:"values,omitempty" wide:"1" doc:"Values from the payload and values specific to the probe kind."`
	Packets   []string           `json:"packets,omitempty" wide:"1" doc:"The run's packets as text, if it failed, was started manually, or is the latest run of its probe and location."`
	Trace     []PacketInfo       `json:"trace,omitempty" wide:"1" show:"json" doc:"The same packets as objects."`
}

// Fails implements api.Verdict.
func (r RunInfo) Fails() bool { return r.Class != probe.OK.String() }

// PacketInfo is a packet of a run, or the end of a connection.
type PacketInfo struct {
	At         float64 `json:"at_ms" doc:"Time since the start of the run."`
	Connection int     `json:"connection" doc:"Connection number, starting at 1."`
	Sent       bool    `json:"sent" doc:"true if sent by the probe, false if sent by the server."`
	Size       int     `json:"size" unit:"bytes"`
	Phase      string  `json:"phase,omitempty" doc:"Current phase."`
	Text       string  `json:"text"`
}

func infoOf(r *probe.Result) RunInfo {
	phase := ""
	if r.Class != probe.OK {
		phase = r.Phase.String()
	}
	return describeRun(r, classOf(r), phase)
}

// describeRun converts a result to a RunInfo with the given class. phase is the phase that failed or is in progress, or
// "".
func describeRun(r *probe.Result, class, phase string) RunInfo {
	x := RunInfo{
		Scheduled: r.Scheduled,
		Probe:     r.Probe,
		Location:  r.Location,
		Class:     class,
		Phase:     phase,
		Message:   r.Message,
		Hint:      r.Hint,
		Address:   r.Address,
		Late:      api.Milliseconds(r.Start.Sub(r.Scheduled)),
		Excluded:  r.Excluded,
		Code:      r.Code,
		Failed:    api.Milliseconds(r.FailedAfter),
		Kind:      r.Kind,
		Version:   r.Version,
		Target:    r.Target,
		Publish:   r.PublishBytes,
		Subscribe: r.SubscribeBytes,
		Values:    r.Values,
		Days:      daysUntil(r.CertificateEnd, r.Start),
		Authority: r.CertificateAuthority,
	}
	for _, s := range r.Spans {
		if x.Phases == nil {
			x.Phases = map[string]float64{}
			x.Begins = map[string]float64{}
		}
		x.Phases[s.Phase.String()] = api.Milliseconds(s.Took)
		x.Begins[s.Phase.String()] = api.Milliseconds(s.Begin)
		if s.Phase == probe.Total && r.Class == probe.OK {
			x.Total = api.Milliseconds(s.Took)
		}
	}
	for _, p := range r.Packets {
		x.Packets = append(x.Packets, p.String())
		x.Trace = append(x.Trace, PacketInfo{api.Milliseconds(p.At), p.Conn, p.Sent, p.Size, phaseAt(r, phase, p.At), p.Text})
	}
	return x
}

// storedInfo returns the description of a run from the history.
func storedInfo(m Monitoring, r *probe.Result) RunInfo {
	k := keyOf(r)
	if r.Packets == nil && r.Class == probe.OK {
		r.Packets = m.Monitor.Packets(k.Series, r.Scheduled)
	}
	x := infoOf(r)
	x.Key = k.String()
	return x
}

// phaseAt returns the name of the phase that a run was in at the given offset from its start. Phases can overlap,
// because a message is delivered while its publisher waits for the acknowledgement. In that case phaseAt chooses the
// shortest phase. The parameter last is the name to return if the offset lies after all completed phases.
func phaseAt(r *probe.Result, last string, at time.Duration) string {
	var found *probe.Span
	after := true
	for i := range r.Spans {
		s := &r.Spans[i]
		if s.Phase == probe.Total {
			continue
		}
		after = after && at > s.Begin+s.Took
		if at >= s.Begin && at <= s.Begin+s.Took && (found == nil || s.Took < found.Took) {
			found = s
		}
	}
	switch {
	case found != nil:
		return found.Phase.String()
	case after:
		return last
	}
	return ""
}

type runsIn struct {
	period
	Failed bool   `query:"failed" doc:"Only failed runs."`
	Class  string `query:"class" doc:"Only runs with this result: ok, missed or a failure class such as timeout. Separate multiple values with commas."`
	api.Paging
}

func runs(ctx context.Context, m Monitoring, in *runsIn) (page api.Page[RunInfo], err error) {
	q, err := in.query(m)
	if err != nil {
		return page, err
	}
	classes, err := readClasses(in.Class)
	if err != nil {
		return page, err
	}
	q.Failed = in.Failed || (classes != nil && !slices.Contains(classes, probe.OK.String()) && !slices.Contains(classes, missed))
	var last runKey
	if in.Cursor != "" {
		if last, err = readRunKey(in.Cursor); err != nil {
			return page, api.ErrCursor
		}
		q.To = clock.Earlier(q.To, time.UnixMicro(last.at+1))
	}
	err = m.Results.Results(q, false, func(r *probe.Result) bool {
		key := keyOf(r)
		if in.Cursor != "" && key.at == last.at { // already on the previous page
			if key == last {
				in.Cursor = ""
			}
			return ctx.Err() == nil
		}
		if classes != nil && !slices.Contains(classes, classOf(r)) {
			return ctx.Err() == nil
		}
		if len(page.Items) == in.Limit {
			page.Next = page.Items[in.Limit-1].Key
			return false
		}
		page.Items = append(page.Items, storedInfo(m, r))
		return ctx.Err() == nil
	})
	return page, errors.Join(err, ctx.Err())
}

// Purged is the number of runs that were excluded from the availability.
type Purged struct {
	Runs uint64 `json:"runs"`
}

func purgeRuns(_ context.Context, m Monitoring, in *period) (Purged, error) {
	q, err := in.query(m)
	if err != nil {
		return Purged{}, err
	}
	n, err := m.Results.Purge(q)
	return Purged{n}, err
}

// daysUntil returns the whole days until a certificate expires, or nil if its end is unknown.
func daysUntil(end, now time.Time) *int {
	if end.IsZero() {
		return nil
	}
	return new(int(math.Floor(end.Sub(now).Hours() / 24)))
}
