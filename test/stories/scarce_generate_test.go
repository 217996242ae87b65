//go:build unix

package stories

import (
	"fmt"
	"math/rand/v2"
	"regexp"
)

var smallerPicture = regexp.MustCompile(`size=(5000|60000|300000)\b`)

// generateScarce invents a story in which cameras send more pictures than disk and memory can hold, and viewers hang.
// The bystanders are a recorder of everything, a display that pauses, and a sleeper for which commands wait. The
// publishers avoid node 3, whose disk may be short.
func generateScarce(seed uint64) story {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 70))}
	s := story{
		fmt.Sprint("set disk=", pick(g, 128, 256, 512), g.maybe("", 20, "policy=drop_new"), g.maybe("", 50, "unobserved")),
		"recorder connect" + g.maybe("", 70, "keep=3600") + g.node(), "recorder sub #" + pick(g, " qos=1", " qos=2"),
		"display connect" + g.maybe("", 30, "keep=3600") + g.maybe("", 50, "window=10") + g.node(), "display sub state qos=1",
		"sleeper connect keep=3600" + g.node(), "sleeper sub command" + pick(g, " qos=1", " qos=2"), "sleeper drop",
		"sensor connect" + g.maybe("", 50, "node=2"), "camera connect" + g.maybe("", 50, "node=2"),
	}
	for i := range pick(g, 2, 5, 5, 10, 40) {
		g.clients = append(g.clients, fmt.Sprint("viewer", i))
	}
	for i := range pick(g, 1, 3, len(g.clients)) {
		g.topics = append(g.topics, fmt.Sprint("picture/", i))
	}
	durable := pick(g, 0, 50, 100)
	for i, c := range g.clients {
		connect := c + " connect" + g.maybe("", 30, "v3") + g.maybe("", durable, "keep=3600") + g.maybe("", 30, "window=2") + g.node()
		filter := pick(g, g.topics[i%len(g.topics)], g.topics[i%len(g.topics)], g.topics[i%len(g.topics)], "#")
		s = append(s, connect, c+" sub "+filter+g.qos(), c+pick(g, " stall", " hold"))
	}
	for range 30 + g.IntN(60) {
		s = append(s, g.scarceEvent())
	}
	if g.IntN(4) == 0 { // limits that count only topics and payloads do not see these bytes
		for i := range s {
			s[i] = smallerPicture.ReplaceAllString(s[i], "$0 properties")
		}
	}
	return s
}

func (g *generator) node() string { return g.maybe("", 66, "node=2", "node=3") }

func (g *generator) scarceEvent() string {
	switch n := g.IntN(100); {
	case n < 45:
		sizes := []string{"5000 times=200", "60000 times=40", "300000 times=12", "1048576", "1048576 times=3", "1048576 times=12"}
		picture := "camera pub " + pick(g, g.topics...) + g.qos() + " size=" + pick(g, sizes...)
		return picture + pick(g, "", "; pub command qos=1 size=20")
	case n < 47:
		return "camera pub " + pick(g, g.topics...) + " qos=1 size=3000000" // too large to store
	case n < 62:
		return "sensor pub state" + g.qos() + g.maybe("", 20, "retain") + " size=100" + pick(g, "", " times=20", " times=1000")
	case n < 70:
		return "display" + pick(g, " stall", " hold", " read")
	case n < 74:
		return "sleeper" + pick(g, " read", " drop", " drop")
	case n < 88:
		return pick(g, g.clients...) + pick(g, " stall", " hold", " drop", " drop", " read")
	case n < 92:
		return pick(g, "disk full", "disk full", "disk free")
	case n < 95:
		return pick(g, "restart", "kill") + g.maybe("", 70, "node=1", "node=2", "node=3")
	}
	return pick(g, "wait 1", "wait 5", "wait 70", "return")
}
