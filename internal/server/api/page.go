package api

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"slices"
)

// Page is one page of a list.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty" doc:"Cursor for the next page. Omitted on the last page."`
}

// avoidNull ensures that the items of an empty page are encoded in JSON as [] instead of null.
func (p *Page[T]) avoidNull() {
	if p.Items == nil {
		p.Items = []T{}
	}
}

// Paging contains the parameters that every list has.
type Paging struct {
	Limit  int    `query:"limit" def:"100" doc:"Maximum number of results, 1 to 1000."`
	Cursor string `query:"cursor" doc:"Where the page starts: the value of next from the previous page."`
}

// Check returns a Problem if the limit is out of range.
func (p Paging) Check() error {
	if p.Limit < 1 || p.Limit > 1000 {
		return BadRequest("limit: must be 1 to 1000", "use the cursor for more")
	}
	return nil
}

// Window contains the parameters of a list that is sorted anew for each request, so that any page can be asked for.
type Window struct {
	Limit  int `query:"limit" def:"100" doc:"Maximum number of results, 1 to 1000."`
	Offset int `query:"offset" doc:"Number of results to skip."`
}

// Check returns a Problem if a parameter is out of range.
func (w Window) Check() error {
	const maxOffset = 100_000_000
	if w.Offset < 0 || w.Offset > maxOffset {
		return BadRequest("offset: must be 0 to 100000000", "")
	}
	if w.Limit < 1 || w.Limit > 1000 {
		return BadRequest("limit: must be 1 to 1000", "use the offset for more")
	}
	return nil
}

// WindowOf returns the part of a list that a window shows.
func WindowOf[T any](w Window, all []T) []T {
	return all[min(w.Offset, len(all)):min(w.Offset+w.Limit, len(all))]
}

// ErrCursor is the problem for a cursor that cannot be read.
var ErrCursor = BadRequest("cursor: it belongs to another list", "start without a cursor")

// FormatCursor returns the cursor for a position in a list.
func FormatCursor(position any) string {
	b, _ := json.Marshal(position) // numbers and strings always encode
	return encode(b)
}

// ParseCursor decodes a cursor from FormatCursor. An empty cursor is the zero position.
func ParseCursor[T any](cursor string) (position T, err error) {
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || (cursor != "" && json.Unmarshal(b, &position) != nil) {
		return position, ErrCursor
	}
	return position, nil
}

// ListCursor is a position in a sorted list.
type ListCursor struct {
	Key int64  `json:"k"`
	ID  string `json:"i"`
}

// String encodes c as an opaque cursor for API clients.
func (c ListCursor) String() string { return FormatCursor(c) }

// Compare sorts by descending key, and then by ID.
func (c ListCursor) Compare(o ListCursor) int {
	return cmp.Or(cmp.Compare(o.Key, c.Key), cmp.Compare(c.ID, o.ID))
}

// TopN collects any number of values, but keeps only the first N in sort order. N must be positive.
type TopN[T any] struct {
	N       int
	Compare func(a, b T) int
	kept    []T
	full    bool // kept begins with N sorted values
}

// Add offers a value.
func (t *TopN[T]) Add(x T) {
	if t.full && t.Compare(x, t.kept[t.N-1]) >= 0 {
		return
	}
	if t.kept = append(t.kept, x); len(t.kept) == 2*t.N {
		t.kept = t.Sorted()
		t.full = true
	}
}

// Sorted returns the first N values.
func (t *TopN[T]) Sorted() []T {
	slices.SortFunc(t.kept, t.Compare)
	return t.kept[:min(len(t.kept), t.N)]
}
