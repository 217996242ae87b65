package judge

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

func ago(seconds int) time.Time { return time.Unix(2_000_000_000-int64(seconds), 0) }

func ending(kind cause.Kind, seconds int, address string) recent.Ending {
	return recent.Ending{Cause: cause.Cause{Kind: kind}, Failure: recent.Failure{At: ago(seconds), ClientID: "plug", Address: address}}
}

// seen returns the words of all findings of the last hour.
func seen(endings recent.Endings, holder Holder) string {
	var all []string
	for _, f := range Connections(endings, ago(3600), func(string) Holder { return holder }) {
		all = append(all, f.Words().Seen)
	}
	return strings.Join(all, "\n")
}

func TestSleep(t *testing.T) {
	for name, x := range map[string]struct {
		began      []int // seconds ago
		awake      int
		subscribes bool
		sleeps     bool
	}{
		"by a timer":             {[]int{100, 203, 298, 400}, 50, false, true},
		"it has missed a turn":   {[]int{100, 200, 400, 500}, 50, false, true},
		"it returns at once":     {[]int{100, 190, 280, 370}, 88, false, false},
		"it stays for long":      {[]int{600, 1200, 1800, 2400}, 500, false, false},
		"no rhythm":              {[]int{100, 500, 1500, 1790}, 50, false, false},
		"briefly, at any time":   {[]int{100, 500, 1500, 1750}, 5, false, true},
		"a burst before a pause": {[]int{100, 700, 702, 704, 706}, 1, false, false},
		"a plug that hangs":      {[]int{100, 160, 220, 280}, 10, true, false},
		"it asks for commands":   {[]int{100, 700, 1300, 1900}, 10, true, true},
	} {
		var endings recent.Endings
		for i, began := range x.began {
			end := ending(cause.KeepAlive, began-x.awake, "192.0.2.1:1")
			end.Began = ago(began)
			end.Awake = time.Duration(x.awake) * time.Second
			end.Messages = 1
			end.Subscribes = x.subscribes
			if i+1 < len(x.began) {
				end.Rested = end.Began.Sub(ago(x.began[i+1])) - end.Awake
			}
			endings.All = append(endings.All, end)
		}
		if got := seen(endings, Holder{}); (got == "") != x.sleeps {
			t.Errorf("%s: got %q, want a finding: %t", name, got, !x.sleeps)
		}
		if got := EndedInSleep(endings.All[1:]); got && !x.sleeps {
			t.Errorf("%s: the second last connection ended in sleep, want a fault", name)
		}
		if got := EndedInSleep(endings.All); !got && x.sleeps {
			t.Errorf("%s: the last connection ended in a fault, want sleep", name)
		}
	}
}

func TestAFactIsNotRepeatedAsAGuess(t *testing.T) {
	f := Finding{Trouble: IsUnstable, Count: 5, Cause: cause.Cause{Kind: cause.TakenOver, Rival: cause.Peer{Address: "192.0.2.2"}}}
	if got := f.Words(); got.Usually != "" {
		t.Errorf("got %q, want no usual cause", got)
	}
}

func TestTakeovers(t *testing.T) {
	holder := Holder{Connected: true, Peer: cause.Peer{Address: "192.0.2.1:9"}}
	for hosts, want := range map[string]string{
		"2121": "connections from 192.0.2.1 and 192.0.2.2 use the same client ID and have replaced each other 4 times",
		"1122": "the connection dropped 4 times; most recently: replaced by another connection with the same client ID",
		"21":   "",
	} {
		var endings recent.Endings
		for i, host := range hosts {
			endings.All = append(endings.All, ending(cause.TakenOver, i, "192.0.2."+string(host)+":1"))
		}
		if got := seen(endings, holder); got != want {
			t.Errorf("%s: got %q, want %q", hosts, got, want)
		}
		endings.Forgotten = ago(100)
		if got := seen(endings, holder); got != strings.Replace(want, "4 times", "at least 4 times", 1) {
			t.Errorf("%s, with forgotten endings: got %q", hosts, got)
		}
	}
}

func TestRefusalEndsOnlyWhenThatClientIsAdmitted(t *testing.T) {
	for _, x := range []struct {
		kind   cause.Kind
		holder string
		lasts  bool
	}{{cause.BadLogin, "corrected", false}, {cause.IdentifierInUse, "planner", false}, {cause.IdentifierInUse, "mower", true}} {
		refusal := ending(x.kind, 10, "192.0.2.1:1")
		refusal.Refused = true
		refusal.Username = "planner"
		holder := Holder{Connected: true, Admitted: ago(5), Peer: cause.Peer{User: x.holder}}
		if got := seen(recent.Endings{All: []recent.Ending{refusal}}, holder); (got != "") != x.lasts {
			t.Errorf("%+v: got %q, want a finding: %t", x, got, x.lasts)
		}
	}
}

func TestHealthCheckNeedsNoAttention(t *testing.T) {
	f := Finding{Trouble: IsRefused, Count: 100, Last: ago(0), Cause: cause.Cause{Kind: cause.LeftAfterHandshake}}
	if got := f.Attention(ago(0)); got != Fine {
		t.Errorf("got attention %v, want none", got)
	}
}

func TestBreaksAreExplainedByTheirDominantCause(t *testing.T) {
	endings := recent.Endings{All: []recent.Ending{ending(cause.Goodbye, 1, "192.0.2.1:1")}}
	for i := range 5 {
		endings.All = append(endings.All, ending(cause.TakenOver, 2+i, "192.0.2.1:1"))
	}
	got := Connections(endings, ago(3600), func(string) Holder { return Holder{} })[0].Words()
	takeover := endings.All[1].Cause.Words()
	last := endings.All[0].Cause.Words()
	want := "the connection dropped 6 times, 5 times with the same cause: " + takeover.Seen + "; most recently: " + last.Seen
	if got.Seen != want || got.Usually != takeover.Usually {
		t.Errorf("got %q, want %q with the usual cause %q", got, want, takeover.Usually)
	}
}

func TestBreaksThatHaveStoppedNeedNoAttention(t *testing.T) {
	for name, x := range map[string]struct {
		count       uint64
		since, last int // minutes ago
		want        Attention
	}{
		"a short pause":          {60, 10, 9, Unstable},
		"a long pause":           {60, 20, 19, Fine},
		"the usual, long pauses": {3, 49, 19, Unstable},
	} {
		f := Finding{Trouble: IsUnstable, Count: x.count, Since: ago(60 * x.since), Last: ago(60 * x.last)}
		if got := f.Attention(ago(0)); got != x.want {
			t.Errorf("%s: got attention %q, want %q", name, got, x.want)
		}
	}
}

func TestALeakIsTheLastOfTheHazards(t *testing.T) {
	for _, hazard := range []string{"smoke", "carbon monoxide", "gas"} {
		all := []Finding{
			{Trouble: IsMissing, GatewayDown: true, Last: ago(0)},
			{Trouble: HasAlarm, Hazard: "a leak", Last: ago(1)},
			{Trouble: HasAlarm, Hazard: hazard, Last: ago(60)},
		}
		Sort(all, ago(0))
		if all[0].Hazard != hazard || all[1].Hazard != "a leak" {
			t.Errorf("got %q and then %q, want %s and then a leak", all[0].Hazard, all[1].Hazard, hazard)
		}
	}
}
