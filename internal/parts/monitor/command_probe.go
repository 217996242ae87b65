package monitor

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
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
	"github.com/myelin-mqtt/myelin/packet"
)

func probeCommand(p part.Program) *cobra.Command {
	c := &cobra.Command{
		Use:   "probe [URL]",
		Short: "Test an MQTT service and time each phase",
		Long: "Use an MQTT service as its clients do, and report how long each phase took, or what failed and where. By default a\n" +
			"message makes a round trip: connect, subscribe, publish, delivery. `myelin probe --kinds` lists other tests. The probe\n" +
			"works with any server and cleans up after itself.\n\n" +
			"The probe tries one address, once. Topics, messages and the client ID can contain {run}, {nonce}, {time} and {location}.\n" +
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
	x := &probeRun{command: c, env: p.Env, count: 1, interval: 10 * time.Second}
	x.registerProbe(c)
	x.registerRuns(cli.NewGroup(c, "Runs and output"))
	cli.NewTester(c, p, x.run)
	cli.HideForeign(c, "the probe sets this itself", "id-prefix", "connect-timeout")
	return c
}

// oneProbe validates the arguments of `myelin probe`. It accepts at most one URL, and rejects flags that describe the
// probe if --file is given.
func oneProbe(c *cobra.Command, args []string) error {
	allowed := []string{"file", "count", "interval", "watch", "json", "nagios", "warning", "critical"}
	for _, f := range cli.ChangedFlags(c) {
		if c.Flags().Changed("file") && !slices.Contains(allowed, f.Name) {
			return cli.Usage(cli.Dashed(f)+" cannot be combined with --file",
				"set it in the file; only a URL on the command line overrides the file")
		}
	}
	return cobra.MaximumNArgs(1)(c, args)
}

// probeRun holds the flags and the state of one invocation of `myelin probe`.
type probeRun struct {
	cli.Tester
	command   *cobra.Command
	env       []string // NAME=value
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
	timeouts  []threshold
	warnings  []threshold
	criticals []threshold

	sum runSeries
}

func (x *probeRun) registerProbe(c *cobra.Command) {
	k := &x.check
	g := cli.NewGroup(c, "Probe settings")
	k.Kind = "roundtrip"
	x.qos = 1
	g.Choice(&k.Kind, commandKinds(), "kind", "", "`kind` of probe; --kinds lists them")
	g.Toggle(&x.kinds, "kinds", "", "list the kinds of probes")
	g.File(&x.file, "file", "f", "YAML `file` that describes the probe, instead of flags; a URL overrides its target")
	g.Text(&k.Publish, "topic", "t", "`topic` to publish to (default: unique to the run)")
	g.Text(&k.Subscribe, "subscribe", "", "topic `filter` to subscribe to (default: the topic)")
	g.Text(&k.Message, "message", "m", "payload to send (default: unique to the run)")
	g.Text(&k.MessageJSON, "message-json", "", "payload that must be JSON")
	g.File(&k.MessageFile, "message-file", "", "`file` to send as payload")
	g.File(&k.Keys, "keys", "", "device `file` from `myelin key`, used to encrypt and decrypt payloads")
	g.Text(&k.KeysPrefix, "keys-prefix", "",
		"`prefix` that a bridge adds to encrypted topics, or PREFIX=ORIGINAL if it replaces one")
	cli.Number(g, &k.Size, 0, 16<<20, "size", "", "length of the default payload, in bytes")
	cli.Number(g, &x.qos, 0, 2, "qos", "q", "quality of service")
	cli.List(g, &k.Assert, "condition", cli.AnyText, "assert", "", "condition that must be true after a run; can be repeated")
	cli.Number(g, &k.Count, 0, 100_000, "messages", "", "number of messages for the kinds qos (0: 100), session and shared (0: 10)")
	g.Toggle(&k.Cut, "cut", "", "with the kind qos, drop the subscriber's connection halfway through")
	g.Toggle(&k.Retained, "retained", "", "with the kind subscribe, accept the retained message")
	g.Seconds(&k.Silent, "silent", "", "how long a device may be silent, for the kind silence, or offline, for the kind online")
	g.Text(&k.Offline, "offline", "",
		"`condition` under which a message marks its device as offline, for the kind online (default: common offline payloads)")
	cli.List(g, &k.Devices, "name", cli.AnyText, "device", "",
		"device that must send messages, identified by the topic levels that match the wildcards; can be repeated")
	g.Seconds(&k.Timeout, "timeout", "W", "timeout for a run; 0: 30 s, or more if a phase may take longer")
	cli.List(g, &x.timeouts, "PHASE=TIME", readTimeout, "phase-timeout", "",
		"timeout for a phase, such as delivery=1m (default: 5 s each); can be repeated")
	g.Exclude("message", "message-json", "message-file", "size")
}

func (x *probeRun) registerRuns(g cli.FlagGroup) {
	cli.Number(g, &x.count, 0, math.MaxInt32, "count", "", "number of runs; 0: until interrupted")
	g.Seconds(&x.interval, "interval", "", "time from the start of one run to the next")
	g.Toggle(&x.watch, "watch", "", "update a summary after each run, until interrupted or for --count runs")
	g.Toggle(&x.json, "json", "", "print one line of JSON for each run, with durations in nanoseconds")
	g.Toggle(&x.nagios, "nagios", "", "print one line for Nagios or Icinga, with exit code 0, 1, 2 or 3")
	cli.List(g, &x.warnings, "[PHASE=]TIME", readThreshold, "warning", "",
		"with --nagios, warn if a phase or the whole run takes longer than this; can be repeated")
	cli.List(g, &x.criticals, "[PHASE=]TIME", readThreshold, "critical", "", "like --warning, but for the critical state")
	g.Exclude("json", "nagios", "watch")
}

// commandKinds returns the kinds that the command runs. A rule has no result but its alert, so it needs a monitor.
func commandKinds() []string {
	return slices.DeleteFunc(probe.Kinds(), func(kind string) bool { return kind == probe.KindValue })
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
		return t, cli.Expected("a phase such as delivery=200ms", s)
	}
	var err error
	t.most, err = cli.ParseSeconds(value)
	return t, err
}

func readTimeout(s string) (threshold, error) {
	t, err := readThreshold(s)
	if err == nil && !strings.Contains(s, "=") {
		err = cli.Expected("a phase and a duration, such as delivery=1m", s)
	}
	return t, err
}

func (x *probeRun) run(ctx context.Context, t cli.Tester) error {
	x.Tester = t
	if x.kinds {
		cli.WarnIgnored(x.command, true, "with --kinds", "kind", "json")
		for _, k := range commandKinds() {
			if _, err := fmt.Fprintf(x.Out, "%-11s %s\n", k, probe.About(k)); err != nil {
				return err
			}
		}
		return nil
	}
	if !x.nagios && len(x.warnings)+len(x.criticals) > 0 {
		return cli.Usage("--warning and --critical require --nagios",
			"add --nagios, or use an assertion such as --assert 'delivery < 300ms'")
	}
	if x.watch && !x.command.Flags().Changed("count") {
		x.count = 0
	}
	x.warnOfIgnored()
	p, err := x.compile()
	if err != nil {
		return x.setupFailed(err)
	}
	defer p.Close()
	if p.IsRule() {
		return x.setupFailed(cli.Usage("only the monitor runs the kind value", "test such a rule with `myelin ctl probe check`"))
	}
	if x.screen = x.watch && x.Colour; !x.screen {
		return x.runs(ctx, p)
	}
	if _, err := io.WriteString(x.Out, watch.Enter); err != nil {
		return err
	}
	err = x.runs(ctx, p)
	x.screen = false // the last figures stay in the scrollback
	_, printErr := fmt.Fprintf(x.Out, "%s%s\n", watch.Leave, strings.Join(x.sum.table(), "\n"))
	return cmp.Or(err, printErr)
}

// warnOfIgnored warns of the flags that this probe does not use.
func (x *probeRun) warnOfIgnored() {
	kindFlags{x.command, x.check.Kind}.warnOfProbe()
	cli.WarnIgnored(x.command, x.count == 1, "on a single run; add --count or --watch", "interval")
}

// compile returns the probe from the file or the flags.
func (x *probeRun) compile() (*probe.Probe, error) {
	o := probe.Options{Getenv: config.Getenv(x.env)}
	if x.file != "" {
		return x.compileFile(o)
	}
	k := &x.check
	k.Timeouts = map[probe.Phase]time.Duration{}
	for _, t := range x.timeouts {
		k.Timeouts[t.phase] = t.most
	}
	web := len(x.URLs) == 1 && strings.HasPrefix(x.URLs[0], "http")
	if web { // the connection flags accept only WebSocket URLs
		k.Target = x.URLs[0]
		x.URLs = []string{"ws" + strings.TrimPrefix(x.URLs[0], "http")}
	}
	c, err := x.Options("probed")
	if err != nil {
		return nil, err
	}
	if !web {
		k.Target = c.Servers[0]
	}
	if k.Kind == "silence" && x.count == 1 {
		k.Listen = k.Silent // there is no earlier run that has listened
	}
	k.Name = k.Kind
	k.QoS = &x.qos
	k.Username = c.Username
	k.ClientID = c.ClientID
	k.KeepAlive = max(c.KeepAlive, 0)
	if c.Version == packet.V31 || c.Version == packet.V311 {
		k.Version = c.Version.String()
	}
	for _, u := range c.User {
		if k.UserProperties == nil {
			k.UserProperties = map[string]string{}
		}
		k.UserProperties[u.Key] = u.Value
	}
	o.Net = &dial.Options{TLS: c.TLS, Dial: c.Dial, Header: c.Header, Network: c.Network}
	o.Password = c.Password
	p, err := monitor.Compile(*k, o)
	return p, inFlags(err)
}

// compileFile returns the probe from the file.
func (x *probeRun) compileFile(o probe.Options) (*probe.Probe, error) {
	text, err := cli.ReadLimited(x.file, maxProbeFile)
	if err != nil {
		return nil, err
	}
	o.Folder = filepath.Dir(x.file)
	o.Target = x.command.Flags().Arg(0)
	p, err := probe.Read(x.file, text, func(c probe.Check) (*probe.Probe, error) { return monitor.Compile(c, o) })
	if err != nil {
		return nil, cli.Failure("usage", err, "")
	}
	return p, nil
}

// maxProbeFile limits the size of a probe's file, in bytes.
const maxProbeFile = 1 << 20

// inFlags rewrites a validation error so that it names command-line flags instead of YAML fields.
func inFlags(err error) error {
	faults, ok := errors.AsType[fault.Faults](err)
	if !ok {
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
	return cli.Failure("usage", faults, "")
}

// runs executes the probe repeatedly, on schedule. A run that could not begin in time is skipped and counted.
func (x *probeRun) runs(ctx context.Context, p *probe.Probe) error {
	var failed *probe.Result
	begin := time.Now()
	x.sum.Classes = map[probe.Class]int{}
	for due, n := begin, 1; x.count == 0 || n <= x.count; n++ {
		if missed := time.Since(due) / max(x.interval, 1); missed > 0 && x.interval > 0 {
			x.sum.Missed += int(missed)
			due = due.Add(missed * x.interval)
		}
		r := p.Run(ctx, probe.Occasion{Run: uint64(n), Scheduled: due, Packets: x.count == 1})
		if ctx.Err() != nil {
			break
		}
		x.sum.add(&r)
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
	class := r.Class
	if r.Overran {
		class = probe.FailLimit
	}
	where := fmt.Sprintf("%v in the phase %v", r.Class, r.Phase)
	if r.Class == probe.FailAssertion || r.Class.String() == r.Phase.String() {
		where = r.Class.String()
	}
	return cli.Failure(class.String(), fmt.Errorf("%s: %s", where, phrase.Printable(r.Message)), r.Hint)
}
