package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
)

// A token with the role User has the topic rights of a stored user. It can call only the operations with the trait
// ForUsers, which check each topic with the functions below.

// originOf returns the sender of the messages of a request.
func originOf(ctx context.Context, track bool) snapshot.Origin {
	who := SenderOf(ctx)
	return snapshot.Origin{Client: ownclient.APIPrefix + who.Name, User: who.User, Track: track}
}

// mayUse reports whether the sender of a request has the right to a topic.
func (s *Server) mayUse(ctx context.Context, use snapshot.Use) (bool, error) {
	who := SenderOf(ctx)
	if who.Role != User {
		return true, nil
	}
	use.Client = originOf(ctx, false).Client
	use.User = who.User
	use.Address = who.Address
	return privileged.Of(s.o.Broker).MayUse(ctx, use)
}

// checkUse is like mayUse, but returns a Problem about the given parameter.
func (s *Server) checkUse(ctx context.Context, field string, use snapshot.Use) error {
	may, err := s.mayUse(ctx, use)
	if err != nil || may {
		return err
	}
	action := "publish this message to"
	if use.Read {
		action = "read"
	}
	return Problem{
		Status: http.StatusForbidden, Field: field,
		Detail: fmt.Sprintf("the user %s may not %s %s", fault.Quote(SenderOf(ctx).User), action, fault.Quote(use.Topic)),
		Hint:   "`myelin ctl access explain` shows which rule decides",
	}
}

// restrict limits a selection to the topics on which the sender of a request may publish.
func (s *Server) restrict(ctx context.Context, selection *outcome.Selection, ledger *outcome.Ledger) (err error) {
	if SenderOf(ctx).Role != User {
		return nil
	}
	topics := ledger.TopicsOf(*selection)
	for name := range topics {
		if topics[name], err = s.mayUse(ctx, snapshot.Use{Topic: name}); err != nil {
			return err
		}
	}
	selection.Topics = topics
	return nil
}
