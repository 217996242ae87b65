//go:build machine

package machine

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

var cuts = flag.Int("cuts", 12, "how often TestCluster cuts the power")

const (
	recoveryLimit = 5 * time.Minute
	// Messages have payloadBytes, so that the log often begins a new file. Some have largeBytes, and travel in parts.
	payloadBytes, largeBytes = 8 << 10, 200 << 10
)

// TestCluster cuts the power of one, two and all three nodes in turn, while clients on the host publish numbered
// messages. One reader stays connected. Another comes only after each recovery, so its messages must outlast the cut.
// The test does not run beside the others.
func TestCluster(t *testing.T) {
	if inside := isolate(t); !inside {
		return
	}
	l := &ledger{t: t, nodes: newNodes(t), got: map[string]int{}, logFiles: map[string]bool{}}
	for _, n := range l.nodes {
		n.powerOn(l.watch)
	}
	l.await("the user", func() bool { return l.password != "" })
	l.awaitReady()
	l.reader("present")
	must(t, l.reader("absent").Disconnect(t.Context()))
	load, stop := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	defer publishers.Wait()
	defer stop()
	for i := range l.nodes {
		c := l.connect(client.Options{ClientID: fmt.Sprint("publisher", i)}, i)
		publishers.Go(func() { l.publish(load, c, i) })
	}
	random := rand.New(rand.NewPCG(1, 0))
	for cut := range *cuts {
		goal := len(l.promised()) + 30 + random.IntN(30)
		l.await("new acknowledgements", func() bool { return len(l.acknowledged) >= goal })
		began := time.Now()
		victims := random.Perm(3)[:1+cut%3]
		for _, i := range victims {
			l.nodes[i].cutPower()
		}
		for _, i := range victims {
			l.nodes[i].running.Wait()
			l.nodes[i].powerOn(l.watch)
		}
		l.awaitReady()
		took := time.Since(began).Round(time.Second)
		t.Logf("cut %d, of %d nodes: ready after %v; all %d messages have arrived", cut+1, len(victims), took, l.compare())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Logf("the nodes have started from %d different files of the log", len(l.logFiles))
	if len(l.logFiles) < 2 {
		t.Error("the log has begun no new file")
	}
}

// ledger accounts for the messages outside the guests.
type ledger struct {
	t     *testing.T
	nodes []*node

	mu           sync.Mutex
	password     string
	logFiles     map[string]bool
	acknowledged []string       // the numbers of messages
	got          map[string]int // by reader and number
}

// watch reads a line of a console.
func (l *ledger) watch(line string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch word, rest, _ := strings.Cut(line, " "); {
	case word == "password":
		l.password = rest
	case word == "log-file":
		l.logFiles[rest] = true
	case strings.Contains(line, "corrupt"):
		l.t.Errorf("a node has logged: %s", line)
	}
}

// await waits for a condition, which it checks with mu held.
func (l *ledger) await(what string, holds func() bool) {
	l.t.Helper()
	wait.Within(l.t, recoveryLimit, what, func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return holds()
	})
}

func (l *ledger) awaitReady() {
	for _, n := range l.nodes {
		wait.Within(l.t, recoveryLimit, n.address+" is ready", n.isReady)
	}
}

// connect returns a client with a durable session, which prefers the given node.
func (l *ledger) connect(o client.Options, first int) *client.Client {
	for i := range l.nodes {
		o.Servers = append(o.Servers, "mqtts://"+l.nodes[(first+i)%len(l.nodes)].address+":8883")
	}
	o.Username = "ledger"
	o.Password = []byte(l.password)
	o.TLS = anyCertificate()
	o.SessionExpiry = 24 * time.Hour
	o.RetryConnect = true
	o.ConnectTimeout = 5 * time.Second
	o.MaxBackoff = time.Second
	o.Log = slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithTimeout(l.t.Context(), recoveryLimit)
	defer cancel()
	c, err := client.New(o)
	must(l.t, err)
	must(l.t, c.Connect(ctx))
	l.t.Cleanup(func() { _ = c.Close() })
	return c
}

// reader connects a subscriber. The absent one takes QoS 1, because each of its visits is a new program.
func (l *ledger) reader(name string) *client.Client {
	note := func(m *client.Received) {
		number, _, _ := strings.Cut(string(m.Payload), " ")
		l.mu.Lock()
		defer l.mu.Unlock()
		l.got[name+number]++
		if m.QoS == 2 && l.got[name+number] > 1 {
			l.t.Errorf("message %s has arrived twice with QoS 2", number)
		}
	}
	c := l.connect(client.Options{ClientID: name, OnMessage: note}, 0)
	_, err := c.Subscribe(l.t.Context(), note, client.Filter("ledger/#", map[string]packet.QoS{"present": 2, "absent": 1}[name]))
	must(l.t, err)
	return c
}

func (l *ledger) publish(ctx context.Context, c *client.Client, publisher int) {
	for i := 1; ctx.Err() == nil; i++ {
		number := fmt.Sprint(publisher, "-", i)
		m := &client.Message{Topic: fmt.Sprint("ledger/", publisher), QoS: packet.QoS(2 - publisher%2), Payload: make([]byte, payloadBytes)}
		if i%100 == 0 {
			m.Payload = make([]byte, largeBytes)
		}
		copy(m.Payload, number+" ")
		_, err := c.Publish(ctx, m)
		if err != nil {
			if ctx.Err() == nil {
				l.t.Errorf("publish %s: %v", number, err)
			}
			return
		}
		l.mu.Lock()
		l.acknowledged = append(l.acknowledged, number)
		l.mu.Unlock()
		time.Sleep(150 * time.Millisecond) // a booting guest needs the processor
	}
}

func (l *ledger) promised() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.acknowledged)
}

// compare waits until both readers have all messages that are acknowledged by now, and returns their number.
func (l *ledger) compare() int {
	promised := l.promised()
	absent := l.reader("absent")
	defer absent.Close()
	for _, reader := range []string{"present", "absent"} {
		for _, number := range promised {
			l.await("message "+number+" at the reader "+reader, func() bool { return l.got[reader+number] > 0 })
		}
	}
	return len(promised)
}
