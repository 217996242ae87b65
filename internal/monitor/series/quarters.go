package series

import "time"

// The counts of each quarter of an hour are also stored alone, uncompressed and without histograms, so that the state
// bars of a day are fast to draw. An hour that a release without them wrote is read from its minutes.

const quarter = 15 * time.Minute

// quarters returns the counts of the quarters, in the first elements of an hour.
func (h *hour) quarters() *hour {
	all := new(hour)
	for i, f := range h {
		if f != nil {
			all.at(i / int(quarter/time.Minute)).AddCounts(f)
		}
	}
	return all
}

// inQuarters reports whether the counts of quarters are sufficient for the query.
func (w *walk) inQuarters() bool {
	return w.Counts && w.step%quarter == 0 && w.From.Equal(w.From.Truncate(quarter)) && w.To.Equal(w.To.Truncate(quarter))
}
