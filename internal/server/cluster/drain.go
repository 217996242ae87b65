package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/myelin-mqtt/myelin/broker"
)

// ErrNoNode means that no member has a name.
var ErrNoNode = errors.New("the cluster has no such node")

// Drain makes a node send its clients to the others, rate of them per second. It returns when that has begun. The node
// takes clients again after Resume or a restart.
func (n *Node) Drain(ctx context.Context, name string, rate int, permanent bool) error {
	r, others := broker.Redirection{Rate: rate, Permanent: permanent}, 0
	for _, m := range n.Members(ctx) {
		if m.Name == name || m.State != Ready {
			continue
		}
		if others++; m.PublicAddress != "" {
			r.Servers = append(r.Servers, m.PublicAddress)
		}
	}
	if others == 0 {
		return errors.New("no other node is ready to take the clients")
	}
	return n.askToDrain(ctx, name, &r)
}

// Resume makes a drained node take clients again.
func (n *Node) Resume(ctx context.Context, name string) error { return n.askToDrain(ctx, name, nil) }

func (n *Node) askToDrain(ctx context.Context, name string, r *broker.Redirection) error {
	if _, known := n.net.Roles()[name]; !known {
		return fmt.Errorf("%q: %w", name, ErrNoNode)
	}
	request, err := json.Marshal(r)
	if err == nil {
		_, err = n.net.Request(ctx, name, "drain", request)
	}
	return err
}

func (n *Node) serveDrain(request []byte) ([]byte, error) {
	var r *broker.Redirection
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, err
	}
	if n.setDrain(r); r == nil {
		n.o.Logger.Info("this node takes clients again")
		return nil, nil
	}
	n.o.Logger.Info("this node sends its clients to the others", "per_second", r.Rate)
	ctx, cancel := context.WithTimeout(context.Background(), answerTime)
	defer cancel()
	if err := n.net.StepDown(ctx); err != nil {
		n.o.Logger.Warn("no other node has taken over the leadership yet", "err", err)
	}
	return nil, nil
}

// setDrain ends the drain, and begins another one unless r is nil.
func (n *Node) setDrain(r *broker.Redirection) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.endDrain()
	n.Monitor.SetDrained(r != nil)
	if n.draining.Store(r != nil); r != nil {
		n.endDrain = n.Broker.Redirect(*r)
	}
}
