package monitor

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/tools/watch"
)

// print prints a run.
func (x *probeRun) print(r *probe.Result) error {
	var text string
	switch {
	case x.nagios:
		return nil // it prints one line for all runs
	case x.json:
		return cli.WriteJSON(x.Out, r)
	case x.screen:
		text = string(watch.AppendFrame(nil, append([]string{x.line(r), ""}, x.sum.table()...)))
	case x.watch:
		text = x.line(r) + "\n" + strings.Join(x.sum.table(), "\n") + "\n\n"
	case x.count != 1:
		text = x.line(r) + "\n"
	default:
		text = waterfall(r)
	}
	_, err := fmt.Fprint(x.Out, text)
	return err
}

// line formats a run as one line.
func (x *probeRun) line(r *probe.Result) string {
	s := fmt.Sprintf("%s  %-4d %-9v", r.Start.Local().Format(time.TimeOnly), r.Run, r.Class)
	if r.Class != probe.OK && r.Class != probe.FailAssertion {
		return fmt.Sprintf("%s  %v: %s", s, r.Phase, phrase.Printable(r.Message))
	}
	for _, p := range []probe.Phase{probe.Connect, probe.Publish, probe.Delivery, probe.Response, probe.Total} {
		if took, ok := r.Took(p); ok {
			s += fmt.Sprintf("  %v %s", p, millisText(took))
		}
	}
	if r.Class != probe.OK {
		s += "  " + phrase.Printable(r.Message)
	}
	return s
}

func millisText(d time.Duration) string { return fmt.Sprintf("%.2f ms", d.Seconds()*1e3) }

// barWidth is the maximum length of a bar in a waterfall, in characters.
const barWidth = 40

// waterfall formats a run as a table of its phases and packets.
func waterfall(r *probe.Result) string {
	var b strings.Builder
	where := r.Target
	if r.Address != "" && !strings.HasSuffix(r.Target, "//"+r.Address) {
		where += " at " + r.Address
	}
	fmt.Fprintf(&b, "%s: %s, MQTT %s\n\n", r.Kind, where, r.Version)
	end := time.Duration(1)
	for _, s := range r.Spans {
		end = max(end, s.Begin+s.Took)
	}
	for _, s := range r.Spans {
		from := int(float64(s.Begin) / float64(end) * barWidth)
		wide := max(1, int(math.Round(float64(s.Took)/float64(end)*barWidth)))
		from = min(from, barWidth-1)
		wide = min(wide, barWidth-from)
		fmt.Fprintf(&b, "  %-10v %12s  %s%s\n", s.Phase, millisText(s.Took), strings.Repeat(" ", from), strings.Repeat("█", wide))
	}
	if r.Class != probe.OK && r.Class != probe.FailAssertion {
		fmt.Fprintf(&b, "  %-10v %12s\n", r.Phase, "failed")
	}
	fmt.Fprintf(&b, "\n%s\n", sizes(r))
	if len(r.Packets) > 0 {
		b.WriteString("\n")
	}
	for _, p := range r.Packets {
		fmt.Fprintf(&b, "%s\n", phrase.Printable(p.String()))
	}
	fmt.Fprintf(&b, "\n%s\n", verdict(r))
	return b.String()
}

// sizes describes the amount of data in each direction.
func sizes(r *probe.Result) string {
	s := fmt.Sprintf("payload %d B sent, %d B received; on the wire %.0f B sent, %.0f B received", r.PublishBytes,
		r.SubscribeBytes, r.Values["wire_sent"], r.Values["wire_received"])
	if r.Sent > 0 {
		s += fmt.Sprintf("; %d messages sent, %d received, %d lost, %d duplicated, %d out of order", r.Sent, r.Received,
			r.Lost, r.Duplicated, r.Disordered)
	}
	if !r.CertificateEnd.IsZero() {
		s += fmt.Sprintf("; certificate valid until %s", r.CertificateEnd.Format(time.DateOnly))
	}
	if r.CertificateAuthority != "" {
		s += " (certificate of the CA " + r.CertificateAuthority + ")"
	}
	return s
}

// verdict describes the result of a run in a few words.
func verdict(r *probe.Result) string {
	if r.Class != probe.OK {
		return fmt.Sprintf("%v", r.Class)
	}
	s := "ok"
	for _, p := range []probe.Phase{probe.Delivery, probe.Response, probe.Total} {
		if took, there := r.Took(p); there {
			s += fmt.Sprintf(", %v %s", p, millisText(took))
		}
	}
	if r.Message != "" {
		s += "; " + phrase.Printable(r.Message)
	}
	return s
}

// Exit codes of Nagios plugins.
const (
	nagiosOK = iota
	nagiosWarning
	nagiosCritical
	nagiosUnknown
)

// setupFailed handles an error that occurred before the first run. With --nagios it prints an UNKNOWN line and returns
// the matching exit code; otherwise it returns err.
func (x *probeRun) setupFailed(err error) error {
	if !x.nagios {
		return err
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	if _, err := fmt.Fprintf(x.Out, "MQTT UNKNOWN - %s\n", strings.ReplaceAll(first, "|", "/")); err != nil {
		return err
	}
	return cli.Exit(nagiosUnknown)
}

// state returns the Nagios state of the last run, by its class and the thresholds.
func (x *probeRun) state() (state int, why string) {
	r := x.sum.last
	if r == nil {
		return nagiosUnknown, "no run was completed"
	}
	if r.Class != probe.OK {
		return nagiosCritical, fmt.Sprintf("%v in the phase %v: %s", r.Class, r.Phase, r.Message)
	}
	for _, level := range []struct {
		state int
		over  []threshold
	}{{nagiosCritical, x.criticals}, {nagiosWarning, x.warnings}} {
		for _, t := range level.over {
			if took, ok := r.Took(t.phase); ok && took > t.most {
				return level.state, fmt.Sprintf("%v took %s, more than %v", t.phase, millisText(took), t.most)
			}
		}
	}
	return nagiosOK, strings.TrimPrefix(verdict(r), "ok, ")
}

// nagiosCode prints the line for Nagios, with performance data, and returns the exit code.
func (x *probeRun) nagiosCode() error {
	state, why := x.state()
	line := fmt.Sprintf("MQTT %s - %s", []string{"OK", "WARNING", "CRITICAL", "UNKNOWN"}[state],
		strings.ReplaceAll(phrase.Printable(why), "|", "/"))
	if r := x.sum.last; r != nil && len(r.Spans) > 0 {
		line += " |"
		for _, s := range r.Spans {
			line += fmt.Sprintf(" %v=%.6fs;%s;%s;0", s.Phase, s.Took.Seconds(), limitOf(x.warnings, s.Phase), limitOf(x.criticals, s.Phase))
		}
	}
	if _, err := fmt.Fprintln(x.Out, line); err != nil {
		return err
	}
	if state == nagiosOK {
		return nil
	}
	return cli.Exit(state)
}

func limitOf(all []threshold, p probe.Phase) string {
	i := slices.IndexFunc(all, func(t threshold) bool { return t.phase == p })
	if i < 0 {
		return ""
	}
	return fmt.Sprintf("%g", all[i].most.Seconds())
}
