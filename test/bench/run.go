//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// Result holds the figures of one run of one load on one broker. Those that the load does not measure are zero.
type Result struct {
	Load    string  `json:"load"`
	Broker  string  `json:"broker"`
	Round   int     `json:"round"`
	Error   string  `json:"error,omitempty"` // why the run does not count
	Faults  faults  `json:"faults"`
	RSS     int64   `json:"rss_bytes"`
	Seconds float64 `json:"seconds"`

	// Of a load with messages.
	Deliveries uint64   `json:"deliveries,omitempty"`
	Rate       float64  `json:"deliveries_per_second,omitempty"`
	CPU        float64  `json:"broker_cpu_seconds,omitempty"`
	Busy       float64  `json:"generator_busy,omitempty"` // of its core, up to 1
	PerMillion float64  `json:"cpu_seconds_per_million,omitempty"`
	Latency    *Latency `json:"latency_microseconds,omitempty"` // of a paced one

	// Of a load with idle connections.
	Each   float64 `json:"bytes_each,omitempty"`      // resident, per connection or subscription
	PerSec float64 `json:"made_per_second,omitempty"` // connections or subscriptions

	// Of a trial, by the keys of its load's figures.
	Figures map[string]float64 `json:"figures,omitempty"`
}

// faults counts what went wrong with messages.
type faults struct {
	Lost       uint64 `json:"lost"`
	Duplicated uint64 `json:"duplicated"`
	Reordered  uint64 `json:"reordered"`
}

// Latency is in microseconds, from the time at which a message was due to be sent.
type Latency struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p99_9"`
	Max  float64 `json:"max"`
}

// Plan says what to run.
type Plan struct {
	Loads   []Load
	Brokers []Broker
	Rounds  int
	Timing  Timing
	Core    int          // of the brokers; negative: any
	Dir     string       // where the brokers' directories are made
	Report  func(Result) // called after each run
}

// Run runs every load on every broker, as often as there are rounds, with the brokers of a round one after the other.
// The rounds after the first are for the first of the brokers, and not for what only holds connections: that takes
// long. A load that is Heavy runs once, and like one that is Alone on the first of the brokers only.
// It returns what it has when ctx ends.
func Run(ctx context.Context, p Plan) []Result {
	var all []Result
	for _, l := range p.Loads {
		for round := range p.Rounds {
			for i, b := range p.Brokers {
				if i > 0 && (l.Heavy || l.Alone) || round > 0 && (i > 0 || l.Heavy || l.holds()) {
					continue
				}
				if ctx.Err() != nil {
					return all
				}
				r, err := once(ctx, l, b, p)
				if ctx.Err() != nil {
					return all
				}
				r.Load, r.Broker, r.Round = l.Name, b.Name, round
				if err != nil {
					r.Error = err.Error()
				}
				all = append(all, r)
				if p.Report != nil {
					p.Report(r)
				}
			}
		}
	}
	return all
}

// once runs one load on a new process of one broker.
func once(ctx context.Context, l Load, b Broker, plan Plan) (r Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, plan.Timing.Limit)
	defer cancel()
	p, err := launch(ctx, b, l, plan.Core, plan.Dir)
	if err != nil {
		return r, err
	}
	// The generator sees its connections end then, wherever it is.
	stopped := context.AfterFunc(ctx, func() { _ = p.run.Load().cmd.Process.Kill() })
	defer func() {
		if err == nil {
			err = p.alive()
		}
		if ctx.Err() != nil {
			err = fmt.Errorf("stopped after %v: %w", plan.Timing.Limit, err)
		}
		if err != nil {
			err = fmt.Errorf("%w%s", err, p.said())
		}
		stopped()
		p.stop()
		debug.FreeOSMemory() // so that the next load starts with an empty heap
	}()
	if l.Trial != nil {
		return trying(ctx, l, p, plan.Timing)
	}
	return loading(ctx, l, p, plan.Timing)
}

// loading measures a load that is not a trial.
func loading(ctx context.Context, l Load, p *process, t Timing) (r Result, err error) {
	plan := l.Plan
	plan.WarmUp, plan.Duration = t.Warm, t.Measure
	if l.holds() {
		// One-time costs of code that runs for the first time are not counted.
		plan.Clients, plan.Duration, plan.WarmUp = max(plan.Clients/100, 1), 100*time.Millisecond, 0
		if x := p.load(ctx, l, plan, t); x.Err != nil {
			return r, x.Err
		}
		plan.Clients, plan.Duration = l.Plan.Clients, t.Settle
	}
	x := p.load(ctx, l, plan, t)
	f := x.Faults
	r.Faults = faults{f.Lost, f.Duplicated, f.Reordered}
	if x.Usage == nil {
		return r, x.Err
	}
	r.Seconds, r.RSS, r.CPU, r.Busy = x.Measured.Seconds(), x.Usage.RSS, x.Usage.CPU.Seconds(), x.Busy
	if l.holds() {
		r.Each = float64(x.Usage.Each) / float64(plan.Topics)
		r.PerSec = float64(x.Connections*plan.Topics) / x.Opening.Seconds()
		return r, x.Failed()
	}
	r.Deliveries, r.Rate = x.Received, x.Rate()
	r.PerMillion = r.CPU / float64(max(r.Deliveries, 1)) * 1e6
	if plan.Open() {
		r.Latency = latency(x.Latency.Corrected)
	}
	if err := x.Failed(); err != nil {
		return r, err
	}
	if r.Faults != (faults{}) { // at QoS 0 as well
		return r, fmt.Errorf("%d messages lost, %d duplicated, %d out of order", f.Lost, f.Duplicated, f.Reordered)
	}
	return r, nil
}

// load runs a plan on the broker.
func (p *process) load(ctx context.Context, l Load, plan load.Plan, t Timing) *load.Result {
	return p.runner(l).Run(ctx, complete(plan, t))
}

// complete fills in what all plans have.
func complete(plan load.Plan, t Timing) load.Plan {
	plan.Name, plan.Topic, plan.Grace = string(plan.Load), "bench", t.Stall
	return plan
}

func (p *process) runner(l Load) *load.Runner {
	return &load.Runner{Target: load.Target{Name: p.name, Options: p.options(l.Version), Dial: load.Dial, Meter: p.meter}}
}

// options are those of every client: no keep alive, so that nothing but the load is sent.
func (p *process) options(v packet.Version) client.Options {
	o := client.Options{Servers: []string{p.setup.url()}, Version: max(v, packet.V311), KeepAlive: -1}
	if p.setup.TLS != nil {
		o.TLS = &tls.Config{RootCAs: pki.Pool(p.setup.CA)}
	}
	return o
}

func latency(h *hdrhistogram.Histogram) *Latency {
	us := func(q float64) float64 { return float64(h.ValueAtQuantile(q)) / 1000 }
	return &Latency{P50: us(50), P90: us(90), P99: us(99), P999: us(99.9), Max: float64(h.Max()) / 1000}
}
