package trends

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/observe/trends"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// API serves the broker's statistics over time through HTTP. The zero value responds that the feature is switched off.
type API struct {
	Keeper *trends.Keeper
}

// Extend adds the operations on trends to an HTTP server.
func (a *API) Extend(o *api.Options) {
	o.Operations = append(o.Operations,
		api.Op("history", http.MethodGet, "/history", api.Read, "Show broker statistics over time.", a.history))
}

// History contains the figures of the broker over time, as columns for charts.
type History struct {
	From  time.Time `json:"from" doc:"Start of the first step."`
	Step  float64   `json:"step_ms" doc:"Length of a step."`
	Steps int       `json:"steps"`
	// Figures have this order in openapi.json and on the page.
	Clients       HistoryLine `json:"clients" doc:"Connected clients."`
	Received      HistoryLine `json:"received" doc:"Messages received per second."`
	Sent          HistoryLine `json:"sent" doc:"Messages sent per second."`
	BytesReceived HistoryLine `json:"bytes_received" doc:"Bytes received per second."`
	BytesSent     HistoryLine `json:"bytes_sent" doc:"Bytes sent per second."`
	Dropped       HistoryLine `json:"dropped" doc:"Dropped messages."`
	Waiting       HistoryLine `json:"waiting" doc:"Queued messages (maximum per step)."`
	Retained      HistoryLine `json:"retained" doc:"Retained messages."`
	Refused       HistoryLine `json:"refused" doc:"Refused connections."`
	Delivery      HistoryLine `json:"delivery_ms" doc:"95th percentile of the message delivery time (maximum per step)."`
	Storage       HistoryLine `json:"storage_ms" doc:"95th percentile of the time to write a batch of messages to disk (maximum per step)."`
	Memory        HistoryLine `json:"memory" doc:"Memory in use, in bytes."`
	// DroppedBy has the reasons.
	DroppedBy map[string]uint64 `json:"dropped_by,omitempty" wide:"1" doc:"Dropped messages by reason, since the broker started."`
}

// HistoryLine is one figure over time. -1 stands for a value that was not measured.
type HistoryLine struct {
	Now  float64   `json:"now" doc:"Values for the last 10 seconds. Here and in past, -1 means not measured."`
	Past []float64 `json:"past" doc:"One value for each step."`
}

type historyIn struct {
	Back time.Duration `query:"back" def:"1h" doc:"Length of the period, which ends now. At most 31 days."`
	Step time.Duration `query:"step" def:"0s" doc:"Length of a step in whole minutes. 0: chosen to give 60 to 200 steps."`
}

const maxHistory = 5000 // steps

func (a *API) history(_ context.Context, s *api.Server, in *historyIn) (History, error) {
	if a.Keeper == nil {
		return History{}, api.NotFound("this process keeps no broker statistics", "")
	}
	if in.Back < time.Minute || in.Back > trends.Kept {
		return History{}, api.BadRequest("back: must be from 1m to 31d", "")
	}
	in.Step = cmp.Or(in.Step, stepFor(in.Back))
	if in.Step < time.Minute || in.Step%time.Minute != 0 || in.Back/in.Step > maxHistory {
		return History{}, api.BadRequest("step: must be in whole minutes, and give at most 5000 steps", "leave it out")
	}
	end := time.Now().UTC().Truncate(in.Step).Add(in.Step)
	h := History{Step: api.Milliseconds(in.Step), Steps: int((in.Back + in.Step - 1) / in.Step)}
	h.From = end.Add(-time.Duration(h.Steps) * in.Step)
	rows, err := a.Keeper.Read(h.From, in.Step, h.Steps)
	if err != nil {
		return History{}, err
	}
	h.DroppedBy = s.Broker().Stats().Dropped
	now := a.Keeper.Now()
	for i, line := range []*HistoryLine{
		trends.Clients: &h.Clients, trends.Received: &h.Received, trends.Sent: &h.Sent, trends.BytesReceived: &h.BytesReceived,
		trends.BytesSent: &h.BytesSent, trends.Dropped: &h.Dropped, trends.Waiting: &h.Waiting, trends.Retained: &h.Retained,
		trends.Refused: &h.Refused, trends.Delivery: &h.Delivery, trends.Storage: &h.Storage, trends.Memory: &h.Memory,
	} {
		line.Now = measured(now[i])
		line.Past = make([]float64, len(rows))
		for j, r := range rows {
			line.Past[j] = measured(r[i])
		}
	}
	return h, nil
}

// stepFor returns a round step length that divides the given duration into at most 200 steps.
func stepFor(back time.Duration) time.Duration {
	for _, step := range []time.Duration{time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute, time.Hour} {
		if back/step <= 200 {
			return step
		}
	}
	return 4 * time.Hour
}

// measured returns a value with two decimal places, or -1 for NaN, which JSON does not have.
func measured(x float64) float64 {
	if math.IsNaN(x) {
		return -1
	}
	return math.Round(x*100) / 100
}
