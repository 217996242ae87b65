package probe

import (
	"cmp"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/expression"
)

// Facts contains the variables that assertions can use: the duration of each phase and the received data.
//
// The variable `payload` is the decoded value of a JSON payload, or the text of any other payload. An example is
// `payload.rooms[0].temperature > 15`. To apply a regular expression, write `text matches "^ok"`.
type Facts struct {
	DNS        time.Duration `expr:"dns"`
	TCP        time.Duration `expr:"tcp"`
	TLS        time.Duration `expr:"tls"`
	WebSocket  time.Duration `expr:"websocket"`
	Connect    time.Duration `expr:"connect"`
	Subscribe  time.Duration `expr:"subscribe"`
	Publish    time.Duration `expr:"publish"`
	Delivery   time.Duration `expr:"delivery"`
	Response   time.Duration `expr:"response"`
	Disconnect time.Duration `expr:"disconnect"`
	Total      time.Duration `expr:"total"`

	Payload any               `expr:"payload"`
	Text    string            `expr:"text"`
	Topic   string            `expr:"topic"`
	Size    int               `expr:"size"` // size of the payload in bytes
	User    map[string]string `expr:"user"` // user properties, or the headers of an HTTP response

	GrantedQoS int `expr:"granted_qos"`
	Status     int `expr:"status"` // HTTP status
	Sent       int `expr:"sent"`
	Received   int `expr:"received"`
	Lost       int `expr:"lost"`
	Duplicated int `expr:"duplicated"`
	Disordered int `expr:"disordered"`
	Devices    int `expr:"devices"` // known devices, for the kind silence

	CertificateDays int     `expr:"certificate_days"` // remaining validity of the server's certificate
	TLSVersion      float64 `expr:"tls_version"`      // for example 1.3
	// Values contains all measured values by name.
	Values map[string]float64 `expr:"values"`
}

// assertion is a condition that a run must fulfil.
type assertion struct {
	*expression.Condition
	discreet bool // its failures show no values
}

// newAssertion compiles a condition and checks names and types.
func newAssertion(source string) (*assertion, error) {
	c, err := expression.NewCondition(source, Facts{}, nil)
	if err != nil {
		return nil, err
	}
	return &assertion{Condition: c}, nil
}

// check evaluates the condition, and returns an error if it is false. The error quotes the actual values unless
// a.discreet is set. The callback reports whether a variable was measured in this run.
func (a *assertion) check(f *Facts, there func(name string) bool) error {
	for _, n := range a.Names() {
		if !there(n) {
			return fmt.Errorf("%s: %s was not measured in this run", a.String(), n)
		}
	}
	holds, err := a.Holds(f)
	switch {
	case holds:
		return nil
	case a.discreet && err != nil: // the error may quote a value
		return fmt.Errorf("%s: the payload lacks a value, or has one of another type", a.String())
	case a.discreet:
		return fmt.Errorf("%s: not fulfilled", a.String())
	case err != nil:
		return fmt.Errorf("%s: %s", a.String(), a.Explain(err, f))
	}
	return fmt.Errorf("%s: %s", a.String(), cmp.Or(a.Values(f), "not fulfilled"))
}
