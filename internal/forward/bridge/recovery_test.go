package bridge

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestWaitsUntilSomethingCrosses(t *testing.T) {
	for _, forbidden := range []string{"state", "up/a"} {
		t.Run(forbidden, func(t *testing.T) {
			edge, hub := twoSites(t)
			var allowed atomic.Bool
			f := hub.front(func(x packet.Packet) verdict {
				if p, ok := x.(*packet.Publish); ok && string(p.Topic()) == forbidden && !allowed.Load() {
					return hangUp
				}
				return pass
			})
			there := hub.watch("up/#")
			l := edge.bridge(Settings{Out: rules("up/#"), StateTopic: "state"}, f.url)
			edge.publish("up/a", 1, "1")
			run(t, l)
			wait.Until(t, "the second connection", func() bool { return l.Status().Connects >= 2 })
			first := l.report()
			wait.Until(t, "the third connection", func() bool { return l.Status().Connects >= 3 })
			if s := l.report(); s.State != forward.Waiting || !s.Since.Equal(first.Since) {
				t.Errorf("the bridge is %s since %v, want waiting since %v", s.State, s.Since, first.Since)
			}
			wait.Until(t, "the hint", func() bool { return strings.Contains(l.report().Hint, "state_topic") == (forbidden == "state") })
			allowed.Store(true)
			there.expect("1")
			wait.Until(t, "the bridge works", func() bool { return l.report().State == forward.Up })
		})
	}
}
