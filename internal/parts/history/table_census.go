package history

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// maxColumns limits the columns that a CSV export creates for values in payloads.
	maxColumns = 200
	// maxCandidates limits the fields that are counted at once. When it is reached, the rarer half is forgotten.
	maxCandidates = 20 * maxColumns
)

// census finds the fields that appear most often in the rows of an export. The zero value is ready for use.
type census struct {
	byTitle  map[string]*candidate
	appeared int // how many candidates there have been
}

// candidate is a field that may get a column.
type candidate struct {
	title string
	rows  int // that have the field
	width int // the number of fields in the first of these rows
	order int // of its first appearance
}

// add counts the fields of one row.
func (c *census) add(titles []string) {
	if c.byTitle == nil {
		c.byTitle = map[string]*candidate{}
	}
	for _, title := range titles {
		if known := c.byTitle[title]; known != nil {
			known.rows++
			continue
		}
		if len(c.byTitle) == maxCandidates {
			for _, rare := range c.ranked()[maxCandidates/2:] {
				delete(c.byTitle, rare.title)
			}
		}
		c.byTitle[title] = &candidate{title: title, rows: 1, width: len(titles), order: c.appeared}
		c.appeared++
	}
}

// ranked returns the candidates, the most frequent first. Among equals, a sensor's few fields beat a large report.
func (c *census) ranked() []*candidate {
	return slices.SortedFunc(maps.Values(c.byTitle), func(a, b *candidate) int {
		return cmp.Or(cmp.Compare(b.rows, a.rows), cmp.Compare(a.width, b.width), cmp.Compare(a.order, b.order))
	})
}

// choose returns the titles of the columns in the order of their first appearance, and whether there are more fields.
func (c *census) choose() (titles []string, hasMore bool) {
	chosen := c.ranked()[:min(len(c.byTitle), maxColumns)]
	slices.SortFunc(chosen, func(a, b *candidate) int { return cmp.Compare(a.order, b.order) })
	for _, field := range chosen {
		titles = append(titles, field.title)
	}
	return titles, c.appeared > maxColumns
}
