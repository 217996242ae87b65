// Package slo evaluates service level objectives: how much of the error budget is left, and whether it is being
// spent too fast. It only computes from counts of runs.
package slo

import (
	"cmp"
	"fmt"
	"time"
)

// Objective is the required share of good runs within a window that ends now.
type Objective struct {
	// Goal is the required share in percent, between 0 and 100.
	Goal float64
	// Window is the period in which runs count.
	Window time.Duration
	// LeastFailures is the minimum number of bad runs that a burn-rate alert requires in its long window. It keeps a
	// single failure among a few runs from causing an alert. 0 means 3.
	LeastFailures uint64
}

// Check validates the objective.
func (o Objective) Check() error {
	switch {
	case o.Goal <= 0 || o.Goal >= 100:
		return fmt.Errorf("goal: %v is not a percentage between 0 and 100", o.Goal)
	case o.Window < time.Hour:
		return fmt.Errorf("window: %v is less than an hour", o.Window)
	}
	return nil
}

// Counts contains the numbers of all runs and of bad runs in a period.
type Counts struct{ Runs, Bad uint64 }

// rate returns the share of bad runs, or 0 without runs.
func (c Counts) rate() float64 {
	return float64(c.Bad) / float64(max(c.Runs, 1))
}

// allowed returns the share of runs that may be bad.
func (o Objective) allowed() float64 { return (100 - o.Goal) / 100 }

// Budget is the state of an error budget.
type Budget struct {
	Good float64 // percentage of good runs; 100 without runs
	Met  bool
	// Left is the unspent share of the budget in percent. It is negative if the budget is exceeded.
	Left float64
}

// Budget returns the state of the error budget. c counts the runs in the objective's window. The parameter covered is
// the part of the window for which there is history.
//
// The budget is sized for the whole window even if the history is shorter. An outage therefore costs the same share of
// the budget in a new history as in an old one.
func (o Objective) Budget(c Counts, covered time.Duration) Budget {
	b := Budget{Good: 100 * (1 - c.rate())}
	b.Met = b.Good >= o.Goal
	b.Left = 100 * (1 - o.spent(c, covered))
	return b
}

// spent returns the share of the window's budget that was spent in a period. It exceeds 1 if the budget is
// exceeded.
func (o Objective) spent(c Counts, period time.Duration) float64 {
	return o.Burn(c) * float64(period) / float64(o.Window)
}

// Burn returns the burn rate: the share of bad runs divided by the share that the objective allows. At a rate of 1, the
// budget runs out exactly at the end of the window.
func (o Objective) Burn(c Counts) float64 { return c.rate() / o.allowed() }

// Severity is the severity of an alert.
type Severity uint8

// The severities.
const (
	None Severity = iota
	Warning
	Critical
)

// String returns none, warning or critical.
func (s Severity) String() string {
	return [...]string{"none", "warning", "critical"}[min(s, Critical)]
}

// burnRate is an alert threshold with two windows. The alert fires if too much of the budget was spent in the long
// window, and the short window shows that the spending continues.
type burnRate struct {
	long, short time.Duration
	spent       float64 // share of the budget in the long window
	severity    Severity
}

// burnRates returns the alert thresholds that Google's SRE workbook recommends for a 30-day objective. They are 2 % of
// the budget spent in one hour, 5 % in six hours, 10 % in one day, and 10 % in three days.
func burnRates() []burnRate {
	return []burnRate{
		{time.Hour, 5 * time.Minute, 0.02, Critical},
		{6 * time.Hour, 30 * time.Minute, 0.05, Critical},
		{24 * time.Hour, 2 * time.Hour, 0.10, Warning},
		{72 * time.Hour, 6 * time.Hour, 0.10, Warning},
	}
}

// Results provides data about the runs of a probe. All periods end now.
type Results interface {
	// Counts counts the runs in a period.
	Counts(period time.Duration) (Counts, error)
	// BadTimes counts the different times at which runs were bad. A failure seen from three locations counts once.
	BadTimes(period time.Duration) (uint64, error)
	// Covered returns how much of a period the history covers. It is less than the period if the history began
	// later.
	Covered(period time.Duration) (time.Duration, error)
}

// Burning describes an error budget that is spent too fast.
type Burning struct {
	Severity Severity // None if it is not
	Within   time.Duration
	Spent    float64 // share of the budget spent in that time
}

// Burning evaluates how fast the error budget is spent.
func (o Objective) Burning(h Results) (Burning, error) {
	for _, p := range burnRates() {
		if p.long > o.Window {
			break
		}
		if spent, err := o.burns(p, h); err != nil || spent > 0 {
			return Burning{p.severity, p.long, spent}, err
		}
	}
	return Burning{}, nil
}

// burns returns the fraction of the budget that was spent in p's long window. It returns 0 if the spending is below p's
// threshold or has stopped.
func (o Objective) burns(p burnRate, h Results) (spent float64, err error) {
	least := cmp.Or(o.LeastFailures, 3)
	limit := p.spent * float64(o.Window) / float64(p.long)
	long, err := h.Counts(p.long)
	if err != nil || o.Burn(long) < limit || long.Bad < least {
		return 0, err
	}
	short, err := h.Counts(p.short)
	if err != nil || o.Burn(short) < limit {
		return 0, err
	}
	if times, err := h.BadTimes(p.long); err != nil || times < least {
		return 0, err
	}
	covered, err := h.Covered(p.long)
	if spent = o.spent(long, covered); err != nil || spent < p.spent {
		return 0, err
	}
	return spent, nil
}
