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
	Next  string `json:"next,omitempty" doc:"The cursor of the next page. Absent: this is the last."`
}

// avoidNull makes a page without items an empty list in JSON.
func (p *Page[T]) avoidNull() {
	if p.Items == nil {
		p.Items = []T{}
	}
}

// Paging contains the parameters that every list has.
type Paging struct {
	Limit  int    `query:"limit" def:"100" doc:"Maximum number, 1 to 1000."`
	Cursor string `query:"cursor" doc:"Start of the page: the value of next in the previous page."`
}

func (p Paging) check() error {
	if p.Limit < 1 || p.Limit > 1000 {
		return badRequest("limit: must be 1 to 1000", "use the cursor for more")
	}
	return nil
}

var errCursor = badRequest("cursor: it belongs to another list", "start without a cursor")

// formatCursor returns the cursor for a position in a list.
func formatCursor(position any) string {
	b, _ := json.Marshal(position) // numbers and strings always encode
	return encode(b)
}

// parseCursor reverses formatCursor. An empty cursor is the zero position.
func parseCursor[T any](cursor string) (position T, err error) {
	b, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || cursor != "" && json.Unmarshal(b, &position) != nil {
		return position, errCursor
	}
	return position, nil
}

// listCursor is a position in a sorted list.
type listCursor struct {
	Key int64  `json:"k"`
	ID  string `json:"i"`
}

func (c listCursor) String() string { return formatCursor(c) }

// compare sorts by descending key, and then by ID.
func (c listCursor) compare(o listCursor) int {
	return cmp.Or(cmp.Compare(o.Key, c.Key), cmp.Compare(c.ID, o.ID))
}

// topN keeps the n values that sort first, out of any number. n must be positive.
type topN[T any] struct {
	n       int
	compare func(a, b T) int
	kept    []T
	full    bool // kept begins with n sorted values
}

func (t *topN[T]) add(x T) {
	if t.full && t.compare(x, t.kept[t.n-1]) >= 0 {
		return
	}
	if t.kept = append(t.kept, x); len(t.kept) == 2*t.n {
		t.kept, t.full = t.sorted(), true
	}
}

func (t *topN[T]) sorted() []T {
	slices.SortFunc(t.kept, t.compare)
	return t.kept[:min(len(t.kept), t.n)]
}
