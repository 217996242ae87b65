package session

import (
	"math"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// letters is a Queue with a message of one byte for each letter. Capitals have expired.
type letters string

func (q *letters) Fill() (messages, bytes int) { return len(*q), len(*q) }
func (q *letters) OldestQoS() packet.QoS       { return 1 }
func (q *letters) Attended() bool              { return true }
func (q *letters) DropOldest()                 { *q = (*q)[1:] }

func (q *letters) DropExpired() {
	*q = letters(strings.Map(func(r rune) rune {
		if r < 'a' {
			return -1
		}
		return r
	}, string(*q)))
}

func TestFullQueue(t *testing.T) {
	for _, c := range []struct {
		name         string
		policy       Policy
		offer        Offer
		before, want letters // z is the new message; "refused" if its publisher is
	}{
		{"the oldest goes", DropOldest, Offer{}, "abc", "bcz"},
		{"expired ones go first", DropOldest, Offer{}, "aBc", "acz"},
		{"they make room for a new one", DropNew, Offer{}, "aBC", "az"},
		{"and spare the publisher", Refuse, Offer{Kind: Refusable, Absent: true}, "abC", "abz"},
		{"the new one goes", DropNew, Offer{}, "abc", "abc"},
		{"refused", Refuse, Offer{Kind: Refusable, Absent: true}, "abc", "refused"},
		{"all queues are full", Refuse, Offer{Kind: Refusable, Absent: true, AllFull: true}, "a", "refused"},
		{"which spares a connected client", DropNew, Offer{AllFull: true}, "a", "az"},
		{"a slow client refuses nothing", Refuse, Offer{Kind: Refusable}, "abc", "abc"},
		{"nor does QoS 0", Refuse, Offer{Absent: true}, "abc", "abc"},
		{"a will overdraws", Refuse, Offer{Kind: Irreplaceable, Absent: true}, "abc", "abcz"},
		{"and displaces nothing", DropOldest, Offer{Kind: Irreplaceable}, "abcde", "abcdez"},
		{"up to twice the limit", Refuse, Offer{Kind: Irreplaceable, Absent: true}, "abcdef", "abcdef"},
		{"an overdrawn queue loses one for one", DropOldest, Offer{}, "abcde", "bcdez"},
		{"a forward has a limit of its own", DropNew, Offer{MaxQueued: 1 << 20}, "abc", "abcz"},
	} {
		for _, l := range []Limits{{Messages: 3, Policy: c.policy}, {Bytes: 3, Policy: c.policy}} {
			q := c.before
			c.offer.Size = 1
			if refused, _ := l.Refuses(&q, c.offer); refused {
				q = "refused"
			} else if l.Admit(&q, c.offer) {
				q += "z"
			}
			if q != c.want {
				t.Errorf("%s, %+v: %s becomes %s, want %s", c.name, l, c.before, q, c.want)
			}
		}
	}
}

// TestQueueOverflow checks limits at which sums no longer fit into an int, as 2 GiB on 32 bits.
func TestQueueOverflow(t *testing.T) {
	l := Limits{Bytes: math.MaxInt}
	if !l.Full(1, math.MaxInt-1, 2) || l.Full(1, math.MaxInt-1, 1) {
		t.Error("the queue is not full exactly at its limit")
	}
	if l.Spare(1, math.MaxInt/2, 1) || l.Spare(1, math.MaxInt/2+1, 1) || !l.Spare(1, math.MaxInt/2-1, 1) {
		t.Error("the spare room does not end at half of the limit")
	}
}

func TestFate(t *testing.T) {
	for h, want := range map[Holder][3]Fate{ // not sent, sent with QoS 1, sent with QoS 2
		{Member: true, Connected: true}: {Stays, Stays, Stays},
		{Member: true}:                  {Offered, Offered, Stays},
		{Connected: true}:               {Leaves, Stays, Stays},
		{}:                              {Leaves, Leaves, Stays},
		{Member: true, Ended: true}:     {Leaves, Leaves, Stays},
	} {
		if got := [3]Fate{h.Fate(2, false), h.Fate(1, true), h.Fate(2, true)}; got != want {
			t.Errorf("%+v: got %v, want %v", h, got, want)
		}
	}
}

func TestPropertiesCountTowardsTheEqualShare(t *testing.T) {
	for _, c := range []struct {
		offered, queued int // bytes of properties
		want            bool
	}{{48, 48, true}, {49, 48, false}, {48, 49, false}} {
		q := letters("abc")
		limits := Limits{Policy: DropNew}
		offer := Offer{Size: 1, Absent: true, AllFull: true, EqualShare: 100, Properties: c.offered, QueuedProperties: c.queued}
		if got := limits.Admit(&q, offer); got != c.want {
			t.Errorf("%d bytes offered and %d queued: admitted is %t, want %t", c.offered, c.queued, got, c.want)
		}
	}
}
