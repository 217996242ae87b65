package rule

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A rule with Time measures For between the times in the payloads. From the newest reading on, the listening clock
// continues that measurement, so a clock that is merely off by a constant makes no difference. Without Time, the
// same goes for the times that a bridge passes on with a backlog.

// maxEarlier limits the finished excursions that a match lists.
const maxEarlier = 10

// period is a time during which a value was bad, in Unix ms.
type period struct {
	From int64  `json:"from"`
	To   int64  `json:"to"`
	Bad  string `json:"bad,omitempty"` // the last bad value
}

// ownTimes is the part of an observation that follows the readings' own times. These are Unix ms by the device's clock.
type ownTimes struct {
	Taken int64         `json:"taken,omitempty"` // of the newest reading
	Lag   time.Duration `json:"lag,omitempty"`   // how much later that reading arrived
	// One upload may contain several excursions. Earlier has those that are over, and Began is the start of the last.
	Earlier []period `json:"earlier,omitempty"`
	Began   int64    `json:"began,omitempty"`

	goodArrived time.Time // when the value turned good, by this machine's clock
}

// judgeBuffered judges the waiting readings of a quantity in the order of their times. The table is locked.
func (r *Rule) judgeBuffered(key string, all []valueSample, x terms) {
	var newest lastSample
	if last := r.latest[key]; last != nil {
		newest = *last
	}
	wasReported := func(s valueSample) bool {
		return slices.ContainsFunc(newest.reported, func(x period) bool { return x.From <= s.taken && s.taken < x.To })
	}
	if all = slices.DeleteFunc(all, wasReported); len(all) == 0 {
		return
	}
	sortByTime(all)
	if d := r.All[key]; d != nil && !d.Over && !d.Matched && !d.Gone && all[0].taken < d.Taken {
		d.Over = true // the count starts again, with the older readings first
		first := newest.valueSample
		first.taken = d.Began
		if first.Text != "" {
			all = append(all, first, newest.valueSample)
			sortByTime(all)
		}
	}
	for i := range all {
		r.judgeSample(&all[i], x)
	}
	// A device may send its current value before its buffer. What happened between the two is unknown.
	if last := all[len(all)-1]; newest.taken > last.taken {
		if r.with(x).judge(&newest.Reading) != bad {
			newest.taken = last.taken
		}
		newest.at = last.at
		r.judgeSample(&newest.valueSample, x)
	}
}

// noteTimed is like noteBad and noteGood, for a reading with its own time.
func (r *Rule) noteTimed(d *entry, s *valueSample, isBad bool, text string) {
	if s.taken < d.Taken {
		return
	}
	previous := cmp.Or(d.Taken, s.taken)
	if d.Taken == 0 {
		d.Began = s.taken
		if d.Away < s.at.UnixMilli() { // a value without a time has begun the entry
			d.Began = min(d.Away, s.taken)
		}
		d.Away = min(d.Away, s.taken)
	}
	if taken := time.UnixMilli(s.taken); s.taken > d.Taken { // a gateway may repeat a reading
		d.Taken = s.taken
		d.Lag = s.at.Sub(taken)
		began := time.UnixMilli(d.Began)
		d.Listened = r.ListeningTime(s.at) - taken.Sub(began) + r.Maintained(began, taken)
	}
	wasBad := d.GoodAt == 0
	if isBad {
		if !wasBad && time.Duration(s.taken-d.GoodAt)*time.Millisecond >= d.Hold && len(d.Earlier) < maxEarlier {
			d.Earlier = append(slices.Clip(d.Earlier), period{d.Began, d.GoodAt, d.Bad})
			d.Began = s.taken
		}
		r.noteBad(d, text, s.at)
		return
	}
	r.noteGood(d, text, s.at)
	if !wasBad || !d.Matched {
		return
	}
	d.goodArrived = s.at
	d.GoodAt = s.taken
	d.Hold = r.holdAfter(time.Duration(s.taken-previous) * time.Millisecond)
	if n := len(d.Earlier); n > 0 && time.Duration(s.taken-d.Began)*time.Millisecond < r.For { // too short to count
		d.Began = d.Earlier[n-1].From
		d.GoodAt = d.Earlier[n-1].To
		d.Bad = d.Earlier[n-1].Bad
		d.Earlier = d.Earlier[:n-1]
	}
}

// hasRecovered reports whether the value has been good for long enough to end its match. An excursion that was over
// when it arrived stays for leastHold, so that its alert is sent.
func (o *observation) hasRecovered(now time.Time) bool {
	return o.GoodAt != 0 && now.Add(-o.Lag).Sub(time.UnixMilli(o.GoodAt)) >= o.Hold && now.Sub(o.goodArrived) >= leastHold
}

// excursions returns the times of the finished excursions, such as "from 2026-03-01 07:20 to 10:20 UTC", or "".
func (r *Rule) excursions(d *entry) string {
	all := d.Earlier
	if d.Taken != 0 && d.GoodAt != 0 {
		all = append(slices.Clip(all), period{From: d.Began, To: d.GoodAt})
	}
	var parts []string
	for _, x := range all {
		from := time.UnixMilli(x.From).In(r.reader.zone)
		to := time.UnixMilli(x.To).In(r.reader.zone)
		clock := "15:04"
		if to.Sub(from) < 10*time.Minute {
			clock = time.TimeOnly
		}
		end := clock + " MST"
		if from.Format(time.DateOnly) != to.Format(time.DateOnly) {
			end = time.DateOnly + " " + end
		}
		parts = append(parts, "from "+from.Format(time.DateOnly+" "+clock)+" to "+to.Format(end))
	}
	return strings.Join(parts, " and ")
}
