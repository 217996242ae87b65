package series

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// exportPage is the number of events written at once.
const exportPage = 1000

// ExportEvents writes the events of a query, oldest first, as CSV with a header or as one JSON object on each line.
// The history is not locked while writing to w.
func (s *Store) ExportEvents(ctx context.Context, w io.Writer, q EventQuery, asJSON bool) error {
	var b bytes.Buffer
	table := csv.NewWriter(&b)
	lines := json.NewEncoder(&b)
	lines.SetEscapeHTML(false)
	if !asJSON {
		head := []string{"time", "kind", "state", "probe", "location", "alert", "severity", "notifiers", "who", "text"}
		_ = table.Write(head) // memory writes do not fail
	}
	q.OldestFirst = true
	q.Limit = exportPage
	for {
		page, next, err := s.Events(q)
		for i := range page {
			e := &page[i]
			if asJSON {
				err = errors.Join(err, lines.Encode(e))
				continue
			}
			err = errors.Join(err, table.Write([]string{
				e.Time.Format(time.RFC3339Nano), e.Kind, e.State,
				phrase.Cell(e.Probe), phrase.Cell(e.Location), phrase.Cell(e.Alert), e.Severity,
				phrase.Cell(strings.Join(e.Notifiers, ", ")), phrase.Cell(e.Who), phrase.Cell(e.Text),
			}))
		}
		table.Flush()
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if _, err := b.WriteTo(w); err != nil {
			return fmt.Errorf("export events: %w", err)
		}
		if next == "" {
			return nil
		}
		q.Cursor = next
	}
}
