package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/tools/compare"
)

func compareCommand(Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "compare",
		Short: "Compare MQTT with HTTP",
		Long: "Run the same jobs over MQTT and HTTP and measure their network cost. The devices, broker and HTTP server run in this " +
			"process and use only the loopback interface.\n\n" +
			comparedText() +
			"\nTransports that give the same guarantee are listed together. Long polling and server-sent events deliver commands to a " +
			"device; each reading needs a request. Exit code 1: a transport broke its guarantee.",
		Example: "  myelin compare\n" +
			"  myelin compare --job report --transport mqtt5 --transport http --tls both\n" +
			"  myelin compare --job idle --json",
		Args: NoArgs,
	}
	x := &comparison{tls: "on", keyExchange: "x25519"}
	g := NewGroup(c, "Flags")
	List(g, &x.jobs, "NAME", AnyText, "job", "", "run only this job; can be repeated")
	List(g, &x.transports, "NAME", AnyText, "transport", "", "use only transports whose names have this prefix; can be repeated")
	g.Choice(&x.tls, []string{"on", "off", "both"}, "tls", "", "encrypt the connections with TLS 1.3")
	g.Choice(&x.keyExchange, []string{"x25519", "post-quantum"}, "key-exchange", "",
		"TLS key exchange: as on microcontrollers, or X25519MLKEM768 as in browsers")
	g.Seconds(&x.pause, "pause", "", "maximum real duration of each pause, instead of 0.2 ms; 1 reveals TCP delayed ACKs")
	g.Toggle(&x.radio, "radio", "", "show radio wake-ups and battery life instead of latencies")
	g.Toggle(&x.short, "short", "", "send fewer messages")
	g.Toggle(&x.json, "json", "", "print all results as one JSON object, which the web UI shows as a chart at #/compare")
	c.RunE = x.run
	return c
}

// comparedText lists the jobs and the transports for the help.
func comparedText() string {
	s := "The jobs:\n\n"
	for _, j := range compare.Jobs() {
		s += fmt.Sprintf("  %-10s  %s\n", j.Name, j.About)
	}
	s += "\nThe transports:\n\n"
	for _, t := range compare.Transports() {
		s += fmt.Sprintf("  %-10s  %s (%s)\n", t.Name, t.About, t.Guarantee)
	}
	return s
}

// comparison is one run of `myelin compare`.
type comparison struct {
	jobs, transports   []string
	tls, keyExchange   string
	pause              time.Duration
	radio, short, json bool
}

func (x *comparison) run(c *cobra.Command, _ []string) error {
	jobs, err := compare.FindJobs(x.jobs)
	if err != nil {
		return unknownName(err)
	}
	transports, err := compare.FindTransports(x.transports)
	if err != nil {
		return unknownName(err)
	}
	WarnIgnored(c, x.tls == "off", "with --tls off", "key-exchange")
	var all []*compare.Result
	now := x.progress(c.ErrOrStderr(), jobs, transports)
	defer now.clear()
	for _, j := range jobs {
		for _, withTLS := range x.encrypted() {
			o := compare.Options{TLS: withTLS, PostQuantum: x.keyExchange == "post-quantum", Short: x.short, Pause: x.pause}
			var results []*compare.Result
			for _, t := range transports {
				if !j.Can(t) {
					continue
				}
				now.next(j.Name + " over " + t.Name)
				r, err := compare.Run(c.Context(), j, t, o)
				if err != nil {
					return err
				}
				results = append(results, r)
			}
			now.clear()
			all = append(all, results...)
			if !x.json && len(results) > 0 {
				if _, err := io.WriteString(c.OutOrStdout(), compare.Table(j, results, x.radio)+"\n"); err != nil {
					return ClosedPipe(err)
				}
			}
		}
	}
	if len(all) == 0 {
		return Usage("none of the selected transports supports any of the selected jobs", "`myelin compare --help` lists them")
	}
	if err := x.finish(c.OutOrStdout(), all); err != nil {
		return ClosedPipe(err)
	}
	return brokenGuarantees(all)
}

// encrypted returns the TLS modes to measure: false for plain connections, true for TLS.
func (x *comparison) encrypted() []bool {
	if x.tls == "both" {
		return []bool{false, true}
	}
	return []bool{x.tls == "on"}
}

// compareProgress shows the current measurement on one line of a terminal. It writes nothing if out is nil.
type compareProgress struct {
	out       io.Writer
	done, all int
}

func (x *comparison) progress(out io.Writer, jobs []compare.Job, transports []compare.Transport) *compareProgress {
	p := &compareProgress{}
	if isTerminal(out) {
		p.out = out
	}
	for _, j := range jobs {
		for _, t := range transports {
			if j.Can(t) {
				p.all += len(x.encrypted())
			}
		}
	}
	return p
}

func (p *compareProgress) next(what string) {
	p.done++
	if p.out != nil {
		_, _ = fmt.Fprintf(p.out, "\r\x1b[K%d of %d: %s", p.done, p.all, what)
	}
}

func (p *compareProgress) clear() {
	if p.out != nil {
		_, _ = io.WriteString(p.out, "\r\x1b[K")
	}
}

// finish prints the legend below the tables or, with --json, all results.
func (x *comparison) finish(w io.Writer, all []*compare.Result) error {
	if x.json {
		return compare.WriteJSON(w, all)
	}
	_, err := io.WriteString(w, compare.Legend(all))
	return err
}

func brokenGuarantees(all []*compare.Result) error {
	var broken []string
	for _, r := range all {
		if b := r.Broken(); b != "" {
			broken = append(broken, b)
		}
	}
	if len(broken) == 0 {
		return nil
	}
	return errors.New(strings.Join(broken, "; "))
}

// unknownName turns an error about an unknown name into a usage error.
func unknownName(err error) error { return Usage(err.Error(), fault.Of(err)[0].Hint) }
