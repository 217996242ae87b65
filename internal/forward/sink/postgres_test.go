package sink

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

func TestHintsForAnExistingTable(t *testing.T) {
	p := &postgres{config: new(pgconn.Config)}
	for code, want := range map[string]string{"42501": "USAGE on the sequence", "22007": "Unix time", "22008": "Unix time"} {
		got := fault.Of(p.explain(&pgconn.PgError{Code: code}))[0].Hint
		if !strings.Contains(got, want) {
			t.Errorf("%s: got the hint %q, want %q in it", code, got, want)
		}
	}
}
