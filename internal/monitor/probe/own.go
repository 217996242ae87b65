package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Own returns a probe that checks a component of this process instead of connecting to a server. Each run calls check,
// and fails with the returned error and its hint. Only the Name, Kind, Target and Timeout of c are used.
func Own(c Check, check func(context.Context) error) *Probe {
	return &Probe{Check: c, shown: c.Target, kind: kind{run: func(ctx context.Context, r *Run) error {
		r.Result.Version = ""
		r.Enter(Total)
		if err := check(ctx); err != nil {
			return &failure{class: FailAssertion, text: err.Error(), hint: fault.Of(err)[0].Hint}
		}
		return nil
	}}}
}
