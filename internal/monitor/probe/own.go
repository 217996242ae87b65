package probe

import (
	"context"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Own returns a probe that connects nowhere. It asks check about a part of this program, and fails with the error and
// its hint. Of c it uses the name, the kind, the target and the timeout.
func Own(c Check, check func(context.Context) error) *Probe {
	return &Probe{Check: c, shown: c.Target, kind: kind{run: func(ctx context.Context, r *Run) error {
		r.Result.Version = ""
		r.enter(Total)
		if err := check(ctx); err != nil {
			return &failure{class: FailAssertion, text: err.Error(), hint: fault.Of(err)[0].Hint}
		}
		return nil
	}}}
}
