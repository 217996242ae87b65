//go:build unix

package stories

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator invents a story. Each story uses only some of the features, so that those meet often.
type generator struct {
	*rand.Rand
	uses    map[string]bool
	clients []string
	topics  []string
	filters []string
	held    map[string][]string // the filters that each client has subscribed to
	denied  []string
	full    bool
}

var features = strings.Fields("v3 shared retain will expiry hold queue qos0 large rules disk restart kill batch options bytes slow")

// themes are features that often fail together. A story has one of them besides its random features.
var themes = []string{
	"", "", "shared hold", "shared rules restart", "queue expiry", "queue rules restart", "retain hold", "will disk", "qos0 large",
	"hold restart kill", "bytes large", "burst slow",
}

func generate(seed uint64) story {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 28)), uses: map[string]bool{}, held: map[string][]string{}}
	for _, f := range features {
		g.uses[f] = g.IntN(5) < 2
	}
	for f := range strings.FieldsSeq(pick(g, themes...)) {
		g.uses[f] = true
	}
	if g.uses["burst"] { // a step may then take many seconds, in which the model could not place a deadline
		g.uses["queue"] = false
		g.uses["expiry"] = false
		g.uses["will"] = false
	}
	g.clients = []string{"a", "b", "c", "d"}[:2+g.IntN(3)]
	g.topics = []string{"t/1", "t/2", "u"}[:1+g.IntN(3)]
	g.filters = append([]string{"t/+", "#"}, g.topics...)
	s := story{g.settings()}
	for _, c := range g.clients {
		s = append(s, g.connect(c), c+" "+g.subscribe(c))
		if g.uses["shared"] && g.IntN(2) == 0 {
			s = append(s, c+" "+g.subscribe(c))
		}
		if g.uses["rules"] && g.IntN(3) == 0 {
			s = append(s, g.rule(c))
		}
		if g.uses["hold"] && g.IntN(3) == 0 {
			s = append(s, c+" hold")
		}
		if g.uses["slow"] && g.IntN(2) == 0 {
			s = append(s, c+" slow")
		}
	}
	for n := len(s) + 8 + g.IntN(25); len(s) < n; {
		if line := g.event(pick(g, g.clients...)); line != "" {
			s = append(s, line)
			s = append(s, g.lateAcks(line)...)
		}
	}
	s[0] += g.maybe("", 50, "unobserved")
	s = g.addQuotas(s)
	s = g.withWithdrawals(s)
	s = g.withTracking(s)
	for i := range s {
		s[i] = format(parse(s[i]))
	}
	return s
}

// lateAcks often follows a restart with a new message, and with acknowledgements for old ones.
func (g *generator) lateAcks(line string) []string {
	restarts := strings.HasPrefix(line, "restart") || strings.HasPrefix(line, "kill")
	if !restarts || !g.uses["hold"] || g.IntN(3) == 0 {
		return nil
	}
	return []string{"p " + g.publish(), pick(g, g.clients...) + " ack late"}
}

func pick[T any](g *generator, among ...T) T { return among[g.IntN(len(among))] }

// maybe returns one of the texts in percent of the calls, if the story uses the feature. All stories use "".
func (g *generator) maybe(feature string, percent int, texts ...string) string {
	if (feature != "" && !g.uses[feature]) || g.IntN(100) >= percent {
		return ""
	}
	return " " + pick(g, texts...)
}

func (g *generator) qos() string { return pick(g, "", " qos=1", " qos=1", " qos=2") }

func (g *generator) settings() string {
	limits := g.maybe("burst", 100, "rate=10 queue=20") + g.maybe("bytes", 100, "bytes=12000", "bytes=30000") +
		g.maybe("queue", 100, "queue=1", "queue=2", "queue=4")
	return "set" + limits + g.maybe("queue", 66, "policy=drop_new", "policy=refuse") +
		g.maybe("qos0", 100, "qos0") + g.maybe("shared", 75, "shared=random", "shared=sticky", "shared=least_inflight") +
		g.maybe("large", 100, "outbound=8000") + g.maybe("rules", 60, "filter")
}

// event returns a line, or "" if it has chosen a feature that the story does not use.
func (g *generator) event(c string) string {
	switch n := g.IntN(100); {
	case n < 8 && g.uses["burst"]:
		return "p pub " + pick(g, g.topics...) + pick(g, " qos=1", " qos=2") + g.maybe("bytes", 70, "size=1000") + " times=50"
	case n < 28:
		return pick(g, c, "p", "p") + " " + g.publish()
	case n < 36:
		return c + " " + g.subscribe(c)
	case n < 40:
		return c + " " + g.unsubscribe(c)
	case n < 50:
		return g.connect(c)
	case n < 60:
		return c + pick(g, " drop", " drop", " disconnect", " disconnect"+g.maybe("will", 50, "will"))
	case n < 61:
		return g.connect("p")
	case n < 65 && g.uses["large"]:
		return c + pick(g, " stall", " stall", " read")
	case n < 72 && g.uses["hold"]:
		return c + pick(g, " hold", " hold", " hold", " ack", " ack one", " ack late")
	case n >= 72 && n < 76 && g.uses["batch"]:
		return g.batch(c)
	case n >= 76 && n < 78 && g.uses["batch"]:
		return c + " sub " + pick(g, g.held[c]...) + g.qos() + " amid=" + pick(g, g.topics...)
	case n >= 78 && n < 84 && g.uses["rules"]:
		return g.rule(c)
	case n >= 84 && n < 87 && g.uses["disk"]:
		g.full = !g.full
		return map[bool]string{true: "disk full", false: "disk free"}[g.full]
	case n >= 87 && n < 90 && g.uses["restart"]:
		return "restart" + g.maybe("", 70, "node=1", "node=2", "node=3")
	case n >= 90 && n < 93 && g.uses["kill"]:
		return "kill" + g.maybe("", 70, "node=1", "node=2", "node=3") + g.maybe("", 20, "down=12")
	case n >= 93 && (g.uses["expiry"] || g.uses["will"]):
		return pick(g, "wait 1", "wait 5", "wait 5", "wait 10")
	}
	return ""
}

func (g *generator) connect(c string) string {
	line := c + " connect" + g.maybe("v3", 30, "v3") + g.maybe("expiry", 25, "keep=3", "keep=8")
	if !strings.Contains(line, "keep") {
		line += g.maybe("", 75, "keep=3600")
	}
	window := cmp.Or(g.maybe("hold", 70, "window=1", "window=2"), g.maybe("slow", 80, "window=4"))
	line += g.maybe("", 12, "clean") + window + g.maybe("", 66, "node=2", "node=3")
	if will := g.maybe("will", 60, "will="+pick(g, g.topics...)); will != "" {
		line += will + g.qos() + g.maybe("retain", 40, "retain") + g.maybe("", 40, "delay=3", "delay=8")
	}
	return line
}

func (g *generator) publish() string {
	qos := g.qos()
	if g.uses["burst"] { // only an answer shows that a publisher has stopped waiting
		qos = cmp.Or(qos, " qos=1")
	}
	line := "pub " + pick(g, g.topics...) + qos
	if retain := g.maybe("retain", 45, "retain"); retain != "" {
		line += retain + g.maybe("", 12, "empty")
	}
	return line + g.maybe("expiry", 40, "expiry=3", "expiry=8") + g.size() +
		g.maybe("", 25, "times=2", "times=3", "times=5")
}

func (g *generator) size() string {
	return cmp.Or(g.maybe("large", 35, "size=20000", "size=5000"), g.maybe("bytes", 60, "size=3000", "size=5000"))
}

func (g *generator) subscribe(c string) string {
	filter := strings.TrimSpace(g.maybe("shared", 65, "$share/g/", "$share/g/", "$share/h/"))
	if filter == "" {
		filter = pick(g, g.filters...)
	} else {
		filter += pick(g, "t/1", "#", "#")
	}
	if len(g.held[c]) > 0 && g.IntN(3) == 0 {
		filter = pick(g, g.held[c]...)
	}
	g.held[c] = append(g.held[c], filter)
	return "sub " + filter + g.qos() + g.maybe("options", 20, "nolocal") + g.maybe("options", 30, "rap") +
		g.maybe("options", 30, "rh=1", "rh=2")
}

func (g *generator) unsubscribe(c string) string { return "unsub " + pick(g, g.held[c]...) }

func (g *generator) batch(c string) string {
	var packets []string
	for range 2 + g.IntN(4) {
		switch n := g.IntN(10); {
		case n < 6:
			packets = append(packets, g.publish())
		case n < 9:
			packets = append(packets, g.subscribe(c))
		default:
			packets = append(packets, g.unsubscribe(c))
		}
	}
	return c + " " + strings.Join(packets, "; ")
}

func (g *generator) rule(c string) string {
	if len(g.denied) > 0 && g.IntN(3) == 0 {
		i := g.IntN(len(g.denied))
		rule := g.denied[i]
		g.denied = slices.Delete(g.denied, i, i+1)
		return "allow " + rule
	}
	g.denied = append(g.denied, fmt.Sprint(c, pick(g, " read ", " read ", " read ", " write "), pick(g, g.topics...)))
	return "deny " + g.denied[len(g.denied)-1]
}
