package released

import (
	"context"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/forward"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestForwardAPI compiles a use of each exported name.
func TestForwardAPI(*testing.T) {
	var _ func(ctx context.Context, b *broker.Broker, name string, filters []string) (*forward.Queue, error) = forward.Open
	var _ func(err error) error = forward.Reject
	var _ func(ctx context.Context, b *broker.Broker, name string, filters []string,
		write func([]forward.Message) error) error = forward.Run
	_ = func(x *forward.Mark) {
		var _ uint64 = x.Position
		var _ int64 = x.Millis
		var _ func(written forward.Mark) forward.Mark = x.Advance
		var _ func(of forward.Mark) bool = x.Covers
	}
	_ = func(x *forward.Message) {
		var _ packet.Message = x.Message
		var _ time.Time = x.Time
		var _ string = x.Client
		var _ forward.Mark = x.Mark
		var _ func() error = x.Check
	}
	_ = func(x *forward.Queue) {
		var _ func() error = x.Delete
		var _ func(ctx context.Context) ([]forward.Rejected, error) = x.Rejected
		var _ func(ctx context.Context) (int, error) = x.Retry
		var _ func(ctx context.Context, write func([]forward.Message) error) error = x.Run
	}
	_ = func(x *forward.Rejected) {
		var _ packet.Message = x.Message
		var _ time.Time = x.Time
		var _ string = x.Client
		var _ string = x.Reason
		var _ time.Time = x.At
	}
}
