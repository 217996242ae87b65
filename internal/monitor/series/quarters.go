package series

import "time"

// quarter is the resolution of bucketQuarters. That bucket stores only counts, uncompressed and without histograms, so
// that a day's state bars are fast to draw. For an hour written by a release without the bucket, queries read the
// per-minute statistics.

const quarter = 15 * time.Minute

// quarters sums the counts of each quarter of the hour, and returns the sums in the first four elements of the result.
func (h *hour) quarters() *hour {
	all := new(hour)
	for i, f := range h {
		if f != nil {
			all.at(i / int(quarter/time.Minute)).AddCounts(f)
		}
	}
	return all
}

// inQuarters reports whether the query can be answered from the counts for each quarter of an hour.
func (w *walk) inQuarters() bool {
	return w.Counts && w.step%quarter == 0 && w.From.Equal(w.From.Truncate(quarter)) && w.To.Equal(w.To.Truncate(quarter))
}
