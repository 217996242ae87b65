package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	"github.com/myelin-mqtt/myelin/packet"
)

// Status is the result of a check.
type Status string

// The verdicts of a check.
const (
	// Kept means that the server does what the standard or its CONNACK promises.
	Kept Status = "kept"
	// Broken means that the server violates the standard or its own CONNACK.
	Broken Status = "broken"
	// Absent: the feature is optional, and the server says that it does not support it.
	Absent Status = "absent"
	// Unknown: the check was inconclusive, for example because access is denied.
	Unknown Status = "unknown"
	// Skipped: it does not apply, or was not asked for.
	Skipped Status = "skipped"
)

// Finding is the result of one check with its details.
type Finding struct {
	// Name and Group identify the check, as returned by List.
	Name, Group string
	Status      Status
	// Detail briefly describes what was measured, or what was wrong.
	Detail string
	// Values holds the measurements of Detail in machine-readable form. It may be nil.
	Values map[string]any
	// Packets holds the last packets exchanged, if Status is Broken.
	Packets []raw.Packet
	// Took is how long the check ran, without its cleanup.
	Took time.Duration
}

// Options selects the server and configures the checks.
type Options struct {
	// Server is the address of the server, and Net configures the connection.
	Server dial.Target
	Net    dial.Options
	// Username and Password are sent in each CONNECT. A nil Password is omitted.
	Username string
	Password []byte
	// Version is the default protocol version of the checks. 0: the highest that the server supports.
	Version packet.Version
	// Prefix begins every topic and ends with a slash. Default: myelin-check/ and a random part.
	Prefix string
	// MaxPayload is the longest payload to try, in bytes. 0: 1 MiB.
	MaxPayload int
	// IDPrefix begins every client identifier, for servers that require a prefix. Default: mc.
	IDPrefix string
	// ConnectTimeout limits the time to establish the network connection. 0: 10 s.
	ConnectTimeout time.Duration
	// Timeout limits the duration of one check. The default is 60 s.
	Timeout time.Duration
	// Patience is how long to wait for an answer from the server. The default is 5 s.
	Patience time.Duration
	// Quiet is how long to listen for packets that must not arrive. 0: 250 ms, or four ping round trips if that is
	// longer.
	Quiet time.Duration
	// Parallel is how many checks run at a time. Checks that measure time run alone. 0: 4.
	Parallel int
	// Only and Skip name the checks or groups to include and exclude. An empty Only includes all checks.
	Only, Skip []string
}

// Report contains all findings about a server.
type Report struct {
	// Version is the requested protocol version, or else the highest that the server supports.
	Version packet.Version
	// Prefix is the prefix of the topics that the checks used.
	Prefix string
	// Findings are in the order of List.
	Findings []Finding
}

// Count returns the number of findings with this status.
func (r *Report) Count(s Status) (n int) {
	for _, f := range r.Findings {
		if f.Status == s {
			n++
		}
	}
	return n
}

// Broken returns the names of the checks that found a violation.
func (r *Report) Broken() (names []string) {
	for _, f := range r.Findings {
		if f.Status == Broken {
			names = append(names, f.Name)
		}
	}
	return names
}

// Run performs the checks and returns their report. If the callback is not nil, it receives every finding in order. If
// the server cannot be reached or refuses all connections, Run returns an error, which may be a *raw.RefusedError. If
// ctx ends, the report contains the findings so far.
func Run(ctx context.Context, o Options, each func(Finding)) (*Report, error) {
	rows, err := choose(o.Only, o.Skip)
	if err != nil {
		return nil, err
	}
	o.setDefaults()
	e := &env{o: o, nonce: strings.ToLower(rand.Text()[:8])}
	e.prefix = cmp.Or(o.Prefix, "myelin-check/"+e.nonce+"/")
	if err := e.negotiate(ctx); err != nil {
		return nil, err
	}
	r := &Report{Version: e.version, Prefix: e.prefix}
	r.Findings = e.all(ctx, rows, each)
	return r, ctx.Err()
}

func (o *Options) setDefaults() {
	o.MaxPayload = cmp.Or(o.MaxPayload, 1<<20)
	o.IDPrefix = cmp.Or(o.IDPrefix, "mc")
	o.ConnectTimeout = cmp.Or(o.ConnectTimeout, 10*time.Second)
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	o.Patience = cmp.Or(o.Patience, 5*time.Second)
	if o.Parallel <= 0 {
		o.Parallel = 4
	}
}

// env is the state shared by all checks of a run.
type env struct {
	o       Options
	nonce   string
	prefix  string
	version packet.Version
	connack packet.Connack
	ids     atomic.Uint64 // number of assigned client identifiers
}

// negotiate determines the MQTT version to use.
func (e *env) negotiate(ctx context.Context) error {
	versions := []packet.Version{packet.V5, packet.V311, packet.V31}
	if e.o.Version != 0 {
		versions = []packet.Version{e.o.Version}
	}
	var last error
	for _, v := range versions {
		client := e.newClient()
		c, err := client.Connect(ctx, packet.Connect{Version: v, CleanStart: true})
		if err == nil {
			e.version = v
			e.connack = c.Connack
			e.measureQuiet(ctx, c)
		}
		client.Cleanup(ctx)
		if err == nil {
			return nil
		}
		refusal, refused := errors.AsType[*raw.RefusedError](err)
		_, ended := errors.AsType[*raw.EndError](err)
		if !ended && (!refused || refusal.Code != packet.UnsupportedProtocolVersion) {
			return err
		}
		last = err
	}
	return last
}

// measureQuiet sets Options.Quiet, if it is unset, from the round-trip time of a ping. Quiet is how long a check waits
// before it concludes that no packet is coming.
func (e *env) measureQuiet(ctx context.Context, c *raw.Conn) {
	if e.o.Quiet > 0 {
		return
	}
	e.o.Quiet = 250 * time.Millisecond
	began := time.Now()
	if c.Ping(ctx) == nil { // another check reports a missing answer
		e.o.Quiet = max(e.o.Quiet, 4*time.Since(began))
	}
}

// all runs the checks and reports their findings in order. Checks that measure time run first, one at a time. The
// remaining checks then run with up to Parallel at once.
func (e *env) all(ctx context.Context, rows []row, each func(Finding)) (found []Finding) {
	results := make([]chan Finding, len(rows))
	shared := make(chan int, len(rows))
	for i := range rows {
		results[i] = make(chan Finding, 1)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for i, r := range rows {
			if r.alone {
				results[i] <- e.run(ctx, r)
			} else {
				shared <- i
			}
		}
		close(shared)
		for range e.o.Parallel {
			wg.Go(func() {
				for i := range shared {
					results[i] <- e.run(ctx, rows[i])
				}
			})
		}
	})
	for _, result := range results {
		f := <-result
		if ctx.Err() != nil {
			break
		}
		found = append(found, f)
		if each != nil {
			each(f)
		}
	}
	return found
}

// longDetail is the maximum length in bytes of a detail, which may contain text from the server.
const longDetail = 400

// run performs one check.
func (e *env) run(ctx context.Context, r row) Finding {
	if ctx.Err() != nil {
		return Finding{}
	}
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, e.o.Timeout)
	defer cancel()
	t := &trial{env: e, ctx: limited, name: r.name, client: e.newClient()}
	r.f(t)
	f := Finding{Name: r.name, Group: r.group, Status: Kept, Detail: t.detail, Values: t.values, Took: time.Since(began)}
	if t.err != nil {
		f.Status = classify(t.err)
		f.Detail = t.err.Error()
		if limited.Err() != nil || f.Took >= e.o.Timeout { // a socket may notice the deadline before the context does
			f.Status = Unknown
			f.Detail = fmt.Sprintf("timed out after %v", e.o.Timeout)
		}
	}
	if f.Status == Broken {
		f.Packets = t.client.Trace.Packets()
	}
	if left := t.client.Cleanup(ctx); left != nil {
		text := strings.ReplaceAll(left.Error(), "\n", ", ")
		f.Detail = strings.TrimPrefix(f.Detail+"; cleanup failed: "+text, "; ")
	}
	f.Detail = phrase.Shorten(f.Detail, longDetail)
	return f
}

// verdict is an error that sets the status of a check.
type verdict struct {
	status Status
	text   string
}

func (v *verdict) Error() string { return v.text }

// classify returns the status for an error. A server that unexpectedly closes the connection violates the standard,
// unless it reports that the client is not authorized.
func classify(err error) Status {
	if v, ok := errors.AsType[*verdict](err); ok {
		return v.status
	}
	if _, ok := errors.AsType[*raw.FaultError](err); ok {
		return Broken
	}
	if e, ok := errors.AsType[*raw.EndError](err); ok && (e.Disconnect == nil || !forbidden(e.Disconnect.Code)) {
		return Broken
	}
	// The server is free to refuse a client.
	if e, ok := errors.AsType[*raw.RefusedError](err); ok && e.Packet != packet.CONNACK && !forbidden(e.Code) {
		return Broken
	}
	return Unknown
}

// forbidden reports whether a refusal is caused by access rules or by load.
func forbidden(c packet.Reason) bool {
	return slices.Contains([]packet.Reason{
		packet.UnspecifiedError, packet.ImplementationSpecificError, packet.BadUserNameOrPassword, packet.NotAuthorized,
		packet.ServerUnavailable, packet.ServerBusy, packet.Banned, packet.ServerShuttingDown, packet.MessageRateTooHigh,
		packet.QuotaExceeded, packet.AdministrativeAction, packet.UseAnotherServer, packet.ServerMoved, packet.ConnectionRateExceeded,
		packet.MaximumConnectTime,
	}, c)
}
