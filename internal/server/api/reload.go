package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Reloaded is the result of a reload that has taken effect.
type Reloaded struct {
	Changed      []string `json:"changed" doc:"Settings changed by this reload."`
	NeedsRestart []string `json:"needs_restart" doc:"Settings whose new values require a restart."`
}

// Text returns the result for people.
func (r Reloaded) Text() string {
	text := "The configuration and its files are reloaded.\n"
	if len(r.Changed) > 0 {
		text += "Changed: " + strings.Join(r.Changed, ", ") + "\n"
	}
	if len(r.NeedsRestart) > 0 {
		text += "Restart the broker to apply: " + strings.Join(r.NeedsRestart, ", ") + "\n"
	}
	return text
}

func reloadNow(ctx context.Context, s *Server, _ *None) (Reloaded, error) {
	if s.o.ReloadNow == nil {
		return Reloaded{}, NotFound("this process has no configuration to reload", "")
	}
	result, err := s.o.ReloadNow(ctx)
	faults, ok := errors.AsType[fault.Faults](err)
	if !ok {
		return result, err
	}
	p := Problem{
		Status: http.StatusUnprocessableEntity, Detail: "the configuration is not reloaded: " + faults[0].String(), Hint: faults[0].Hint,
	}
	if more := len(faults) - 1; more > 0 {
		p.Detail += fmt.Sprintf(" (and %d more in the broker's log)", more)
	}
	return result, p
}
