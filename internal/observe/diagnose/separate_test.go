package diagnose

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/broker"
)

func TestSeparateFilters(t *testing.T) {
	type subs = []broker.SubscriptionInfo
	for _, c := range []struct {
		subs subs
		want string
	}{
		{subs{{Filter: "a"}, {Filter: "#"}}, `"a"`},
		{subs{{Filter: "a", ID: 1}, {Filter: "#", ID: 1}, {Filter: "b", ID: 2}}, `"a"`},
		{subs{{Filter: "+"}, {Filter: "a", ID: 1}, {Filter: "#", ID: 2}}, `"a" "#"`},
		{subs{{Filter: "$share/g/a", ID: 1}, {Filter: "a"}}, `"$share/g/a" "a"`},
	} {
		var x inquiry
		x.subs.Matching = c.subs
		if got := strings.Join(x.separateFilters("a"), " "); got != c.want {
			t.Errorf("%v: got %s, want %s", c.subs, got, c.want)
		}
	}
}
