package forward

import (
	"context"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// Signal queues a control message that only the worker receives. text must consist of letters and digits. The signal
// arrives after all messages that the broker has accepted so far, but a full queue may drop it. The worker must
// recognize it with IsSignal.
func (q *Queue) Signal(ctx context.Context, text string) error {
	return q.session.Publish(ctx, q.retryTopic(), []byte(text))
}

// IsSignal reports whether a message that a worker gets with this topic comes from Queue.Signal.
func IsSignal(topic string) bool { return strings.HasPrefix(topic, store.ForwardPrefix) }
