package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestClientThatNeverAcknowledgesIsStalled(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		stalledAfter := func(d time.Duration, want ...string) {
			t.Helper()
			time.Sleep(d)
			var got []string
			for _, r := range x.nodes {
				for _, f := range r.stallNotes() {
					got = append(got, f.ClientID+": "+f.Words().Seen)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		p := x.reader("relay", "jobs", 3600)
		stalledAfter(time.Minute)
		x.burst("jobs", 0, 2)
		first := expect[*packet.Publish](p)
		expect[*packet.Publish](p)
		const stalled = "relay: the client has not acknowledged any message on this connection"
		stalledAfter(40 * time.Second)
		stalledAfter(6*time.Second, stalled)
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: first.ID})
		stalledAfter(time.Minute)

		x.drop(p)
		p = x.reader("relay", "", 3600)
		expect[*packet.Publish](p)
		stalledAfter(40 * time.Second)
		stalledAfter(6*time.Second, stalled)
		x.drop(p)
		stalledAfter(time.Second)
	})
}

func TestMalformedPacketIsExplained(t *testing.T) {
	eachSite(t, []int{0}, func(t *testing.T, x *site) {
		x.start()
		for _, c := range []struct{ input, text, preceding string }{
			{"\x30\x0e\x00\x04warm\x0021.5 °C", "no packet can begin with the byte 0x43", "warm"},
			{"\x82\x07\x00\x01\x00\x00\x01\xff\x00", "SUBSCRIBE: topic filter: string: not valid UTF-8", ""},
			{strings.Repeat("\x30\x0e\x00\x04warm\x00°C 21.5", 4), "PUBLISH: topic: packet ends inside a field", "warm"},
			{"\x40\x01\x00", "PUBACK: packet identifier: packet ends inside a field", ""},
		} {
			p := x.connect(0, packet.Connect{ClientID: "pico", CleanStart: true})
			p.send(message("earlier", "1", 0, 0))
			p.raw([]byte(c.input))
			expect[*packet.Disconnect](p)
			x.drop(p)
			got := x.nodes[0].recent.Endings("pico").All[0].Cause
			blamesLength := strings.Contains(got.Words().Usually, "wrong length")
			if !strings.HasPrefix(got.Text, c.text) || got.Preceding != c.preceding || blamesLength != (c.preceding != "") {
				t.Errorf("got %+v, want %q after the topic %q", got, c.text, c.preceding)
			}
		}
	})
}

func TestDenialLastsUntilEachTopicIsAllowed(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1, Authorizer: accessFunc(func(*AccessRequest, func()) Decision { return Deny })})
	p := r.client("p")
	for _, name := range strings.Split("a"+strings.Repeat("b", 20), "") {
		p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: name}}})
		expect[*packet.Suback](p)
		p.send(message(name, "x", 1, 2))
		expect[*packet.Ack](p)
	}
	p.leave(r)
	for allowed, want := range map[string]string{"": "bb", "a": "bb", "b": "aa", "ab": ""} {
		isAllowed := func(_ *judge.Finding, x recent.Attempt) bool { return strings.Contains(allowed, x.Topic) }
		got := ""
		for _, f := range judge.WithoutAllowed(append(r.lossNotes(), r.filterNotes()...), isAllowed) {
			got += f.Topic
		}
		if got != want {
			t.Errorf("with %q allowed: got the topic and the filter %q, want %q", allowed, got, want)
		}
	}
}
