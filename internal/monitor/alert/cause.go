package alert

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// cause explains why an alert fires. While a rule's condition is evaluated, a cause collects a description of each
// value that the condition reads.
type cause struct {
	words  []string
	counts []string // the entries of words that count failed runs
	places []string // the locations that the values came from
	absent bool     // the condition used a value that no run has, although runs succeed
	err    error    // from reading the history
}

func (c *cause) note(text string, args ...any) {
	if w := fmt.Sprintf(text, args...); !slices.Contains(c.words, w) {
		c.words = append(c.words, w)
	}
}

// lastFailed starts the description of a cause if the rule's condition examines only the last run.
const lastFailed = "the last run failed"

// failed records that k of the last n runs failed at a location.
func (c *cause) failed(k, n int, location string) {
	if n == 1 {
		c.note(lastFailed+"%s", c.at(location))
		return
	}
	count := fmt.Sprintf("%d of the last %d runs failed%s", k, n, c.at(location))
	c.counts = append(c.counts, count)
	c.note("%s", count)
}

// at records a location and returns the phrase " at <location>", or "" if the location has no name.
func (c *cause) at(location string) string {
	if !slices.Contains(c.places, location) {
		c.places = append(c.places, location)
	}
	if location == "" {
		return ""
	}
	return " at " + location
}

// location returns the location of the cause, or "" if there are several or none.
func (c *cause) location() string {
	if len(c.places) != 1 {
		return ""
	}
	return c.places[0]
}

var (
	namesCertificate = regexp.MustCompile(`\bcertificate_days\b`)
	namesSilence     = regexp.MustCompile(`\bsilence\b`)
	namesFailure     = regexp.MustCompile(`\b(ok|class|phase|code|failed|failed_as|failing_locations)\b`)
)

// hint suggests what to do about an alert of this rule.
func (r *Rule) hint(m *Message) string {
	switch {
	case m.State == Unmeasured || namesSilence.MatchString(r.When):
		return "check that the monitor or agent at this location is running and can reach the hub; to list the agents, " +
			"run `myelin ctl probe agents` on the hub"
	case m.Last != nil && len(m.Last.Silent) > 0 && m.Last.Hint == "":
		return "check that these devices have power and a network connection, and look for refused connections in the server's log"
	case m.Last != nil && m.Last.Class != probe.OK:
		return m.Last.Hint
	case namesCertificate.MatchString(r.When):
		return "renew the certificate and reload it on the server"
	}
	return ""
}

// cause describes why the rule's condition is true. The parameter noted contains the values that the condition has
// read.
func (r *Rule) cause(now time.Time, s *subject, noted *cause) string {
	if namesCertificate.MatchString(r.When) {
		if x := s.last(hasCertificate); x != nil {
			word := "expires"
			if x.CertificateEnd.Before(now) {
				word = "expired"
			}
			noted.at(x.Location)
			whose := x.Target
			if x.CertificateAuthority != "" {
				whose = fmt.Sprintf("the CA %s in the chain of %s", x.CertificateAuthority, x.Target)
			}
			noted.note("the certificate of %s %s on %s", whose, word, x.CertificateEnd.UTC().Format(inUTC))
		}
	}
	failure := ""
	x := r.runToQuote(s, false)
	if x != nil && x.Class != probe.OK {
		if namesFailure.MatchString(r.When) {
			failure = x.Message
		}
		if len(noted.places) == 0 {
			noted.at(x.Location)
		}
	}
	if failure != "" {
		noted.words = slices.DeleteFunc(noted.words, func(w string) bool { return strings.HasPrefix(w, lastFailed) }) // redundant
	}
	if failure != "" && len(x.Silent) > 0 && len(s.recent) == 1 { // the failure says for how long the devices are missing
		noted.words = slices.DeleteFunc(noted.words, func(w string) bool { return slices.Contains(noted.counts, w) })
	}
	return because(failure, strings.Join(noted.words, "; "))
}

// runToQuote returns the run to quote in a message about the rule, or nil if no run is relevant. The parameter over is
// true if the alert has ended.
func (r *Rule) runToQuote(s *subject, over bool) *probe.Result {
	newest := s.newest()
	switch {
	case over:
		return newest
	case r.condition == nil || namesFailure.MatchString(r.When):
		if x := s.last(func(x *probe.Result) bool { return x.Class != probe.OK }); x != nil {
			return x
		}
	case namesCertificate.MatchString(r.When):
		return s.last(hasCertificate)
	case newest != nil && newest.Class != probe.OK:
		return nil
	}
	return newest
}

func hasCertificate(r *probe.Result) bool { return !r.CertificateEnd.IsZero() }
