package bridge

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

func TestAFilterOverTheQuotaIsAskedForAgain(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"5.0", "3.1.1"} {
		t.Run(version, func(t *testing.T) {
			edge := newSite(t, broker.Options{})
			hub := newSite(t, broker.Options{MaxSubscriptions: 1})
			here := edge.watch("#")
			there := hub.watch("up")
			l := edge.bridge(Settings{In: rules(strings.Fields("0 1 2 3 4 5 6 7 8 9")...), Out: rules("up"), Version: version}, hub.url)
			run(t, l)
			wait.Until(t, "the warning", func() bool { return strings.Contains(l.report().Warning.What, `"9"`) })
			if w := l.report().Warning; strings.Contains(w.What, `"0"`) || !strings.Contains(w.Hint, "number of subscriptions") {
				t.Errorf("got %+v, want a warning without filter 0, and a hint about the number of subscriptions", w)
			}
			hub.publish("0", 1, "in")
			here.expect("in")
			edge.publish("up", 1, "out")
			there.expect("out")

			_, _, err := hub.Reload(broker.Options{NoListeners: true})
			check(t, err)
			wait.Until(t, "the warning ends", func() bool { return l.report().Warning.What == "" })
			hub.publish("9", 1, "granted")
			here.expect("out", "granted")
			if s := l.Status(); s.Connects != 1 || len(s.DeniedFilters) > 0 {
				t.Errorf("got %+v, want one connection and no denied filters", s)
			}
		})
	}
}

func TestASubscribeSharesNoIdentifierWithAMessage(t *testing.T) {
	out, in := newFlows(t, packet.Connack{})
	out.cautious = 0
	in.refused.all = []refusal{{packet.Subscription{Filter: "a"}, packet.QuotaExceeded}}
	check(t, feed("\x32\x07\x00\x01t\x00\x01\x00a", out, in))
	out.advance()
	for range firstAsk {
		check(t, in.askAgain(out))
	}
	check(t, feed("\x32\x07\x00\x01t\x00\x02\x00b", out, in))
	if got := taken(t, out.to); got != "a SUBSCRIBE" {
		t.Fatalf("the far end gets %q", got)
	}
	check(t, feed("\x90\x04\x00\x02\x00\x01", in, out))
	if got := taken(t, out.to); got != "b" {
		t.Errorf("the far end gets %q", got)
	}
}
