//go:build linux

package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/pki"
)

// Result is one run of one load on one broker.
type Result struct {
	Load    string  `json:"load"`
	Broker  string  `json:"broker"`
	Round   int     `json:"round"`
	NoDelay bool    `json:"no_delay,omitempty"` // see Setup
	Error   string  `json:"error,omitempty"`    // why the run does not count
	Figures figures `json:"figures"`
}

// figures are what a run has measured, by key. A load with messages has:
//
//	cpu        the broker's CPU time for a delivery, in microseconds
//	rate       deliveries per second
//	busy       how busy the broker's core was, in percent
//	generator  the same for the generator's
//	p50, p99   latency in microseconds, if the load has a pace
//	ack-p50, ack-p99  the same for the acknowledgement
type figures map[string]float64

// Plan says what to run.
type Plan struct {
	Loads   []Load
	Brokers []Broker
	Rounds  int
	Timing  Timing
	Core    int          // of the brokers; negative: any
	Cores   []int        // of the brokers in a load with Loops
	Dir     string       // where the brokers' directories are made
	Report  func(Result) // called after each run
}

// Run runs the loads in order, each round of a load on one broker after the other. A broker that fails a load does not
// repeat it. Run returns what it has when ctx ends.
func Run(ctx context.Context, p Plan) []Result {
	var all []Result
	for _, l := range p.Loads {
		failed := make([]bool, len(p.Brokers))
		for round := range p.Rounds {
			for i, b := range p.Brokers {
				skips := round%3 != 0 && b.Distant
				if !b.runs(l) || failed[i] || (round > 0 && l.Once) || skips {
					continue
				}
				results := p.turn(ctx, l, b, round)
				if ctx.Err() != nil {
					return all
				}
				failed[i] = !slices.ContainsFunc(results, func(r Result) bool { return r.Error == "" })
				all = append(all, results...)
			}
		}
	}
	return all
}

// turn runs one round of a load on a broker, once with each of its settings.
func (p Plan) turn(ctx context.Context, l Load, b Broker, round int) (all []Result) {
	for _, noDelay := range b.noDelays(l) {
		l.noDelay = noDelay
		got, err := once(ctx, l, b, p)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil && b.Role == Product && got["lost"] > 0 {
			err = fmt.Errorf("%.0f acknowledged messages lost", got["lost"])
		}
		r := Result{Load: l.Name, Broker: b.Name, Round: round, NoDelay: noDelay, Figures: got}
		if err != nil {
			r.Error = err.Error()
		}
		all = append(all, r)
		if p.Report != nil {
			p.Report(r)
		}
	}
	return all
}

// once runs one load on a new process of one broker.
func once(ctx context.Context, l Load, b Broker, plan Plan) (_ figures, err error) {
	ctx, cancel := context.WithTimeout(ctx, plan.Timing.Limit)
	defer cancel()
	var farEnd *process
	if l.FarEnd != "" {
		if farEnd, err = launchFarEnd(ctx, l, plan); err != nil {
			return nil, err
		}
		defer farEnd.stop()
		l.bridgeTo = farEnd.setup.Addr.String()
	}
	if l.Loops > 0 {
		l.cores = plan.Cores
	}
	p, err := launch(ctx, b, l, plan.Core, plan.Dir)
	if err != nil {
		return nil, err
	}
	p.farEnd = farEnd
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
	switch {
	case l.Trial != nil:
		if b.Role == Rival { // what it has lost is missing in every run, and not worth a long wait
			plan.Timing.Stall /= 5
		}
		return trying(ctx, l, p, plan.Timing)
	case l.holds():
		return holding(ctx, l, p, plan.Timing)
	}
	return delivering(ctx, l, p, plan)
}

// holding measures idle connections.
func holding(ctx context.Context, l Load, p *process, t Timing) (figures, error) {
	few, all := l.Plan, l.Plan // the few come first, so that one-time costs do not count
	few.Clients, few.Duration, all.Duration = max(few.Clients/100, 1), 100*time.Millisecond, t.Settle
	if x := p.runner(l).Run(ctx, complete(few, t)); x.Err != nil {
		return nil, x.Err
	}
	x := p.runner(l).Run(ctx, complete(all, t))
	if err := x.Failed(); err != nil {
		return nil, err
	}
	return figures{"bytes": float64(x.Usage.Each) / float64(all.Topics)}, nil
}

// delivering measures a load with messages.
func delivering(ctx context.Context, l Load, p *process, plan Plan) (figures, error) {
	l.Plan.WarmUp = plan.Timing.Warm
	l.Plan.Duration = plan.Timing.Measure
	r := p.runner(l)
	r.Spin = plan.Core >= 0 && l.Loops == 0 // only on a core of its own
	x := deliver(ctx, r, l.Plan, plan.Timing)
	if err := x.Failed(); err != nil {
		return nil, err
	}
	if f := x.Faults; f.Lost+f.Duplicated+f.Reordered > 0 { // at QoS 0 as well
		return nil, fmt.Errorf("%d messages lost, %d duplicated, %d out of order", f.Lost, f.Duplicated, f.Reordered)
	}
	cpu := x.Usage.CPU.Seconds()
	got := figures{
		"cpu": 1e6 * cpu / float64(x.Received), "rate": x.Rate(), "busy": 100 * cpu / x.Measured.Seconds(), "generator": 100 * x.Busy,
	}
	if l.Plan.Open() {
		got["p50"], got["p99"] = latency(x.Latency, 50), latency(x.Latency, 99)
		got["ack-p50"], got["ack-p99"] = latency(x.Ack, 50), latency(x.Ack, 99)
	}
	return got, nil
}

// deliver runs a plan with messages for its duration, or for the count of the timing.
func deliver(ctx context.Context, r *load.Runner, plan load.Plan, t Timing) *load.Result {
	if t.Count > 0 {
		plan.WarmUp = 0
		plan.Duration = 0
		plan.Count = t.Count
	}
	r.Lossless = true // a busy broker may leave a publisher waiting for seconds
	return r.Run(ctx, complete(plan, t))
}

// complete fills in what all plans have.
func complete(plan load.Plan, t Timing) load.Plan {
	plan.Name = string(plan.Load)
	plan.Topic = "bench"
	plan.Grace = t.Stall
	return plan
}

func (p *process) runner(l Load) *load.Runner {
	o := p.options(l.Version)
	if l.Fleet {
		o.Dial = dialAsDevices()
	}
	return &load.Runner{Target: load.Target{Name: p.name, Options: o, Dial: load.Dial, Meter: p.meter}}
}

// options are those of every client: no keep alive, so that nothing but the load is sent, and no topic aliases or
// quota, so that the versions get the same load.
func (p *process) options(v packet.Version) client.Options {
	o := client.Options{
		Servers: []string{p.setup.url()}, Version: max(v, packet.V311), KeepAlive: -1,
		SendAliases: -1, TopicAliasMaximum: -1, ReceiveMaximum: math.MaxUint16,
	}
	if p.setup.Users > 0 {
		o.Username = user(0)
		o.Password = []byte(password)
	}
	if p.setup.TLS != nil {
		o.TLS = &tls.Config{RootCAs: pki.Pool(p.setup.CA)}
	}
	return o
}

// latency returns a percentile in microseconds, from the time at which a message was due.
func latency(t load.Times, percentile float64) float64 {
	return float64(t.Corrected.ValueAtPercentile(percentile)) / 1000
}
