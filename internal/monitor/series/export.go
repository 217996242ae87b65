package series

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Export selects results and their format.
type Export struct {
	Query
	JSON bool // one object on each line instead of CSV with a header
}

// exportChunk is the approximate size of a write in bytes.
const exportChunk = 1 << 20

// Export writes results, oldest first. In CSV, durations of phases are in milliseconds and empty for phases that
// were not completed. The history is not locked while writing to w.
func (s *Store) Export(ctx context.Context, w io.Writer, x Export) error {
	var b bytes.Buffer
	table := csv.NewWriter(&b)
	lines := json.NewEncoder(&b)
	line := lines.Encode
	if !x.JSON {
		_ = table.Write(head()) // memory writes do not fail
		line = func(r any) error {
			defer table.Flush()
			return table.Write(record(r.(*probe.Result)))
		}
	}
	table.Flush()
	for more := true; more; {
		var fault error
		var last time.Time
		more = false
		err := s.Results(x.Query, true, func(r *probe.Result) bool {
			at := r.Scheduled.Truncate(time.Microsecond) // the precision of the history
			if b.Len() >= exportChunk && at.After(last) {
				x.From = at
				more = true
				return false
			}
			last = at
			fault = line(r)
			return fault == nil && ctx.Err() == nil
		})
		if err = errors.Join(err, fault, ctx.Err()); err != nil {
			return err
		}
		if _, err := b.WriteTo(w); err != nil {
			return fmt.Errorf("export results: %w", err)
		}
	}
	return nil
}

func head() []string {
	head := []string{
		"scheduled", "start", "probe", "location", "kind", "run", "class",
		"failed_phase", "code", "message", "missed", "excluded", "target", "address",
	}
	for p := range probe.Phases {
		head = append(head, p.String()+"_ms")
	}
	return append(head, "publish_bytes", "subscribe_bytes", "sent", "received", "lost", "duplicated", "disordered", "certificate_end")
}

// record returns the fields of a CSV line.
func record(r *probe.Result) []string {
	phase := ""
	code := ""
	if r.Class != probe.OK {
		phase = r.Phase.String()
	}
	if r.Code != nil {
		code = strconv.Itoa(int(*r.Code))
	}
	line := []string{
		r.Scheduled.Format(time.RFC3339Nano), r.Start.Format(time.RFC3339Nano), phrase.Cell(r.Probe), phrase.Cell(r.Location), r.Kind,
		strconv.FormatUint(r.Run, 10), r.Class.String(), phase, code,
		phrase.Cell(r.Message), strconv.FormatBool(r.Missed), r.Excluded, phrase.Cell(r.Target), r.Address,
	}
	for p := range probe.Phases {
		took := ""
		if d, ok := r.Took(p); ok {
			took = strconv.FormatFloat(float64(d)/float64(time.Millisecond), 'f', 3, 64)
		}
		line = append(line, took)
	}
	for _, n := range counters(r) {
		line = append(line, strconv.Itoa(*n))
	}
	if r.CertificateEnd.IsZero() {
		return append(line, "")
	}
	return append(line, r.CertificateEnd.Format(time.RFC3339))
}
