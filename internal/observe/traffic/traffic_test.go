package traffic

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/need"
)

var start = time.Unix(1e9, 0).Truncate(Period)

func published(client, topic, payload string) *Event {
	return &Event{Weight: 1, Client: client, Topic: topic, Payload: []byte(payload), Size: len(payload)}
}

// TestTopics checks counts, rates and last values at each level.
func TestTopics(t *testing.T) {
	c := New(start, MaxBytes)
	for i := range 30 {
		c.Add(start.Add(time.Duration(i)*time.Second), published("p", "home/kitchen/temperature", fmt.Sprint(i)))
	}
	now := start.Add(30 * time.Second)
	c.Add(now, published("q", "home", strings.Repeat("é", MaxValue)))
	c.Add(now, published("q", "/", "x"))
	top, others := c.Topics(now, "")
	if len(top) != 2 || others != (Rates{}) {
		t.Fatalf("got the levels %+v and the remainder %+v, want 2 levels and no remainder", top, others)
	}
	home := c.topic(now, c.find("home"))
	if home.Messages != 31 || home.Last.Client != "q" || len(home.Last.Payload) != MaxValue || home.Last.Size != 2*MaxValue {
		t.Errorf("home is %+v, want 31 messages, the last from q and cut to %d bytes", home, MaxValue)
	}
	if want := 31.0 / 30; math.Abs(home.Rates.Messages-want) > 1e-9 {
		t.Errorf("rate %v, want %v", home.Rates.Messages, want)
	}
	if x, _ := c.Topics(now, "home/kitchen/"); len(x) != 1 || x[0].Name != "home/kitchen/temperature" || string(x[0].Last.Payload) != "29" {
		t.Errorf("home/kitchen/: %+v", x)
	}
	if x, _ := c.Topics(now, "/"); len(x) != 1 || x[0].Name != "/" {
		t.Errorf("the empty level: %+v", x)
	}
	if x, _ := c.Topics(now, "nothing/here/"); len(x) != 0 {
		t.Errorf("nothing/here/: %+v", x)
	}
	if top, _ := c.Topics(now, ""); len(top) != 2 {
		t.Errorf("a level that was only asked for is listed: %+v", top)
	}
	// Half of the last period still counts after half of the next one.
	if r := c.topic(start.Add(90*time.Second), c.root).Rates; math.Abs(r.Messages-16.0/60) > 1e-9 {
		t.Errorf("rate later: %v", r.Messages)
	}
	if r := c.topic(start.Add(time.Hour), c.root).Rates; r.Messages != 0 {
		t.Errorf("rate after an hour: %v", r.Messages)
	}
}

// TestWatchedLevelsHavePrecedence checks that a level that is looked at gets its topics even if there is no room.
func TestWatchedLevelsHavePrecedence(t *testing.T) {
	c := New(start, MaxBytes)
	now := start
	for i := range 2 * maxNodes {
		c.Add(now, published("p", fmt.Sprintf("fleet/%d", i), "x"))
	}
	if c.find("fleet/19000") != nil {
		t.Fatal("there is room for all")
	}
	if _, others := c.Topics(now, ""); others != (Rates{}) {
		t.Errorf("others on the first level: %+v", others)
	}
	_, others := c.Topics(now, "fleet/")
	if others.Messages < maxNodes {
		t.Errorf("the topics without room have %+v, want a rate of at least %d", others, maxNodes)
	}
	c.Topics(now, "fleet/19000/")
	c.Add(now, published("p", "fleet/19000/state", "on"))
	if n := c.find("fleet/19000/state"); n == nil || n.last == nil {
		t.Error("the topic that is looked at has no value")
	}
}

// TestBounds adds random events, with names that devices should not have. The memory stays bounded, each level has the
// messages of those below it, and no message is missing from the picture.
func TestBounds(t *testing.T) {
	for seed := range uint64(need.Sample(3)) {
		r := rand.New(rand.NewPCG(seed, 1))
		c := New(start, MaxBytes)
		now := start
		word := func() string {
			switch r.IntN(20) {
			case 0:
				return strings.Repeat("-", r.IntN(3000))
			case 1:
				return strings.Repeat("a/", r.IntN(100))
			case 2:
				return ""
			case 3:
				return "\u202e<b>\x01"
			}
			return fmt.Sprintf("%c%d", 'a'+r.IntN(3), r.IntN(1<<r.IntN(18)))
		}
		var want counts
		for range 12_000 {
			topic := word() + "/" + word() + "/" + word()
			e := &Event{
				Kind: Kind(r.IntN(4)), Weight: 1 + r.IntN(2), Client: "c" + word(), Topic: topic,
				Payload: make([]byte, r.IntN(2000)), Size: 2000,
			}
			c.Add(now, e)
			switch e.Kind {
			case Published:
				want.messages += float64(e.Weight)
			case Refused:
				want.lost += float64(e.Weight)
			}
			if r.IntN(1000) == 0 {
				c.Topics(now, topic[:strings.IndexByte(topic, '/')+1])
			}
		}
		if len(c.nodes) > maxNodes || len(c.published.pairs) != len(c.published.list) ||
			len(c.published.list) > maxFlows || len(c.published.groups) > maxGroups+1 {
			t.Errorf("%d nodes, %d pairs, %d groups", len(c.nodes), len(c.published.pairs), len(c.published.groups))
		}
		bytes := 0
		for i, n := range c.nodes {
			bytes += len(n.name)
			if n.last != nil {
				bytes += len(n.last.Payload)
			}
			below := 0.0
			for _, kid := range n.kids {
				below += kid.total
			}
			if n.index != i || below > n.total || n.parent.kids[n.name[len(n.name)-levelLength(n.name):]] != n {
				t.Fatalf("node %.40q: index %d at %d, %v below %v", n.name, n.index, i, below, n.total)
			}
		}
		if bytes != c.bytes || bytes > MaxBytes+MaxValue {
			t.Errorf("%d bytes, counted %d", bytes, c.bytes)
		}
		column := Column(seed)
		p := c.Picture(now, column, nil, nil)
		var got counts
		for _, b := range p.Published {
			got.add(counts{messages: b.Messages, lost: b.Lost})
		}
		if math.Abs(got.messages-want.messages) > 1 || math.Abs(got.lost-want.lost) > 1 {
			t.Errorf("the picture has %+v, want %+v", got, want)
		}
		checkPicture(t, &p)
		opened := c.Picture(now, column, &p.Rows[column][0].Name, nil)
		checkPicture(t, &opened)
		if len(opened.Rows[column]) == 0 {
			t.Error("nothing is in the first row")
		}
	}
}

func checkPicture(t *testing.T, p *Picture) {
	t.Helper()
	for c, rows := range p.Rows {
		if len(rows) > MaxRows {
			t.Errorf("column %d has %d rows", c, len(rows))
		}
		for i, r := range rows {
			if r.Members == 0 || (r.Name == "" && i < len(rows)-1) {
				t.Errorf("column %d, row %d: %+v", c, i, r)
			}
		}
	}
}
