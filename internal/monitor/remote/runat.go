package remote

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/packet"
)

// Errors of Hub.RunAt.
var (
	// ErrNoAgent is returned for a location without a known agent.
	ErrNoAgent = errors.New("there is no agent at this location")
	// ErrAway is returned for an agent that cannot be reached.
	ErrAway = errors.New("the agent cannot be reached")
	// ErrNoProbe is returned if the agent's configuration does not contain the probe.
	ErrNoProbe = errors.New("the agent's configuration does not contain this probe")
)

// runRequest asks an agent to run a probe immediately. The request ID is in the payload rather than in correlation
// data, so that brokers without MQTT 5.0 work too.
type runRequest struct {
	ID    string `json:"id"`
	Probe string `json:"probe"`
	// Timeout is how long the hub waits for the result.
	Timeout time.Duration `json:"timeout"`
}

// runAnswer is the response to a runRequest.
type runAnswer struct {
	ID      string        `json:"id"`
	Result  *probe.Result `json:"result,omitempty"`
	NoProbe bool          `json:"no_probe,omitempty"`
	Error   string        `json:"error,omitempty"`
}

// Limits for requested runs.
const (
	maxAsked   = 8 // concurrent runs of an agent
	longestRun = 5 * time.Minute
)

// onRunRequest processes a run request in the background.
func (a *Agent) onRunRequest(m *client.Received) {
	var r runRequest
	if err := json.Unmarshal(m.Payload, &r); err != nil || r.ID == "" || m.Retain {
		a.log.Warn("invalid run request ignored", "topic", m.Topic, "err", err)
		return
	}
	if !offer(a.slots, struct{}{}) {
		a.answer(runAnswer{ID: r.ID, Error: fmt.Sprintf("%d requested runs are already in progress", maxAsked)})
		return
	}
	a.runs.Go(func() {
		defer func() { <-a.slots }()
		limit := r.Timeout
		if limit <= 0 || limit > longestRun {
			limit = longestRun
		}
		ctx, cancel := context.WithTimeout(a.runCtx, limit)
		defer cancel()
		x := runAnswer{ID: r.ID}
		result, err := a.monitor.Now(ctx, r.Probe)
		switch {
		case errors.Is(err, ErrUnknownProbe):
			x.NoProbe = true
		case err != nil:
			x.Error = err.Error()
		default:
			x.Result = &result
		}
		a.answer(x)
	})
}

func (a *Agent) answer(x runAnswer) {
	b, err := json.Marshal(x)
	if err == nil {
		err = a.current().PublishAsync(a.runCtx, &client.Message{Topic: a.topic(aboutRan), Payload: b}, nil)
	}
	if err != nil && a.runCtx.Err() == nil {
		a.log.Warn("cannot send the result of a requested run to the hub", "err", err)
	}
}

// requestKey identifies a pending run request. Only the agent that was asked can answer it.
type requestKey struct{ location, id string }

// RunAt asks the agent at a location to run a probe immediately, and waits for the result.
func (h *Hub) RunAt(ctx context.Context, location, name string) (r probe.Result, err error) {
	q := runRequest{ID: rand.Text(), Probe: name, Timeout: longestRun}
	if end, ok := ctx.Deadline(); ok {
		q.Timeout = time.Until(end)
	}
	b, err := json.Marshal(q)
	if err != nil {
		return r, err
	}
	key := requestKey{location, q.ID}
	answer := make(chan runAnswer, 1)
	c, err := h.expect(key, answer)
	if err != nil {
		return r, err
	}
	defer func() {
		h.mu.Lock()
		delete(h.asked, key)
		h.mu.Unlock()
	}()
	// At QoS 1 the broker reports whether there is a subscriber.
	m := &client.Message{Topic: root + location + aboutRun, Payload: b, QoS: packet.AtLeastOnce}
	m.Expiry = uint32(q.Timeout/time.Second) + 1
	m.HasExpiry = true
	receipt, err := c.Publish(ctx, m)
	if err == nil && receipt.Code == packet.NoMatchingSubscribers {
		err = errors.New("it does not accept requests: either it runs an older release, or its user is not allowed to subscribe")
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrAway, err)
	}
	select {
	case a := <-answer:
		switch {
		case a.NoProbe:
			return r, ErrNoProbe
		case a.Result == nil:
			return r, fmt.Errorf("the agent did not run the probe: %s", cmp.Or(a.Error, "unknown reason"))
		}
		a.Result.Location = location
		return *a.Result, nil
	case <-ctx.Done():
		return r, fmt.Errorf("wait for the agent's response: %w", context.Cause(ctx))
	}
}

// expect registers a request if its agent can be reached, and returns the client for sending it.
func (h *Hub) expect(key requestKey, answer chan runAnswer) (*client.Client, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch x := h.agents[key.location]; {
	case x == nil:
		return nil, ErrNoAgent
	case h.c == nil:
		return nil, fmt.Errorf("%w: the hub has no connection to the agents' broker", ErrAway)
	case x.state(time.Now()) == Gone:
		return nil, fmt.Errorf("%w: its last report was at %s", ErrAway, x.seen.UTC().Format(time.RFC3339))
	}
	h.asked[key] = answer
	return h.c, nil
}

// onRunAnswer processes an agent's answer to a run request. It ignores late and duplicate answers.
func (h *Hub) onRunAnswer(m *client.Received) {
	var a runAnswer
	if decodeReport(m.Payload, &a) != nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	offer(h.asked[requestKey{locationOf(m.Topic), a.ID}], a)
}
