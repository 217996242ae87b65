package fault

import "errors"

// hinted is an error with a hint.
type hinted struct {
	error
	hint string
}

func (h *hinted) Unwrap() error { return h.error }
func (h *hinted) Hint() string  { return h.hint }

// New returns an error with a hint.
func New(what, hint string) error { return WithHint(errors.New(what), hint) }

// WithHint adds a hint to an error.
func WithHint(err error, hint string) error { return &hinted{err, hint} }

// Of converts err to a list of faults, which is empty if err is nil. Hints come from the error's Hint method, if it has
// one.
func Of(err error) (all Faults) {
	for _, err := range joined(err) {
		var faults Faults
		var h interface {
			error
			Hint() string
		}
		switch {
		case errors.As(err, &faults):
			all = append(all, faults...)
		case errors.As(err, &h):
			all = append(all, Fault{What: err.Error(), Hint: h.Hint()})
		default:
			all = append(all, Fault{What: err.Error()})
		}
	}
	return all
}

// joined returns the errors that errors.Join has combined.
func joined(err error) (all []error) {
	if err == nil {
		return nil
	}
	many, ok := err.(interface{ Unwrap() []error })
	if !ok || err.Error() != errors.Join(many.Unwrap()...).Error() { // a message of its own that wraps several errors
		return []error{err}
	}
	for _, e := range many.Unwrap() {
		all = append(all, joined(e)...)
	}
	return all
}
