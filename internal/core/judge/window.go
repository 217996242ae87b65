package judge

import "github.com/myelin-mqtt/myelin/internal/base/phrase"

// Window describes the full in-flight window of a subscriber that is falling behind.
type Window struct {
	Messages int
	Limit    WindowLimit
}

// WindowLimit says what keeps a window from being larger.
type WindowLimit string

// The limits of a window. All but AutomaticWindow are named as users know them.
const (
	AutomaticWindow  WindowLimit = "automatic" // it would grow if the client waited for the network
	ReceiveMaximum   WindowLimit = "the client's Receive Maximum"
	DefaultInflight  WindowLimit = "limits.default_inflight"
	MaxInflight      WindowLimit = "max_inflight"
	MaxInflightBytes WindowLimit = "max_inflight_bytes"
)

// Cause says why a subscriber with this window falls behind, and what helps.
func (w Window) Cause() string {
	const tooSlow = "messages arrive faster than the client acknowledges them"
	allowed := phrase.Plural(w.Messages, "unacknowledged message", "unacknowledged messages")
	switch w.Limit {
	case "": // a node of an earlier release has reported the finding
		return tooSlow
	case AutomaticWindow:
		return tooSlow + "; its window of " + allowed + " grows by itself if latency is the limit, " +
			"so check the client's handler and the bandwidth of its link"
	}
	return tooSlow + "; " + string(w.Limit) + " allows " + allowed + ": " + WindowAdvice
}
