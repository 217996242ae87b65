package client

import (
	"context"
	"errors"

	"github.com/myelin-mqtt/myelin/packet"
)

// parts splits a SUBSCRIBE according to Options.MaxFilters. The parts share a handler and a Subscription
// Identifier.
func (c *Client) parts(x *call) []*call {
	limit := c.o.MaxFilters
	if limit <= 0 || len(x.subs) <= limit {
		return []*call{x}
	}
	var all []*call
	for i := 0; i < len(x.subs); i += limit {
		end := min(i+limit, len(x.subs))
		part := *x
		part.subs = x.subs[i:end:end]
		part.filters = x.filters[i:end:end]
		part.done = make(chan struct{})
		all = append(all, &part)
	}
	return all
}

// askInParts sends a SUBSCRIBE in as many packets as Options.MaxFilters requires, one after the other, and combines
// their results.
func (c *Client) askInParts(ctx context.Context, x *call) ([]packet.Reason, error) {
	var codes []packet.Reason
	var refused *SubscribeError
	for _, part := range c.parts(x) {
		some, err := c.ask(ctx, part)
		codes = append(codes, some...)
		if e, ok := errors.AsType[*SubscribeError](err); ok {
			refused = e
		} else if err != nil {
			return codes, err
		}
	}
	if refused != nil {
		return codes, &SubscribeError{Packet: refused.Packet, Filters: x.filters, Codes: codes, Reason: refused.Reason}
	}
	return codes, nil
}
