package remote

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
)

// Work describes a probe that runs at a location.
type Work struct {
	Probe string `json:"probe"`
	// State is ok, failing, new (not run yet) or paused.
	State string    `json:"state"`
	Last  time.Time `json:"last,omitzero"` // scheduled time of the last run
	Next  time.Time `json:"next,omitzero"`
}

// Monitor provides an agent with its probes.
type Monitor interface {
	// Work lists the probes.
	Work() []Work
	// Now runs a probe immediately. It returns ErrUnknownProbe unless the agent's own configuration contains it.
	Now(ctx context.Context, probe string) (probe.Result, error)
}

// ErrUnknownProbe is returned by a Monitor for a probe that it does not have.
var ErrUnknownProbe = errors.New("there is no such probe")

// workList is the message with the probes of an agent.
type workList struct {
	Probes []Work `json:"probes"`
	// More counts the omitted probes.
	More int `json:"more,omitempty"`
}

// packWork encodes as many probes as fit into a message.
func packWork(all []Work) ([]byte, error) {
	for n := len(all); ; n /= 2 {
		b, err := json.Marshal(workList{all[:n], len(all) - n})
		if err != nil || len(b) <= maxMessage || n == 0 {
			return b, err
		}
	}
}

// publishWork publishes the list of probes.
func (a *Agent) publishWork(ctx context.Context, c *client.Client, work []Work) {
	b, err := packWork(work)
	if err == nil {
		err = c.PublishAsync(ctx, &client.Message{Topic: a.topic(aboutWork), Payload: b, Retain: true}, nil)
	}
	if err != nil {
		a.log.Debug("cannot send the list of probes to the hub", "err", err)
	}
}
