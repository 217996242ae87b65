package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
	"github.com/myelin-mqtt/myelin/packet"
)

func probeCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "probe [URL]",
		Short: "Test a service and time each phase",
		Long: "Use an MQTT service as its clients do, and report how long each phase took, or what failed and where. By default a\n" +
			"message goes there and back: connect, subscribe, publish, delivery. `myelin probe --kinds` lists other tests. Any server\n" +
			"will do. The probe removes what it leaves at the server.\n\n" +
			"One address is tried once. Topics, messages and the client identifier can contain {run}, {nonce}, {time} and {location}.\n" +
			"An assertion is a condition that must be true after a successful run: `delivery < 300ms`, `payload.temperature > 15`,\n" +
			"`text matches \"^ok\"`, `certificate_days > 14`.\n\n" +
			"The exit code is the class of the last failure: 15 dns, 4 connection, 8 tls, 5 refused, 14 response, 27 timeout,\n" +
			"16 assertion, 9 limit. It is also 9 if the run exceeds --timeout. With --nagios it is 0, 1, 2 or 3.",
		Example: "  myelin probe mqtt://localhost:1883\n" +
			"  myelin probe mqtts://broker.example --cafile ca.pem -u kitchen --password-file password --assert 'delivery < 300ms'\n" +
			"  myelin probe --count 60 --interval 10s mqtt://localhost\n" +
			"  myelin probe --kind request -t heater/get --subscribe heater/state -m temperature " +
			"--assert 'payload.temperature > 15' mqtt://localhost\n" +
			"  myelin probe --nagios --warning 200ms --critical delivery=1s mqtt://localhost\n" +
			"  myelin probe --file probe.yaml",
		Args: oneProbe,
	}
	x := &prober{count: 1, interval: 10 * time.Second}
	x.check.Timeouts = map[probe.Phase]time.Duration{}
	x.registerProbe(c)
	x.registerRuns(newGroup(c, "Runs and output"))
	x.clientFlags = newClient(c, p, x.run)
	hideForeign(c, "the probe sets it itself", "id-prefix", "connect-timeout")
	return c
}

// oneProbe accepts one URL. With --file it rejects the flags that the file sets.
func oneProbe(c *cobra.Command, args []string) error {
	allowed := []string{"file", "count", "interval", "watch", "json", "nagios", "warning", "critical"}
	for _, f := range changedFlags(c) {
		if c.Flags().Changed("file") && !slices.Contains(allowed, f.Name) {
			return misuse("set it in the file; only a URL on the command line overrides the file",
				"%s cannot be combined with --file", dashed(f))
		}
	}
	return cobra.MaximumNArgs(1)(c, args)
}

// prober is one run of `myelin probe`.
type prober struct {
	*clientFlags
	check     probe.Check
	qos       packet.QoS
	kinds     bool
	file      string
	count     int
	interval  time.Duration
	json      bool
	nagios    bool
	watch     bool
	screen    bool // the output is redrawn on a terminal
	warnings  []threshold
	criticals []threshold

	series series
}

func (x *prober) registerProbe(c *cobra.Command) {
	k := &x.check
	g := newGroup(c, "What is tested")
	k.Kind, x.qos = "roundtrip", 1
	g.choice(&k.Kind, probe.Kinds(), "kind", "", "`kind` of probe; --kinds lists them")
	g.toggle(&x.kinds, "kinds", "", "list the kinds of probes")
	g.file(&x.file, "file", "f", "YAML `file` that describes the probe, instead of flags; a URL overrides its target")
	g.text(&k.Publish, "topic", "t", "`topic` to publish to (default: unique to the run)")
	g.text(&k.Subscribe, "subscribe", "", "topic `filter` to subscribe to (default: the topic)")
	g.text(&k.Message, "message", "m", "payload to send (default: unique to the run)")
	g.text(&k.MessageJSON, "message-json", "", "payload that must be JSON")
	g.file(&k.MessageFile, "message-file", "", "`file` to send as payload")
	g.file(&k.Keys, "keys", "", "`file` of the probe's device from `myelin key`; its keys encrypt and decrypt payloads")
	g.text(&k.KeysPrefix, "keys-prefix", "",
		"`prefix` that a bridge puts in front of encrypted topics; or PREFIX=ORIGINAL if it replaces one")
	number(g, &k.Size, 0, 16<<20, "size", "", "length of the default payload, in bytes")
	number(g, &x.qos, 0, 2, "qos", "q", "quality of service")
	list(g, &k.Assert, "condition", anyText, "assert", "", "condition that must be true after a run; can be repeated")
	number(g, &k.Count, 0, 100_000, "messages", "", "how many messages the kinds qos (0: 100), session and shared (0: 10) send")
	g.toggle(&k.Cut, "cut", "", "with the kind qos, break the subscriber's connection in the middle")
	g.toggle(&k.Retained, "retained", "", "with the kind subscribe, take the message that is retained")
	g.seconds(&k.Silent, "silent", "", "how long a device may be silent, for the kind silence, or offline, for the kind online")
	g.text(&k.Offline, "offline", "",
		"`condition` under which a message says that its device is offline, for the kind online (default: the usual words)")
	list(g, &k.Devices, "name", anyText, "device", "",
		"device that must send messages, named by what its topic has for the wildcards; can be repeated")
	g.seconds(&k.Timeout, "timeout", "W", "longest time for a run; 0: 30 s and more where a phase may take longer")
	g.add(&value{kind: "PHASE=TIME", set: x.setTimeout, list: true}, "phase-timeout", "",
		"longest time for a phase, such as delivery=1m (default: 5 s each); can be repeated")
	g.exclude("message", "message-json", "message-file", "size")
}

func (x *prober) registerRuns(g flagGroup) {
	number(g, &x.count, 0, math.MaxInt32, "count", "", "number of runs; 0: until interrupted")
	g.seconds(&x.interval, "interval", "", "time between the starts of two runs")
	g.toggle(&x.watch, "watch", "", "update a summary after each run, until interrupted or for --count runs")
	g.toggle(&x.json, "json", "", "print one line of JSON for each run, with durations in nanoseconds")
	g.toggle(&x.nagios, "nagios", "", "print one line for Nagios or Icinga, with exit code 0, 1, 2 or 3")
	list(g, &x.warnings, "[PHASE=]TIME", readThreshold, "warning", "",
		"with --nagios: a phase, or the whole run, that takes longer is a warning; can be repeated")
	list(g, &x.criticals, "[PHASE=]TIME", readThreshold, "critical", "", "the same for critical")
	g.exclude("json", "nagios", "watch")
}

// threshold is the limit for the duration of a phase.
type threshold struct {
	phase probe.Phase
	most  time.Duration
}

func readThreshold(s string) (threshold, error) {
	t := threshold{phase: probe.Total}
	name, value, ok := strings.Cut(s, "=")
	if !ok {
		value = s
	} else if err := t.phase.UnmarshalText([]byte(name)); err != nil {
		return t, expected("a phase such as delivery=200ms", s)
	}
	var err error
	t.most, err = parseSeconds(value)
	return t, err
}

func (x *prober) setTimeout(s string) error {
	t, err := readThreshold(s)
	if err == nil && !strings.Contains(s, "=") {
		err = expected("a phase and its time, such as delivery=1m", s)
	}
	x.check.Timeouts[t.phase] = t.most
	return err
}

func (x *prober) run(ctx context.Context, f *clientFlags) error {
	if x.kinds {
		for _, k := range probe.Kinds() {
			if _, err := fmt.Fprintf(x.out, "%-11s %s\n", k, probe.About(k)); err != nil {
				return err
			}
		}
		return nil
	}
	if !x.nagios && len(x.warnings)+len(x.criticals) > 0 {
		return misuse("add --nagios, or use an assertion such as --assert 'delivery < 300ms'", "--warning and --critical are for --nagios")
	}
	if x.watch && !f.has("count") {
		x.count = 0
	}
	p, err := x.compile()
	if err != nil {
		return x.unknown(err)
	}
	defer p.Close()
	if x.screen = x.watch && colour(x.command.OutOrStdout(), x.process.Env); !x.screen {
		return x.runs(ctx, p)
	}
	if _, err := io.WriteString(x.out, watch.Enter); err != nil {
		return err
	}
	err = x.runs(ctx, p)
	x.screen = false // the last figures stay in the scrollback
	_, printErr := fmt.Fprintf(x.out, "%s%s\n", watch.Leave, strings.Join(x.series.table(), "\n"))
	return cmp.Or(err, printErr)
}

// compile returns the probe from the file or the flags.
func (x *prober) compile() (*probe.Probe, error) {
	o := probe.Options{Getenv: config.Getenv(x.process.Env)}
	if x.file != "" {
		return x.compileFile(o)
	}
	k := &x.check
	if len(x.args) > 0 { // it takes precedence over the environment and the file
		x.urls = x.args
	}
	web := len(x.urls) == 1 && strings.HasPrefix(x.urls[0], "http")
	if web { // the connection flags accept only WebSocket URLs
		k.Target = x.urls[0]
		x.urls = []string{"ws" + strings.TrimPrefix(x.urls[0], "http")}
	}
	c, err := x.clientFlags.options()
	if err != nil {
		return nil, err
	}
	if len(c.Servers) != 1 {
		return nil, misuse(oneServer(x.command), "one server can be probed at a time, got %d", len(c.Servers))
	}
	if !web {
		k.Target = c.Servers[0]
	}
	if k.Kind == "silence" && x.count == 1 {
		k.Listen = k.Silent // there is no earlier run that has listened
	}
	k.Name, k.QoS, k.Username, k.ClientID, k.KeepAlive = k.Kind, &x.qos, c.Username, c.ClientID, x.direct.KeepAlive
	if c.Version == packet.V31 || c.Version == packet.V311 {
		k.Version = c.Version.String()
	}
	for _, u := range c.User {
		if k.UserProperties == nil {
			k.UserProperties = map[string]string{}
		}
		k.UserProperties[u.Key] = u.Value
	}
	o.Net, o.Password = &dial.Options{TLS: c.TLS, Dial: c.Dial, Header: c.Header, Network: c.Network}, c.Password
	p, err := probe.Compile(*k, o)
	return p, inFlags(err)
}

// compileFile returns the probe from the file.
func (x *prober) compileFile(o probe.Options) (*probe.Probe, error) {
	text, err := readLimited(x.file, maxProbeFile)
	if err != nil {
		return nil, err
	}
	o.Folder = filepath.Dir(x.file)
	if len(x.args) > 0 {
		o.Target = x.args[0]
	}
	p, err := probe.Read(x.file, text, o)
	if err != nil {
		return nil, withCode(exitUsage, err, "")
	}
	return p, nil
}

// maxProbeFile limits the size of a probe's file, in bytes.
const maxProbeFile = 1 << 20

// inFlags replaces the names of fields in an error with those of flags.
func inFlags(err error) error {
	var faults fault.Faults
	if !errors.As(err, &faults) {
		return err
	}
	for i, f := range faults {
		field, _, _ := strings.Cut(f.Where, "[")
		switch field {
		case "publish":
			field = "topic"
		case "target":
			field = "url"
		}
		faults[i].Where = "--" + strings.ReplaceAll(field, "_", "-")
	}
	return withCode(exitUsage, faults, "")
}

// runs runs the probe on schedule. A run that could not begin in time is skipped, and counted.
func (x *prober) runs(ctx context.Context, p *probe.Probe) error {
	var failed *probe.Result
	begin := time.Now()
	x.series.Classes = map[probe.Class]int{}
	for due, n := begin, 1; x.count == 0 || n <= x.count; n++ {
		if missed := time.Since(due) / max(x.interval, 1); missed > 0 && x.interval > 0 {
			x.series.Missed += int(missed)
			due = due.Add(missed * x.interval)
		}
		r := p.Run(ctx, probe.Occasion{Run: uint64(n), Scheduled: due, Packets: x.count == 1})
		if ctx.Err() != nil {
			break
		}
		x.series.add(&r)
		if r.Class != probe.OK {
			failed = &r
		}
		if err := x.print(&r); err != nil {
			return err
		}
		due = due.Add(x.interval)
		if n == x.count || clock.Sleep(ctx, time.Until(due)) != nil {
			break
		}
	}
	if err := x.finish(); err != nil {
		return err
	}
	switch {
	case x.nagios:
		return x.nagiosCode()
	case ctx.Err() != nil && x.count > 0:
		return context.Cause(ctx)
	case failed != nil:
		return probeError(failed)
	}
	return nil
}

// probeError returns the error of a failed run, with the exit code for its class.
func probeError(r *probe.Result) error {
	code := map[probe.Class]int{
		probe.FailDNS: exitName, probe.FailConnection: exitNoConnection, probe.FailTLS: exitTLS, probe.FailRefused: exitRefused,
		probe.FailResponse: exitProtocol, probe.FailTimeout: exitTimeout, probe.FailAssertion: exitAssertion, probe.FailLimit: exitLimit,
	}[r.Class]
	if r.Overran {
		code = exitLimit
	}
	where := fmt.Sprintf("%v in the phase %v", r.Class, r.Phase)
	if r.Class == probe.FailAssertion || r.Class.String() == r.Phase.String() {
		where = r.Class.String()
	}
	return withCode(code, fmt.Errorf("%s: %s", where, phrase.Printable(r.Message)), r.Hint)
}
