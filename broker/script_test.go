package broker

import (
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the expected output of testdata/script")

// TestScripts runs testdata/script/*.txt on memory, on disk and on three nodes. Lines that begin with a letter are
// commands, which are the methods of script. Lines that begin with two spaces are what the clients received after a
// command. The rest is comment.
//
// Where a cluster may answer differently, the line "  in a cluster, because REASON:" follows, and then all that the
// clients receive there. If only the order is open, "  in a cluster in any order, because REASON" is enough. The flag
// -rewrite leaves these lines as they are.
func TestScripts(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/script/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			if *rewrite {
				rewriteScript(t, file)
			}
			for _, on := range scriptSetups() {
				t.Run(on.name, func(t *testing.T) {
					t.Parallel()
					if on.nodes == 0 {
						checkScript(t, file, on)
					} else {
						synctest.Test(t, func(t *testing.T) { checkScript(t, file, on) })
					}
				})
			}
		})
	}
}

// setup is what a script runs on.
type setup struct {
	name string
	io   string
	// If seed is not 0, the store answers late and in random order, so that the packets after a command may come in
	// another order.
	seed uint64
	// nodes is the number of brokers with a disk, which run in a bubble; see script_bubble_test.go. 0: one broker with
	// memory and sockets.
	nodes int
	// roaming clients connect to another node each time. Others return to their first one.
	roaming bool
}

func scriptSetups() []setup {
	all := []setup{
		{name: "reactor", io: "reactor"},
		{name: "goroutine", io: "goroutine"},
		{name: "disk", io: "goroutine", nodes: 1},
		{name: "cluster", io: "goroutine", nodes: 3},
		{name: "roaming", io: "goroutine", nodes: 3, roaming: true},
	}
	for n := range uint64(need.Sample(5)) {
		all = append(all, setup{name: fmt.Sprint("late", n), io: "goroutine", seed: n + 1})
	}
	return all
}

// scriptStep is a command or a comment, with the indented lines after it.
type scriptStep struct {
	number    int
	text      string
	want      []string
	inCluster []string // the line with the reason, and what a cluster sends instead; nil: the same
}

const (
	otherInCluster    = "in a cluster, because "
	anyOrderInCluster = "in a cluster in any order, because "
)

func readScript(t *testing.T, file string) (steps []scriptStep) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for n, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		output, indented := strings.CutPrefix(line, "  ")
		if !indented || n == 0 {
			steps = append(steps, scriptStep{number: n + 1, text: line})
			continue
		}
		last := &steps[len(steps)-1]
		if last.inCluster != nil || strings.HasPrefix(output, otherInCluster) || strings.HasPrefix(output, anyOrderInCluster) {
			last.inCluster = append(last.inCluster, output)
		} else {
			last.want = append(last.want, output)
		}
	}
	return steps
}

func checkScript(t *testing.T, file string, on setup) {
	s := newScript(t, on)
	for _, step := range readScript(t, file) {
		got := s.run(file, step)
		want := step.want
		anyOrder := on.seed != 0
		switch {
		case on.nodes <= 1 || step.inCluster == nil:
		case strings.HasPrefix(step.inCluster[0], anyOrderInCluster):
			anyOrder = true
		case slices.Equal(step.inCluster[1:], want):
			t.Errorf("%s: the lines for a cluster do not differ", s.line)
		default:
			want = step.inCluster[1:]
		}
		if anyOrder {
			slices.Sort(got)
			slices.Sort(want)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got\n%swant\n%s", s.line, indented(got), indented(want))
		}
	}
}

func rewriteScript(t *testing.T, file string) {
	s := newScript(t, setup{io: "goroutine"})
	text := ""
	for _, step := range readScript(t, file) {
		text += step.text + "\n" + indented(s.run(file, step)) + indented(step.inCluster)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func indented(lines []string) (text string) {
	for _, l := range lines {
		text += "  " + l + "\n"
	}
	return text
}

// script is a broker or a cluster with named clients.
type script struct {
	t     *testing.T
	on    setup
	line  string
	o     Options
	nodes []*running // started by the first command after the options
	peers map[string]*peer
	order []string
	late  *storetest.Engine // nil: the store answers immediately
	pipes *pipes            // nil: the clients have sockets
}

func newScript(t *testing.T, on setup) *script {
	s := &script{t: t, on: on, peers: map[string]*peer{}, o: Options{IO: on.io, SysInterval: -1, TopicAliasOutbound: -1}}
	if on.seed != 0 {
		s.o.wrapStore = func(e store.Engine) store.Engine {
			s.late = storetest.Async(e, on.seed)
			return s.late
		}
	}
	return s
}

// run runs a step, and returns what the clients received.
func (s *script) run(file string, step scriptStep) (out []string) {
	s.line = fmt.Sprintf("%s:%d: %s", file, step.number, step.text)
	if step.text == "" || step.text[0] < 'a' || step.text[0] > 'z' {
		return nil
	}
	s.do(strings.Fields(step.text))
	got := map[string][]string{}
	if s.pipes != nil {
		s.settleBubble(got)
	} else {
		s.settle(got)
	}
	for _, name := range s.order {
		out = append(out, got[name]...)
	}
	s.order = slices.DeleteFunc(s.order, func(name string) bool { return s.peers[name] == nil })
	return out
}

// start starts the brokers, and stops their clocks.
func (s *script) start() {
	if s.on.nodes == 0 {
		s.nodes = []*running{start(s.t, s.o)}
	} else {
		s.startInBubble()
	}
	for _, b := range s.nodes {
		b.testNow.Store(b.now())
	}
}

func (s *script) fatalf(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s: %s", s.line, fmt.Sprintf(format, args...))
}

// words are the arguments of a command: plain ones, and key=value.
type words struct {
	s     *script
	plain []string
	named map[string]string
}

func (s *script) words(in []string) *words {
	w := &words{s: s, named: map[string]string{}}
	for _, x := range in {
		if k, v, ok := strings.Cut(x, "="); ok {
			w.named[k] = v
		} else {
			w.plain = append(w.plain, x)
		}
	}
	return w
}

func (w *words) num(name string, or int) int {
	v, ok := w.named[name]
	if !ok {
		return or
	}
	n, err := strconv.ParseUint(v, 0, 32)
	if err != nil {
		w.s.fatalf("%s: %v", name, err)
	}
	return int(n)
}

func (w *words) has(flag string) bool { return slices.Contains(w.plain, flag) }

// do runs one command.
func (s *script) do(f []string) {
	w := s.words(f[1:])
	if f[0] == "options" {
		s.options(w)
		return
	}
	if s.nodes == nil {
		s.start()
	}
	if f[0] == "advance" {
		d, err := time.ParseDuration(w.plain[0])
		if err != nil {
			s.fatalf("%v", err)
		}
		s.advance(d)
		return
	}
	name := w.plain[0]
	w.plain = w.plain[1:]
	if f[0] == "connect" {
		s.connect(name, w)
		return
	}
	p := s.peers[name]
	if p == nil {
		s.fatalf("%s is not connected", name)
	}
	code := packet.Reason(w.num("code", 0))
	id := uint16(w.num("id", 1))
	switch f[0] {
	case "publish":
		s.publish(p, w)
	case "subscribe":
		x := &packet.Subscribe{ID: id, SubID: uint32(w.num("sub", 0))}
		o := packet.SubOptions(w.num("q", 0) | w.num("handling", 0)<<packet.RetainHandlingShift)
		if _, ok := w.named["nolocal"]; ok {
			o |= packet.NoLocal
		}
		if _, ok := w.named["published"]; ok {
			o |= packet.RetainAsPublished
		}
		for _, filter := range w.plain {
			x.Filters = append(x.Filters, packet.Subscription{Filter: filter, Options: o})
		}
		p.send(x)
	case "unsubscribe":
		p.send(&packet.Unsubscribe{ID: id, Filters: w.plain})
	case "puback":
		p.send(&packet.Ack{Kind: packet.PUBACK, ID: id, Code: code})
	case "pubrec":
		p.send(&packet.Ack{Kind: packet.PUBREC, ID: id, Code: code})
	case "pubrel":
		p.send(&packet.Ack{Kind: packet.PUBREL, ID: id, Code: code})
	case "pubcomp":
		p.send(&packet.Ack{Kind: packet.PUBCOMP, ID: id, Code: code})
	case "disconnect":
		d := &packet.Disconnect{Code: code}
		if _, ok := w.named["expiry"]; ok {
			d.SessionExpiry = uint32(w.num("expiry", 0))
			d.HasSessionExpiry = true
		}
		p.send(d)
	case "drop":
		p.c.Close()
		delete(s.peers, name)
		if s.pipes == nil {
			s.left()
		}
	case "raw":
		b, err := hex.DecodeString(strings.Join(w.plain, ""))
		if err != nil {
			s.fatalf("%v", err)
		}
		p.raw(b)
	case "kick":
		if !s.nodes[0].Disconnect(name, code) {
			s.fatalf("not connected")
		}
	default:
		s.fatalf("no such command")
	}
}

// left waits until the broker has no more connections than there are peers.
func (s *script) left() {
	wait.Until(s.t, "connection gone", func() bool { return s.nodes[0].Stats().Connected <= int64(len(s.peers)) })
}

func (s *script) options(w *words) {
	o := &s.o
	o.Queue.MaxMessages = w.num("queue", 0)
	o.MaxInflight = uint16(w.num("inflight", 0))
	o.ReceiveMaximum = uint16(w.num("receive", 0))
	o.TopicAliasOutbound = w.num("alias", 0) - 1
	o.MaxKeepAlive = uint16(w.num("alive", 0))
	o.MaxSessionExpiry = uint32(w.num("expiry", 0))
	o.MaxPacketSize = w.num("size", 0)
	o.ResponseInformation = w.named["response"]
	o.Queue.QoS0 = w.has("qos0")
	o.Retain.Disabled, o.NoShared = w.has("noretain"), w.has("noshared")
	switch w.named["policy"] {
	case "refuse":
		o.Queue.Policy = Refuse
	case "new":
		o.Queue.Policy = DropNew
	}
}

func (s *script) connect(name string, w *words) {
	c := packet.Connect{Version: packet.Version(w.num("v", 5)), ClientID: name, CleanStart: w.has("clean"),
		RequestProblemInfo: !w.has("noproblem"),
		KeepAlive:          uint16(w.num("alive", 0)), SessionExpiry: uint32(w.num("expiry", 0)), ReceiveMax: uint16(w.num("rm", 0)),
		MaxPacket: uint32(w.num("max", 0)), AliasMax: uint16(w.num("alias", 0)), RequestResponseInfo: w.has("response")}
	if id, ok := w.named["as"]; ok {
		c.ClientID = id
	}
	if w.has("leaf") {
		c.User = []packet.UserProperty{{Key: "myelin", Value: "leaf"}}
	}
	if m, ok := w.named["method"]; ok {
		c.AuthMethod = m
		c.HasAuthMethod = true
	}
	if topic, ok := w.named["will"]; ok {
		c.Will = &packet.Will{Message: packet.Message{Topic: topic, Payload: []byte(w.named["p"]),
			QoS: packet.QoS(w.num("wq", 0)), Retain: w.has("wretain")},
			Delay: uint32(w.num("delay", 0))}
	}
	var p *peer
	if s.pipes != nil {
		p = s.dialInBubble(name, c.Version)
	} else {
		p = s.nodes[0].dial(c.Version)
	}
	if old := s.peers[name]; old == nil {
		s.order = append(s.order, name)
	} else {
		s.peers["old "+name] = old
		s.order = append(s.order, "old "+name)
	}
	s.peers[name] = p
	p.send(&c)
}

func (s *script) publish(p *peer, w *words) {
	q := packet.QoS(w.num("q", 0))
	m := packet.Message{Topic: w.plain[0], QoS: q, Retain: w.has("retain"), Payload: []byte(w.named["p"])}
	if _, ok := w.named["expiry"]; ok {
		m.Expiry = uint32(w.num("expiry", 0))
		m.HasExpiry = true
	}
	if v, ok := w.named["user"]; ok {
		for _, kv := range strings.Split(v, ",") {
			m.User = append(m.User, packet.UserProperty{Key: kv, Value: kv})
		}
	}
	x, err := packet.NewPublish(&m, 0)
	if err != nil {
		s.fatalf("%v", err)
	}
	o := packet.PublishOpts{QoS: q, Retain: m.Retain, Dup: w.has("dup"), Alias: uint16(w.num("alias", 0)),
		OmitTopic: w.has("omit"), Expiry: m.Expiry}
	if q > 0 {
		o.ID = uint16(w.num("id", 1))
	}
	if n := w.num("sub", 0); n > 0 {
		o.SubIDs = []uint32{uint32(n)}
	}
	p.raw(packet.AppendPublish(nil, x, p.v, o))
}

// advance moves the clocks of the brokers, and does what is due.
func (s *script) advance(d time.Duration) {
	for _, b := range s.nodes {
		b.testNow.Add(int64(d))
	}
	for _, b := range s.nodes {
		b.scanDeadlines()
		for x, _ := b.expirer.next(b.now()); x != nil; x, _ = b.expirer.next(b.now()) {
			b.expire(x)
		}
	}
}

// settle waits until nothing is in progress, and records what the clients received. Loops wake each other, so an
// answered ping alone proves nothing: no connection may have a pending signal before and after a round of pings.
func (s *script) settle(got map[string][]string) {
	s.ping(got) // the broker has read the command by now
	// quiet does not see a connection that is being handled, but ping waits for it. After two rounds without any event,
	// nothing is left, and no connection has passed work to one that was checked before.
	for still := 0; still < 2; still++ {
		wait.Until(s.t, "quiet", s.quiet)
		made := s.made()
		if s.ping(got) || !s.quiet() || s.made() != made {
			still = -1
		}
	}
}

// quiet reports whether nothing is in progress in the broker.
func (s *script) quiet() bool {
	return s.nodes == nil || ((s.late == nil || s.late.Idle()) && s.nodes[0].quiet())
}

// made returns the number of late answers of the store.
func (s *script) made() uint64 {
	if s.late == nil {
		return 0
	}
	return s.late.Made()
}

// ping sends a ping from every client, and records what comes before the answers.
func (s *script) ping(got map[string][]string) (news bool) {
	for _, name := range s.order {
		p := s.peers[name]
		if p == nil {
			continue
		}
		p.c.Write((&packet.Pingreq{}).Append(nil, p.v))
		for {
			x, err := p.read()
			if err != nil {
				got[name] = append(got[name], name+": "+err.Error())
				delete(s.peers, name)
				p.c.Close()
				s.left()
				news = true
				break
			}
			if x.Type() == packet.PINGRESP {
				break
			}
			got[name] = append(got[name], name+": "+describe(x))
			news = true
		}
	}
	return news
}

// describe returns a packet as text, with the payload of a PUBLISH.
func describe(x packet.Packet) string {
	if p, ok := x.(*packet.Publish); ok && len(p.Payload()) > 0 {
		return fmt.Sprintf("%v %q", x, p.Payload())
	}
	if a, ok := x.(*packet.Connack); ok {
		a.User = nil // a leaf gets the broker's random identity
	}
	if a, ok := x.(*packet.Connack); ok && a.AssignedClientID != "" {
		a.AssignedClientID = "*"
	}
	return fmt.Sprint(x)
}
