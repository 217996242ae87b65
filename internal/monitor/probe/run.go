package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// Occasion holds the parameters of a single run of a probe.
type Occasion struct {
	// Run is the number of the run at this location, from 1.
	Run uint64
	// Scheduled is when the run was due; zero means now.
	Scheduled time.Time
	// Location is the location of the monitor.
	Location string
	// Packets makes the result include the packets even if the run succeeds.
	Packets bool
	// Progress, if set, shows the run while it is in progress.
	Progress *Progress
}

// Run is the state of a run in progress. It is passed to the function that implements the probe's kind, and must not be
// used concurrently.
type Run struct {
	*Probe
	Result *Result

	began        time.Time // with a monotonic clock reading
	end          time.Time // end of the total duration, zero means now
	nonce        string
	placeholders *strings.Replacer
	client       *raw.Client
	kept         bool // the probe keeps the client's connection after the run
	line         line
	phase        Phase // current phase
	// version is the MQTT version of the run.
	version packet.Version
	facts   Facts
	tls     *tls.ConnectionState // from the first connection
	// progress receives updates during the run. It may be nil.
	progress *Progress

	wantsRetainFlags bool // see OpenListener
}

// maxPackets is the maximum number of packets kept for a run: half from its beginning and half from its end.
const maxPackets = 200

// Run runs the probe once. It ends within Timeout, plus a short time for cleaning up. If no version is configured
// and the server does not support 5.0, it runs again with 3.1.1 and remembers this for later runs.
func (p *Probe) Run(ctx context.Context, o Occasion) Result {
	older := p.fellBack.Load()
	r := p.run(ctx, o)
	switch {
	case !p.mayFallBack || !refusesVersion(&r):
	case older:
		p.fellBack.Store(false) // the next run tries 5.0 again
	default:
		p.fellBack.Store(true)
		again := p.run(ctx, o)
		if _, in := again.Took(Connect); in {
			return again
		}
		p.fellBack.Store(false)
		if again.Code != nil && !refusesVersion(&again) { // the server speaks 3.1.1, and has another reason
			return again
		}
	}
	return r
}

// refusesVersion reports whether the server may have rejected the MQTT version. A closed connection counts too, because
// some servers hang up instead of sending an error.
func refusesVersion(r *Result) bool {
	if r.Code != nil && packet.Reason(*r.Code) == packet.UnsupportedProtocolVersion {
		return true
	}
	return r.Phase == Connect && r.Class == FailConnection
}

// run runs the probe once with one MQTT version.
func (p *Probe) run(ctx context.Context, o Occasion) Result {
	r := p.start(o)
	limited, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	err := p.kind.run(limited, r)
	if err == nil {
		r.span(Total, r.began, cmp.Or(r.end, time.Now()))
	}
	r.figures()
	if err == nil {
		r.Enter(Total)
		err = r.checkAssertions()
	}
	if err != nil {
		r.failed(err, limited, ctx)
	}
	if err != nil || o.Packets {
		r.Result.Packets = r.client.Trace.Packets()
	}
	if r.kept {
		return *r.Result
	}
	// A failed cleanup is not a failure of the service.
	if left := r.client.Cleanup(ctx); left != nil && err == nil {
		r.Result.Message = "cleanup failed: " + strings.ReplaceAll(left.Error(), "\n", ", ")
	}
	return *r.Result
}

// Close closes connections that a probe keeps between runs. No run may be in progress.
func (p *Probe) Close() {
	if p.stateful != nil {
		p.stateful.Close()
	}
}

// start creates a run.
func (p *Probe) start(o Occasion) *Run {
	now := time.Now()
	if o.Scheduled.IsZero() {
		o.Scheduled = now
	}
	r := &Run{Probe: p, began: now, nonce: probeid.NewNonce(), version: p.version}
	if p.fellBack.Load() {
		r.version = packet.V311
	}
	r.Result = &Result{
		Probe: p.Name, Kind: p.Kind, Location: o.Location, Run: o.Run, Scheduled: o.Scheduled.UTC().Round(0), Start: now.UTC().Round(0),
		Target: p.shown, Version: r.version.String(), Values: map[string]float64{},
	}
	r.placeholders = placeholders(r.Result, r.nonce)
	clients := 0
	r.client = &raw.Client{
		Server:          p.target,
		Net:             p.net,
		ConnectTimeout:  p.Timeout,
		Version:         r.version,
		Username:        p.username,
		Password:        p.password,
		ToleratesQuirks: true,
		NewID: func() string {
			clients++
			switch {
			case p.ClientID == "":
				return probeid.New(r.nonce, clients)
			case clients == 1:
				return r.placeholders.Replace(p.ClientID)
			}
			return fmt.Sprintf("%s%d", r.placeholders.Replace(p.ClientID), clients)
		},
		Timeout:   phaseTimeout,
		MaxPacket: maxPayload + 128<<10,
		MaxQoS:    2,
		Trace:     raw.Trace{Began: now, Limit: maxPackets, First: maxPackets / 2, Discreet: p.discreet},
	}
	r.progress = o.Progress
	r.progress.update(r)
	return r
}

// placeholders returns the replacer for the placeholders of a run.
func placeholders(r *Result, nonce string) *strings.Replacer {
	return strings.NewReplacer(
		"{run}", strconv.FormatUint(r.Run, 10),
		"{nonce}", nonce,
		"{time}", r.Start.Format(time.RFC3339Nano),
		"{location}", r.Location,
		"{name}", r.Probe,
	)
}

// figures records the measurements that both successful and failed runs have, and fills in the Facts for assertions.
func (r *Run) figures() {
	r.Result.Values["wire_sent"] = float64(r.line.sent.Load())
	r.Result.Values["wire_received"] = float64(r.line.received.Load())
	f := &r.facts
	s := r.Result
	if !s.CertificateEnd.IsZero() {
		f.CertificateDays = int(math.Floor(s.CertificateEnd.Sub(r.began).Hours() / 24))
		r.Result.Values["certificate_days"] = float64(f.CertificateDays)
	}
	if r.tls != nil && r.tls.Version >= tls.VersionTLS10 {
		f.TLSVersion = float64(10+r.tls.Version-tls.VersionTLS10) / 10
	}
	f.Sent = s.Sent
	f.Received = s.Received
	f.Lost = s.Lost
	f.Duplicated = s.Duplicated
	f.Disordered = s.Disordered
	f.Devices = int(s.Values["devices"])
	f.Values = s.Values
	for p, to := range f.phases() {
		*to, _ = s.Took(p)
	}
}

// phases returns pointers to the durations by phase.
func (f *Facts) phases() map[Phase]*time.Duration {
	return map[Phase]*time.Duration{
		DNS: &f.DNS, TCP: &f.TCP, TLS: &f.TLS, WebSocket: &f.WebSocket, Connect: &f.Connect, Subscribe: &f.Subscribe, Publish: &f.Publish,
		Delivery: &f.Delivery, Response: &f.Response, Disconnect: &f.Disconnect, Total: &f.Total,
	}
}

// asserts reports whether an assertion uses the named variable. If so, the probe skips its built-in check of that
// value.
func (r *Run) asserts(name string) bool {
	return slices.ContainsFunc(r.assertions, func(a *assertion) bool { return slices.Contains(a.Names(), name) })
}

// checkAssertions evaluates the assertions.
func (r *Run) checkAssertions() error {
	for _, a := range r.assertions {
		err := a.check(&r.facts, func(name string) bool {
			var p Phase
			if p.UnmarshalText([]byte(name)) != nil {
				return true
			}
			_, there := r.Result.Took(p)
			return there
		})
		if err != nil {
			return r.fail(FailAssertion, "%v", err)
		}
	}
	return nil
}
