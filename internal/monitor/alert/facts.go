package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Facts defines the variables and functions for the condition of a Rule. They describe one probe.
type Facts struct {
	// OK, Class, Phase and Code describe the last run at any location.
	OK    bool   `expr:"ok"`
	Class string `expr:"class"`
	Phase string `expr:"phase"`
	Code  int    `expr:"code"`
	// CertificateDays is the remaining validity of the server's certificate, or a very large number if it is
	// unknown.
	CertificateDays int `expr:"certificate_days"`
	// Value returns a measured value, such as payload.t, of the last successful run that has it. Without one the
	// condition cannot be evaluated.
	Value func(name string) (float64, error) `expr:"value"`

	// Failed is the number of failures in the last n runs, at the location with the most. FailedAs counts only
	// failures of one class.
	Failed   func(n int) int               `expr:"failed"`
	FailedAs func(class string, n int) int `expr:"failed_as"`
	// FailingLocations is the number of locations at which at least k of the last n runs failed.
	FailingLocations func(k, n int) int `expr:"failing_locations"`
	// Last is the duration of a phase in the last successful run.
	Last func(phase string) time.Duration `expr:"last"`

	// The following functions examine the period of length d that ends now.
	Runs         func(d time.Duration) int                                    `expr:"runs"`
	Errors       func(d time.Duration) int                                    `expr:"errors"`
	Availability func(d time.Duration) float64                                `expr:"availability"` // percent; 100 if nothing ran
	Percentile   func(p float64, phase string, d time.Duration) time.Duration `expr:"percentile"`
	Mean         func(phase string, d time.Duration) time.Duration            `expr:"mean"`
	Silence      func() time.Duration                                         `expr:"silence"` // since the start of the last run, at the location where this is longest
}

// PastFigures returns the aggregated results of a probe. An error ends the evaluation.
type PastFigures func(probe string, from, to time.Time) (series.Figures, error)

// subject holds the labels and recent results of one probe, on which rules are evaluated. Engine.mu guards it.
type subject struct {
	hasRun  bool // a result has come that is not from the history
	name    string
	labels  map[string]string
	recent  map[string][]probe.Result // by location, newest last; from 1 to MaxRuns
	seen    time.Time                 // start of the last run, or when the subject was created
	created time.Time
	left    map[string]bool // locations that were removed from the configuration
	stale   time.Duration   // age after which the last run at a location is ignored; 0 means never
	now     time.Time       // time of the current evaluation
	absent  map[string]bool // rules that use a value which the probe does not have; already logged
}

// add adds a result.
func (s *subject) add(r *probe.Result) {
	s.seen = clock.Later(s.seen, r.Start)
	if r.Missed {
		return
	}
	x := *r
	x.Packets = nil
	x.Older = nil // the spells have them
	x.Ended = nil
	x.SilentSince = nil
	all := s.recent[r.Location]
	if len(all) > 0 && Stale(s.stale, all[len(all)-1].Start, x.Start) {
		all = nil // runs before such a gap are outdated
	}
	if len(all) == MaxRuns {
		all = slices.Delete(all, 0, 1)
	}
	s.recent[r.Location] = append(all, x)
}

// measured reports whether the results of a location are recent enough to be valid.
func (s *subject) measured(all []probe.Result) bool {
	return !Stale(s.stale, all[len(all)-1].Start, s.now)
}

// isCurrent reports whether a location still runs the probe. After a start, each has the usual time to report.
func (s *subject) isCurrent(place string) bool {
	if runs := s.recent[place]; len(runs) > 0 {
		return s.measured(runs)
	}
	return !s.left[place] && !Stale(s.stale, s.created, s.now)
}

// awaited reports whether the probe has no current result, but a result is not overdue yet.
func (s *subject) awaited() bool {
	return s.newest() == nil && !Stale(s.stale, s.seen, s.now)
}

// locations calls the predicate with the results of each location, and returns the sorted locations for which it is
// true.
func (s *subject) locations(wanted func([]probe.Result) bool) (places []string) {
	for place, all := range s.recent {
		if wanted(all) {
			places = append(places, place)
		}
	}
	slices.Sort(places)
	return places
}

// last returns the newest result that satisfies the predicate, or nil. It searches all active locations.
func (s *subject) last(wanted func(*probe.Result) bool) (newest *probe.Result) {
	for _, all := range s.recent {
		if !s.measured(all) {
			continue
		}
		for i := len(all) - 1; i >= 0; i-- {
			if wanted(&all[i]) {
				if newest == nil || all[i].Start.After(newest.Start) {
					newest = &all[i]
				}
				break
			}
		}
	}
	return newest
}

// works reports whether the probe currently works at a location, given that location's results. The last run must be
// recent and successful, and the location must have a name.
func (s *subject) works(all []probe.Result) bool {
	last := &all[len(all)-1]
	return last.Location != "" && s.measured(all) && succeeded(last)
}

// streak returns the first run of the current sequence of successes or failures.
func streak(all []probe.Result) *probe.Result {
	i := len(all) - 1
	for i > 0 && succeeded(&all[i-1]) == succeeded(&all[i]) {
		i--
	}
	return &all[i]
}

// firstFailure returns the run that started the streak of failures leading up to the given run. It returns nil if the
// given run did not fail.
func (s *subject) firstFailure(last *probe.Result) *probe.Result {
	if last == nil || succeeded(last) {
		return nil
	}
	all := s.recent[last.Location]
	if i := slices.IndexFunc(all, func(r probe.Result) bool { return r.Start.Equal(last.Start) }); i >= 0 {
		return streak(all[:i+1])
	}
	return last
}

// healthySince returns the time since which all runs at all locations have succeeded, or the zero time if a location is
// failing.
func (s *subject) healthySince() (since time.Time) {
	for _, all := range s.recent {
		if !s.measured(all) {
			continue
		}
		first := streak(all)
		if !succeeded(first) {
			return time.Time{}
		}
		since = clock.Later(since, first.Start)
	}
	return since
}

// newest returns the newest result from all active locations, or nil.
func (s *subject) newest() *probe.Result { return s.last(func(*probe.Result) bool { return true }) }

func succeeded(r *probe.Result) bool { return r.Class == probe.OK }

// failed counts the failures of class c in the last n runs. Pass probe.OK to count failures of every class. A failure
// during maintenance is not counted if a later run succeeded.
func failed(all []probe.Result, n int, c probe.Class) (k int) {
	recovered := false
	for i := len(all) - 1; i >= max(0, len(all)-n); i-- {
		switch r := &all[i]; {
		case succeeded(r):
			recovered = true
		case recovered && r.Excluded == series.Maintenance:
		case c == probe.OK || r.Class == c:
			k++
		}
	}
	return k
}

// failedInMaintenance reports whether all of the probe's current failures happened during maintenance. It looks at the
// last run of each location, and returns false if none of them failed. A true result means that only the next run can
// show whether the outage has outlasted the maintenance.
func (s *subject) failedInMaintenance() (only bool) {
	for _, all := range s.recent {
		if last := &all[len(all)-1]; s.measured(all) && !succeeded(last) {
			if last.Excluded != series.Maintenance {
				return false
			}
			only = true
		}
	}
	return only
}

// locationExpiry is how long a location must be without runs before it is assumed to have been removed.
const locationExpiry = 24 * time.Hour

// unknownDays is the value of Facts.CertificateDays if no certificate is known.
const unknownDays = 1 << 20

// facts returns the probe's current Facts, for evaluating a condition. The functions in the Facts record what they
// return in the given cause, along with any error from reading the history.
func (s *subject) facts(past PastFigures, why *cause) *Facts {
	count := func(n int, c probe.Class) (k int) {
		where := ""
		for _, place := range s.locations(s.measured) {
			if here := failed(s.recent[place], n, c); here > k {
				k = here
				where = place
			}
		}
		if k > 0 {
			why.failed(k, n, where)
		}
		return k
	}
	window := func(d time.Duration) *series.Figures {
		f, err := past(s.name, s.now.Add(-d), s.now)
		why.err = cmp.Or(err, why.err)
		return &f
	}
	f := &Facts{
		OK: true, CertificateDays: unknownDays,
		Failed: func(n int) int { return count(n, probe.OK) },
		FailedAs: func(class string, n int) int {
			var c probe.Class
			if c.UnmarshalText([]byte(class)) != nil || c == probe.OK {
				return 0
			}
			return count(n, c)
		},
		FailingLocations: func(k, n int) int {
			places := s.locations(func(all []probe.Result) bool { return s.measured(all) && failed(all, n, probe.OK) >= k })
			if len(places) > 0 {
				why.places = append(why.places, places...)
				why.note("failing at %s", strings.Join(places, ", "))
			}
			return len(places)
		},
		Last: func(phase string) (took time.Duration) {
			if r := s.last(succeeded); r != nil {
				took, _ = r.Took(phaseOf(phase))
				why.note("%s took %s%s", named(phase), short(took), why.at(r.Location))
			}
			return took
		},
		Runs: func(d time.Duration) int {
			n := int(window(d).Runs)
			why.note("%d runs in %v", n, d)
			return n
		},
		Errors: func(d time.Duration) int {
			x := window(d)
			n := int(x.Errors() - x.ExcludedFailed)
			why.note("%d failures in %v", n, d)
			return n
		},
		Availability: func(d time.Duration) float64 {
			if _, adjusted, ok := window(d).Availability(); ok {
				why.note("availability over the last %v is %.4g %%", d, 100*adjusted)
				return 100 * adjusted
			}
			return 100
		},
		Percentile: func(p float64, phase string, d time.Duration) time.Duration {
			took := window(d).Phases[phaseOf(phase)].Duration(p / 100)
			why.note("%s took up to %s in %g %% of runs in the last %s", named(phase), short(took), p, inWords(d))
			return took
		},
		Mean: func(phase string, d time.Duration) time.Duration {
			took := time.Duration(window(d).Phases[phaseOf(phase)].Mean()) * time.Microsecond
			why.note("%s took %s on average in the last %s", named(phase), short(took), inWords(d))
			return took
		},
		Silence: func() time.Duration { return s.silence(why) },
	}
	if r := s.newest(); r != nil {
		f.OK = r.Class == probe.OK
		f.Class = r.Class.String()
		f.Phase = r.Phase.String()
		if r.Code != nil {
			f.Code = int(*r.Code)
		}
	}
	if r := s.last(hasCertificate); r != nil { // the newest run may have failed before TLS
		f.CertificateDays = int(r.CertificateEnd.Sub(s.now).Hours() / 24)
	}
	f.Value = func(name string) (float64, error) {
		has := func(r *probe.Result) bool { _, ok := r.Values[name]; return ok && r.Class == probe.OK }
		if r := s.last(has); r != nil {
			why.note("%s is %g%s", name, r.Values[name], why.at(r.Location))
			return r.Values[name], nil
		}
		why.absent = s.last(succeeded) != nil
		return 0, fmt.Errorf("no run has the value %q", name)
	}
	return f
}

// silence returns the time since the last run started, at the location that has been idle the longest.
func (s *subject) silence(why *cause) time.Duration {
	longest := s.now.Sub(s.seen)
	where := ""
	for place, all := range s.recent {
		if d := s.now.Sub(all[len(all)-1].Start); d < locationExpiry && d >= longest {
			longest = d
			where = place
		}
	}
	why.note("no probe has run%s for %v", why.at(where), longest.Round(time.Second))
	return longest
}

// named returns the words for a phase in a message: its name, or "a run" for the total.
func named(phase string) string {
	if p := phaseOf(phase); p != probe.Total {
		return p.String()
	}
	return "a run"
}

// short formats a duration with three significant digits, such as 27.2 ms or 1.5 s. Durations of a minute or more are
// rounded to seconds.
func short(d time.Duration) string {
	switch {
	case d >= time.Minute:
		return d.Round(time.Second).String()
	case d >= time.Second:
		return fmt.Sprintf("%.3g s", d.Seconds())
	}
	return fmt.Sprintf("%.3g ms", float64(d)/float64(time.Millisecond))
}

// phaseOf parses the name of a phase, and returns probe.Total if the name is unknown. That can happen only if a
// condition computes the name at run time, because Rule.Compile rejects unknown constant names.
func phaseOf(name string) (p probe.Phase) {
	if p.UnmarshalText([]byte(name)) != nil {
		return probe.Total
	}
	return p
}

// Stale reports whether a probe's last run is too old to describe the probe's current state. The parameter after is the
// maximum age, taken from Plan.Stale; 0 means no limit.
func Stale(after time.Duration, last, now time.Time) bool { return after > 0 && now.Sub(last) > after }
