package compare

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// patience is the timeout for one job over one transport, not counting its pauses.
const patience = 10 * time.Minute

// Options say how a job runs.
type Options struct {
	TLS bool
	// PostQuantum makes devices offer the key exchange X25519MLKEM768, as browsers do. Otherwise they use X25519.
	PostQuantum bool
	// Short runs have fewer messages and devices.
	Short bool
	// Pause caps the real time spent on each simulated pause. The default and minimum is 0.2 ms.
	Pause time.Duration
}

// Result holds the measured cost of one job over one transport, summed over all devices.
type Result struct {
	Job       string    `json:"job"`
	Transport string    `json:"transport"`
	Guarantee Guarantee `json:"guarantee"`
	TLS       bool      `json:"tls"`
	// KeyExchange is the negotiated TLS key exchange, such as "X25519".
	KeyExchange string `json:"key_exchange,omitempty"`
	Devices     int    `json:"devices"`
	Messages    int    `json:"messages"`
	Traffic
	// Median and P99 are the times in milliseconds from sending a message until the other program has it.
	Median float64 `json:"median_ms"`
	P99    float64 `json:"p99_ms"`
	// Lost messages never arrived. Repeated counts the copies after the first.
	Lost     int `json:"lost"`
	Repeated int `json:"repeated"`
	// Hours is the simulated duration of the job, or 0 if it has no pauses.
	Hours float64 `json:"hours"`
	// Pause is the cap on the real time spent on each simulated pause, in seconds.
	Pause float64 `json:"pause_seconds"`
	// Battery is an estimate of the battery life in days, by radio. It is empty if Hours is 0.
	Battery map[string]float64 `json:"battery_days,omitempty"`
}

// Run runs a job over a transport.
func Run(ctx context.Context, j Job, t Transport, o Options) (*Result, error) {
	n := j.count
	if o.Short {
		n = j.short
	}
	// A job has a pause for each message, or pauses for an hour in all. No pause is longer than an hour.
	pause := min(max(o.Pause, rest), time.Hour)
	ctx, cancel := context.WithTimeout(ctx, patience+time.Duration(max(n, int(time.Hour/pollEvery)))*pause)
	defer cancel()
	x := &trial{ctx: ctx, transport: t, pause: pause, messages: newMessages(n)}
	var err error
	if o.TLS {
		if x.secure, err = newSecurity(o.PostQuantum); err != nil {
			return nil, err
		}
	}
	if x.service, err = start(ctx, t, x.secure, x.arrived); err != nil {
		return nil, err
	}
	err = j.run(x)
	r := x.result()
	x.service.close()
	if err != nil {
		return nil, fmt.Errorf("%s over %s: %w", j.Name, t.Name, err)
	}
	r.Job = j.Name
	r.Transport = t.Name
	r.Guarantee = t.Guarantee
	r.TLS = o.TLS
	r.Battery = battery(r)
	return r, nil
}

// result ends the connections of all devices, and adds up what happened.
func (t *trial) result() *Result {
	r := &Result{Devices: len(t.links), Messages: len(t.messages), Pause: t.pause.Seconds()}
	for _, l := range t.links {
		traffic, elapsed, curve := l.finish()
		if curve != 0 {
			r.KeyExchange = curve.String()
		}
		r.add(traffic)
		r.Hours += elapsed.Hours() / float64(len(t.links))
	}
	var latencies []time.Duration
	for i := range t.messages {
		m := &t.messages[i]
		m.mu.Lock()
		if m.copies == 0 {
			r.Lost++
		} else {
			r.Repeated += m.copies - 1
			latencies = append(latencies, m.latency)
		}
		m.mu.Unlock()
	}
	slices.Sort(latencies)
	r.Median = quantile(latencies, 0.5)
	r.P99 = quantile(latencies, 0.99)
	return r
}

// quantile returns a quantile of sorted durations in milliseconds, or 0 if there is none.
func quantile(sorted []time.Duration, q float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[int(q*float64(len(sorted)-1)+0.5)]) / float64(time.Millisecond)
}

// Broken describes how the result violates the delivery guarantee of its transport, for example by losing messages. It
// returns "" if the guarantee was kept.
func (r *Result) Broken() string {
	switch {
	case r.Lost > 0 && r.Guarantee != AtMostOnce:
		return fmt.Sprintf("%s over %s lost %d messages", r.Job, r.Transport, r.Lost)
	case r.Repeated > 0 && r.Guarantee != AtLeastOnce:
		return fmt.Sprintf("%s over %s repeated %d messages", r.Job, r.Transport, r.Repeated)
	}
	return ""
}
