package load

import (
	"fmt"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/myelin-mqtt/myelin/packet"
)

// Result is the result of one run of a load on a broker. Values that a load does not measure are zero or nil.
type Result struct {
	Plan   Plan
	Broker string // Target.Name
	Round  int    // from 0

	// Connections is the number of connections opened before the load started. Opening is the total time that took.
	// Opened is the distribution of the time per connection, including the TCP and TLS handshakes.
	Connections int
	Opening     time.Duration
	Opened      *hdrhistogram.Histogram

	// Measured is the duration of the measurement. Sent, Acked and Received count the messages that were passed to the
	// client, acknowledged and delivered in that time. For a load without messages, Sent counts operations.
	Measured              time.Duration
	Sent, Acked, Received uint64
	// Intended is the number of messages that were due during the measurement, in an open-loop load.
	Intended uint64
	// Latency is the time until delivery. For a load without receivers it is the time until acknowledgement, and for a
	// load without messages it is the duration of an operation. Ack is always the time until acknowledgement.
	Latency, Ack Times
	// Lag is the delay of the generator itself: how long after they were due messages were passed to the client.
	// Open loop only.
	Lag *hdrhistogram.Histogram

	// Whole reports whether the run was complete, so that Faults.Lost is known.
	Whole bool
	// Faults counts the faults of the whole run, including the warm-up.
	Faults Faulty
	// Return describes sessions that returned; nil: none were absent.
	Return *Return
	// Usage contains the resources used by the broker; nil: not measured.
	Usage *Usage
	// Busy is the load of the generator's processors, from 0 to 1; negative: unknown.
	Busy float64

	Intervals []Interval
	// Err is the reason if the run ended early.
	Err error
}

// Faulty counts violations of the promised quality of service.
type Faulty struct {
	Lost       uint64 `json:"lost"` // neither delivered nor refused
	Duplicated uint64 `json:"duplicated"`
	Reordered  uint64 `json:"out_of_order"`       // overtaken by a later message of the same publisher and topic
	Unacked    uint64 `json:"unacknowledged"`     // not acknowledged at the end of the grace period
	Refused    uint64 `json:"refused"`            // acknowledged with a failure
	Failed     uint64 `json:"failed"`             // messages that the client gave up, or failed operations
	Strays     uint64 `json:"strays"`             // messages that were not sent to this receiver
	Broken     uint64 `json:"broken_connections"` // broken connections
	First      error  `json:"-"`                  // the first refusal, failure or broken connection
}

// Return describes how returning sessions received their messages.
type Return struct {
	Sessions int
	Received uint64
	Took     time.Duration // from the first connection to the last message
}

// Usage contains the resources used by the broker.
type Usage struct {
	CPU     time.Duration // during the measurement
	Message time.Duration // CPU per delivered message (without receivers, per sent one)
	RSS     int64         // resident bytes at the end of the measurement
	Peak    int64         // most resident bytes
	Each    int64         // additional resident bytes per connection
}

// Interval holds the statistics for one second of a run. The last interval of a phase may be shorter.
type Interval struct {
	Load   string
	Broker string
	Round  int
	Phase  string        // such as PhaseMeasure
	End    time.Duration // since the run began
	Length time.Duration

	Sent, Acked, Received uint64 // in this interval
	Connections           int    // open
	Duplicated, Reordered uint64 // since the run began
	Broken                uint64 // since the run began
	// Corrected and Raw are the latencies in this interval. They are empty during the warm-up.
	Corrected, Raw Quantiles
	// CPU and RSS are the broker's CPU time and resident memory. They are negative if unknown.
	CPU time.Duration
	RSS int64
}

// Phases of a run.
const (
	PhaseConnect = "connect"
	PhaseWarmUp  = "warm-up"
	PhaseMeasure = "measure"
	PhaseDrain   = "drain"
	PhaseReturn  = "return"
)

// Rate returns the number of counted events per second.
func (r *Result) Rate() float64 { return perSecond(r.counted(), r.Measured) }

func perSecond[T int | int64 | uint64](n T, d time.Duration) float64 {
	if d <= 0 {
		return 0
	}
	return float64(n) / d.Seconds()
}

// counted returns the number of deliveries, or of sent messages if there are no receivers during the run.
func (r *Result) counted() uint64 {
	switch {
	case r.Plan.receivers() > 0 && r.Plan.Messages():
		return r.Received
	case r.Plan.Messages() && r.Plan.QoS > 0:
		return r.Acked
	}
	return r.Sent
}

// Failed returns why the run counts as failed, or nil. Loss at QoS 0 and duplication at QoS 0 and 1 are not failures.
func (r *Result) Failed() error {
	f := r.Faults
	switch {
	case r.Err != nil:
		return r.Err
	case f.Lost > 0 && r.Plan.QoS > 0:
		return fmt.Errorf("%d QoS %d messages were lost", f.Lost, r.Plan.QoS)
	case f.Duplicated > 0 && r.Plan.QoS == packet.ExactlyOnce:
		return fmt.Errorf("%d QoS 2 messages arrived more than once", f.Duplicated)
	case f.Unacked > 0:
		return fmt.Errorf("%d messages were not acknowledged", f.Unacked)
	case f.Refused > 0:
		return fmt.Errorf("%d messages were refused: %w", f.Refused, f.First)
	case f.Broken > 0:
		return fmt.Errorf("%d connections were lost: %w", f.Broken, f.First)
	case f.Failed > 0:
		return fmt.Errorf("%d %s failed: %w", f.Failed, r.Plan.unit(), f.First)
	case r.Plan.Load != Idle && r.counted() == 0:
		return fmt.Errorf("nothing was measured in %v", r.Plan.Duration)
	}
	return nil
}

// Behind describes how the load generator fell behind the fixed rate in the plan. It returns "" if the generator kept
// up, or if the plan has no fixed rate.
func (r *Result) Behind() string {
	if !r.Plan.Open() || r.Lag == nil || r.Err != nil {
		return ""
	}
	if short := r.Intended - min(r.Sent, r.Intended); float64(short) > float64(r.Intended)/100 {
		return fmt.Sprintf("of %d %s that were due %d were not sent", r.Intended, r.Plan.unit(), short)
	}
	if late := time.Duration(r.Lag.ValueAtPercentile(99)); late > lagLimit {
		return fmt.Sprintf("1 %% were sent %v or more after they were due", late.Round(10*time.Microsecond))
	}
	return ""
}

// lagLimit is how late the load generator may send its messages before the measurements count as unreliable.
const lagLimit = 5 * time.Millisecond
