package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/dial/raw"
	checks "github.com/myelin-mqtt/myelin/internal/tools/check"
	"github.com/myelin-mqtt/myelin/packet"
)

func serverCheckCommand(p Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "check [URL]",
		Short: "Test a broker's features and its conformance to the MQTT standard",
		Long: "Test which features and limits an MQTT server supports, from protocol versions to maximum topic length, and whether\n" +
			"it behaves as the standard and its own CONNACK promise. Each check uses its own sessions and topics and removes them\n" +
			"afterwards, so you can run it against a server that is in use.\n\n" +
			"Each result is kept, broken (the server breaks a promise), absent (the server reports that it does not support an\n" +
			"optional feature), unknown (for example, access is denied) or skipped (not applicable). Exit code 1:\n" +
			"a check is broken. `myelin check --list` lists all checks.\n\n" +
			"Flags that the checks set themselves, such as -i and -k, are rejected.",
		Example: "  myelin check mqtt://localhost:1883\n" +
			"  myelin check mqtts://broker.example:8883 --cafile ca.pem -u kitchen --password-file password\n" +
			"  myelin check ws://localhost:8083/mqtt --only sessions --only will\n" +
			"  myelin check --json mqtt://localhost | jq 'select(.status == \"broken\")'\n" +
			"  myelin check --list",
		Args: cobra.MaximumNArgs(1),
	}
	x := &checker{maxPayload: 1 << 20, parallel: 4, timeout: time.Minute, patience: 5 * time.Second, quiet: 250 * time.Millisecond}
	g := NewGroup(c, "Checks")
	g.Toggle(&x.list, "list", "", "list the checks without running them")
	List(g, &x.only, "NAME", AnyText, "only", "", "run only this check or group; can be repeated")
	List(g, &x.skip, "NAME", AnyText, "skip", "", "skip this check or group; can be repeated")
	g.Text(&x.prefix, "prefix", "", "prefix for all topics (default: myelin-check/ plus a random suffix)")
	Number(g, &x.maxPayload, 1, packet.MaxRemaining/2, "max-payload", "", "largest payload to try, in bytes")
	Number(g, &x.parallel, 1, 64, "parallel", "", "number of concurrent checks; does not apply to timing checks")
	g.Toggle(&x.packets, "packets", "", "show the packets that led to each broken promise; --json always includes them")
	g.Toggle(&x.json, "json", "", "print one JSON line per check, and one for the summary")
	g.Seconds(&x.timeout, "timeout", "W", "timeout for each check")
	g.Seconds(&x.patience, "patience", "", "timeout for each server response")
	g.Seconds(&x.quiet, "quiet", "", "how long to wait to confirm that a packet is not sent")
	x.clientFlags = newClient(c, p, x.run)
	HideForeign(c, "this option is set by each check", "id", "keepalive", "connect-user-property")
	return c
}

// HideForeign hides the connection flags that do not apply to a check or probe command, because the command chooses
// these settings itself. The parameter more names further flags to hide.
//
// Giving a hidden flag on the command line is an error; the parameter why supplies the explanation. The environment and
// the configuration file may still set these flags for other commands.
func HideForeign(c *cobra.Command, why string, more ...string) {
	names := append(more, "disable-clean-session", "session-expiry-interval", "reconnect", "receive-maximum", "max-inflight",
		"maximum-packet-size", "topic-alias-maximum", "topic-aliases", "property", "debug")
	foreign := func(name string) bool { return strings.HasPrefix(name, "will-") || slices.Contains(names, name) }
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Hidden || foreign(f.Name) })
	c.PreRunE = func(c *cobra.Command, args []string) error {
		for _, f := range ChangedFlags(c) {
			switch {
			case foreign(f.Name):
				return misuse(fmt.Sprintf("`%s --help` lists the flags", c.CommandPath()), "%s: %s", Dashed(f), why)
			case len(args) > 0 && slices.Contains([]string{"url", "host", "port", "unix", "ws"}, f.Name):
				return misuse(oneServer(c), "%s and the argument %s both specify the server", Dashed(f), args[0])
			}
		}
		return nil
	}
}

// oneServer returns the hint for a command line that does not name exactly one server.
func oneServer(c *cobra.Command) string {
	return fmt.Sprintf("for example `%s mqtt://localhost:1883`", c.CommandPath())
}

// checker is one run of `myelin check`.
type checker struct {
	*clientFlags
	list       bool
	only, skip []string
	prefix     string
	maxPayload int
	parallel   int
	packets    bool
	json       bool
	timeout    time.Duration
	patience   time.Duration
	quiet      time.Duration

	server string
	group  string // the group of checks whose heading was printed last
	fault  error  // the first error in writing to standard output
}

func (x *checker) run(ctx context.Context, f *clientFlags) error {
	if x.list {
		WarnIgnored(f.command, true, "with --list", "only", "skip", "json")
		return x.printList()
	}
	o, err := x.options()
	if err != nil {
		return err
	}
	begin := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	x.server = o.Server.String()
	r, err := checks.Run(ctx, o, func(f checks.Finding) {
		x.print(f)
		if x.fault != nil {
			cancel()
		}
	})
	if r == nil {
		return x.failure(err)
	}
	if err == nil {
		x.printSummary(r, time.Since(begin))
	}
	if err := cmp.Or(x.fault, err); err != nil {
		return err
	}
	if b := r.Broken(); len(b) > 0 {
		what := phrase.Plural(len(b), "promise is not kept", "promises are not kept")
		hint := "`--only " + b[0] + " --packets` shows the packets that led to it"
		return withHint(fmt.Errorf("%s: %s", what, strings.Join(b, ", ")), hint)
	}
	return nil
}

// options translates the flags into the options of package check.
func (x *checker) options() (checks.Options, error) {
	o, err := x.tester().Options("checked")
	if err != nil {
		return checks.Options{}, err
	}
	target, err := dial.Parse(o.Servers[0])
	if err != nil {
		return checks.Options{}, err
	}
	if x.prefix != "" && (strings.ContainsAny(x.prefix, "+#\x00") || len(x.prefix) > 1000 || !utf8.ValidString(x.prefix)) {
		return checks.Options{}, misuse("for example --prefix test/check/", "--prefix: %q is not a valid topic prefix", x.prefix)
	}
	if x.prefix != "" && !strings.HasSuffix(x.prefix, "/") {
		x.prefix += "/"
	}
	return checks.Options{
		Server: target, Net: dial.Options{TLS: o.TLS, Dial: o.Dial, Header: o.Header, Network: o.Network},
		Username: o.Username, Password: o.Password, Version: o.Version, IDPrefix: x.idPrefix, ConnectTimeout: o.ConnectTimeout,
		Prefix: x.prefix, MaxPayload: x.maxPayload, Parallel: x.parallel, Only: x.only, Skip: x.skip,
		Timeout: x.timeout, Patience: x.patience, Quiet: x.quiet,
	}, nil
}

// failure returns the error to report, with a hint and an exit code, when the checks could not be run at all.
func (x *checker) failure(err error) error {
	var name *checks.NameError
	var refused *raw.RefusedError
	switch {
	case x.fault != nil:
		return x.fault
	case errors.Is(err, checks.ErrNoChecks):
		return misuse("--skip excludes all selected checks", "%v", err)
	case errors.As(err, &name):
		hint := "`myelin check --list` lists them"
		var names []string
		for _, e := range checks.List() {
			names = append(names, e.Name, e.Group)
		}
		if i := slices.IndexFunc(names, func(n string) bool { return strings.HasPrefix(n, name.Name) }); i >= 0 {
			hint = "did you mean " + names[i] + "?"
		} else {
			hint = fault.Suggest(name.Name, names, hint)
		}
		return misuse(hint, "%v", err)
	case errors.As(err, &refused):
		return &client.ReasonError{Packet: packet.CONNACK, Code: refused.Code, Reason: refused.Reason}
	}
	if code, _ := classify(err); code == exitFailure {
		return withCode(exitProtocol, err, "check that an MQTT server is listening on this address and port")
	}
	return err
}

// printf writes to standard output. It records the first write error in x.fault, and does nothing afterwards.
func (x *checker) printf(format string, args ...any) {
	if x.fault == nil {
		_, x.fault = fmt.Fprintf(x.out, format, args...)
	}
}

// Column widths of the table, which fits into 80 columns.
const (
	checkWidth  = 80
	checkNames  = 24
	checkDetail = 2 + checkNames + 1 + 8
)

// print prints a finding.
func (x *checker) print(f checks.Finding) {
	if x.json {
		var packets []checkPacket
		for _, p := range f.Packets {
			packets = append(packets, checkPacket{MS: thousandths(p.At), Conn: p.Conn, Sent: p.Sent, Packet: p.Text})
		}
		x.printJSON(checkLine{
			Group:   f.Group,
			Name:    f.Name,
			Status:  f.Status,
			Detail:  f.Detail,
			Values:  f.Values,
			Packets: packets,
			MS:      thousandths(f.Took),
		})
		return
	}
	if x.group == "" {
		x.printf("%s\n", x.server)
	}
	if f.Group != x.group {
		x.group = f.Group
		x.printf("\n%s\n", f.Group)
	}
	status := fmt.Sprintf("%-7s", f.Status)
	if colour(x.command.OutOrStdout(), x.process.Env) {
		status = map[checks.Status]string{
			checks.Kept:    "\x1b[32m",
			checks.Broken:  "\x1b[1;31m",
			checks.Absent:  "\x1b[36m",
			checks.Unknown: "\x1b[33m",
			checks.Skipped: "\x1b[2m",
		}[f.Status] + status + "\x1b[0m"
	}
	detail := hanging(phrase.Printable(f.Detail), checkWidth-checkDetail, checkDetail-1)
	x.printf("  %s\n", strings.TrimRight(fmt.Sprintf("%-*s%s %s", checkNames, f.Name, status, detail), " "))
	for _, p := range f.Packets {
		if x.packets {
			x.printf("    %s\n", phrase.Printable(p.String()))
		}
	}
}

// hanging wraps text, and indents all lines but the first.
func hanging(s string, width, indent int) string {
	return strings.Join(wrap(s, width), "\n"+strings.Repeat(" ", indent))
}

// wrap breaks text into lines of at most n characters, between words if possible. It returns at least one line.
func wrap(s string, n int) []string {
	var lines []string
	line := []rune{}
	for _, word := range strings.Fields(s) {
		w := []rune(word)
		if len(line) > 0 && len(line)+1+len(w) > n {
			lines = append(lines, string(line))
			line = nil
		}
		if len(line) > 0 {
			line = append(line, ' ')
		}
		for line = append(line, w...); len(line) > n; line = line[n:] {
			lines = append(lines, string(line[:n]))
		}
	}
	return append(lines, string(line))
}

// checkLine is the JSON form of one finding.
type checkLine struct {
	Group   string         `json:"group"`
	Name    string         `json:"name"`
	Status  checks.Status  `json:"status"`
	Detail  string         `json:"detail,omitempty"`
	Values  map[string]any `json:"values,omitempty"`
	Packets []checkPacket  `json:"packets,omitempty"`
	MS      float64        `json:"ms"`
}

// checkPacket is the JSON form of a packet that a check sent or received.
type checkPacket struct {
	MS     float64 `json:"ms"`
	Conn   int     `json:"conn"`
	Sent   bool    `json:"sent"`
	Packet string  `json:"packet"`
}

// thousandths returns a duration in milliseconds, rounded to microseconds.
func thousandths(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

// checkSummary is the last line of --json.
type checkSummary struct {
	Server  string  `json:"server"`
	Version string  `json:"version"`
	Prefix  string  `json:"prefix"`
	Kept    int     `json:"kept"`
	Broken  int     `json:"broken"`
	Absent  int     `json:"absent"`
	Unknown int     `json:"unknown"`
	Skipped int     `json:"skipped"`
	MS      float64 `json:"ms"`
}

func (x *checker) printJSON(v any) {
	if x.fault == nil {
		x.fault = WriteJSON(x.out, v)
	}
}

// printSummary prints how many findings there are of each kind.
func (x *checker) printSummary(r *checks.Report, took time.Duration) {
	if x.json {
		x.printJSON(checkSummary{
			Server: x.server, Version: r.Version.String(), Prefix: r.Prefix,
			Kept: r.Count(checks.Kept), Broken: r.Count(checks.Broken), Absent: r.Count(checks.Absent),
			Unknown: r.Count(checks.Unknown), Skipped: r.Count(checks.Skipped), MS: math.Round(took.Seconds() * 1e3),
		})
		return
	}
	var counts []string
	for _, s := range []checks.Status{checks.Kept, checks.Broken, checks.Absent, checks.Unknown, checks.Skipped} {
		if n := r.Count(s); n > 0 || s == checks.Broken {
			counts = append(counts, fmt.Sprintf("%d %s", n, s))
		}
	}
	x.printf("\nMQTT %s: %s in %.1f s\n", r.Version, strings.Join(counts, ", "), took.Seconds())
}

// printList prints the available checks.
func (x *checker) printList() error {
	for _, e := range checks.List() {
		if e.Group != x.group {
			if x.group != "" {
				x.printf("\n")
			}
			x.group = e.Group
			x.printf("%s\n", e.Group)
		}
		x.printf("  %-*s%s\n", checkNames, e.Name, hanging(e.About, checkWidth-checkNames-2, checkNames+2))
	}
	return x.fault
}
