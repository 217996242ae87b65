package monitor

import (
	"context"
	"net/http"

	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/track"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

func (a *API) operations() []api.Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	return []api.Operation{
		monitorOp(a, "problems", get, "/monitor/problems", api.Read,
			"List probes that are failing or not running, with the cause and who was notified.", problems),
		monitorOp(a, "probes", get, "/monitor/probes", api.Read, "List the monitor's probes, and their state at each location.", probes),
		monitorOp(a, "probe", get, "/monitor/probes/{probe}", api.Read,
			"Show a probe's settings, its alerts, and its state at each location.", probeDetails),
		monitorOp(a, "rule-values", get, "/monitor/probes/{probe}/values", api.Read,
			"List the last value of each device that a rule checks, the worst first.", ruleValues),
		monitorOp(a, "figures", get, "/monitor/figures", api.Read,
			"Show probe statistics for a period: availability and percentiles by phase.", figures),
		monitorOp(a, "timeline", get, "/monitor/timeline", api.Read,
			"Show probe results at fixed intervals, as columns of chart data.", timeline),
		monitorOp(a, "summary", get, "/monitor/summary", api.Read,
			"Compare the last hour, day, week and month with the preceding periods.", summary),
		monitorOp(a, "runs", get, "/monitor/runs", api.Read, "List probe runs, newest first. Failed runs include their packets.", runs),
		monitorOp(a, "run", get, "/monitor/runs/{key}", api.Read, "Show the details of a probe run.", run),
		monitorOp(a, "export", get, "/monitor/export", api.Read,
			"Export all probe runs for a period as CSV or JSON lines, oldest first.", export),
		monitorOp(a, "devices", get, "/monitor/devices", api.Read,
			"List devices monitored by probes, when each was last seen, and whether it is silent or offline.",
			devices),
		monitorOp(a, "forget-device", del, "/monitor/probes/{probe}/devices", api.Operate,
			"Stop reporting a device that no longer exists. It is monitored again if it returns.", a.forgetDevice),
		api.Op("late-devices", get, "/monitor/devices/late", api.Read,
			"Count devices by how long they have been silent, and list the most overdue.", a.lateDevices),
		monitorOp(a, "events", get, "/monitor/events", api.Read,
			"List state changes of probes, alerts, notifications and silences, newest first.", events),
		monitorOp(a, "export-events", get, "/monitor/events/export", api.Read,
			"Export all events as CSV or JSON lines, oldest first.", exportEvents),
		monitorOp(a, "run-probe", post, "/monitor/probes/{probe}/run", api.Operate, "Run a probe now, locally or on an agent.", runNow),
		api.Op("test", post, "/monitor/test", api.Operate,
			"Test any MQTT server once from this monitor. The response includes the phases and the packets.", a.testAddress),
		monitorOp(a, "purge-runs", del, "/monitor/runs", api.Operate,
			"Exclude a period's probe runs from availability statistics. They stay in the history. "+
				"The default is all probes and the last 24 hours.", purgeRuns),
		monitorOp(a, "alerts", get, "/monitor/alerts", api.Read, "List alerts that are pending or firing.", alerts),
		monitorOp(a, "objectives", get, "/monitor/objectives", api.Read,
			"List service level objectives and their remaining error budgets.", objectives),
		monitorOp(a, "silences", get, "/monitor/silences", api.Read, "List silences: periods in which some alerts are not sent.", silences),
		monitorOp(a, "silence", post, "/monitor/silences", api.Operate,
			"Silence matching alerts temporarily. Alerts still firing afterwards are then sent.", silence),
		monitorOp(a, "end-silence", del, "/monitor/silences/{id}", api.Operate, "End a silence early.", endSilence),
		monitorOp(a, "maintenance", get, "/monitor/maintenance", api.Read,
			"List current and planned maintenance, at most 1000 windows.", maintenance),
		monitorOp(a, "deliveries", get, "/monitor/deliveries", api.Read, "List notifications and their results, newest first.", deliveries),
		api.Op("agents", get, "/monitor/agents", api.Read,
			"List probe locations (this monitor and its agents) and the probes at each.", a.agents),
		monitorOp(a, "status", get, "/monitor/status", api.Read,
			"Show the data for a status page: services, 90 days of availability, incidents.", statusPage),
	}
}

// monitorOp creates an API operation that calls f with the running monitor. The operation fails if no monitor is
// running.
func monitorOp[In, Out any](
	a *API, name, method, path string, need api.Role, doc string, f func(ctx context.Context, m Monitoring, in *In) (Out, error),
) api.Operation {
	return api.Op(name, method, path, need, doc, func(ctx context.Context, _ *api.Server, in *In) (out Out, err error) {
		m, err := a.awaitMonitoring(ctx)
		if err != nil {
			return out, err
		}
		if m.Service != nil {
			m.Service.CatchUp()
		}
		return f(ctx, m, in)
	})
}

func knownErrors() []api.KnownError {
	return []api.KnownError{
		{Err: monitor.ErrNoProbe, Status: http.StatusNotFound, Hint: "`myelin ctl probe list` lists them"},
		{Err: remote.ErrNoProbe, Status: http.StatusNotFound, Hint: "`myelin ctl probe agents` lists the probes at each location"},
		{Err: remote.ErrNoAgent, Status: http.StatusNotFound, Hint: "`myelin ctl probe agents` lists the probes at each location"},
		{Err: alert.ErrManySilences, Status: http.StatusInsufficientStorage, Hint: "`myelin ctl silence list` lists them"},
		{
			Err: alert.ErrNoSilence, Status: http.StatusNotFound,
			Hint: "`myelin ctl silence list` lists them; silences in the configuration can only be removed there",
		},
		{
			Err: track.ErrNoDevice, Status: http.StatusNotFound,
			Hint: "`myelin ctl probe devices` lists them; for a device at another location, run this command at its agent",
		},
		{Err: track.ErrListedDevice, Status: http.StatusConflict, Hint: "remove it from `devices` in the monitor's file and reload"},
		{Err: series.ErrCursor, Status: http.StatusBadRequest, Hint: "use the next value from the previous page"},
		{Err: series.ErrTooMany, Status: http.StatusBadRequest, Hint: "use a longer step"},
	}
}
