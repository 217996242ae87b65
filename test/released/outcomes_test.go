//go:build unix

package released

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// outcomesKeep is the longest time for which a broker can keep final outcomes. After that, only a dump shows those of
// an archive.
const outcomesKeep = 365 * 24 * time.Hour

var outcomeQuestions = []string{"message tracked --json --limit 0", "message outcomes --json --limit 0"}

// TestOutcomesOfBroker opens a broker with tracked messages in each state, and with a copy of a message for each
// subscription identifier.
func TestOutcomesOfBroker(t *testing.T) {
	forReleasesFrom(t, "929f621f", "broker-outcomes", writeBrokerOutcomes, checkBrokerOutcomes)
}

func (s *site) serveTracking() *server { return s.serve("data", configFlags("")...).listening() }

func writeBrokerOutcomes(s *site) {
	s.configureTracking()
	b := s.serveTracking()
	writeOutcomes(b, b.visit("from"), early)
	b.end(syscall.SIGTERM)

	b = s.serveTracking()
	writeOutcomes(b, b.visit("from"), late)
	b.noteAnswers(outcomeQuestions)
	b.end(syscall.SIGKILL)
}

func checkBrokerOutcomes(s *site) {
	s.checkDumpedOutcomes("data")
	b := s.serveTracking()
	checkOutcomes(b, b.visit("from"))
}

// TestOutcomesOfCluster opens three nodes with the same messages, which need format 15. The second node has the late
// round only in the log.
func TestOutcomesOfCluster(t *testing.T) {
	need.Long(t)
	forReleasesFrom(t, "929f621f", "cluster-outcomes", writeClusterOutcomes, checkClusterOutcomes)
}

func writeClusterOutcomes(s *site) {
	s.run("cluster", "secret", "secret")
	s.notes.Nodes = s.nodeAddresses()
	s.configureTracking()
	nodes := s.serveNodes(s.notes.Nodes, configFlags)
	time.Sleep(3 * time.Second) // for the nodes to agree on the format
	from := nodes[2].visit("from")
	writeOutcomes(nodes[0], from, early)
	time.Sleep(3 * time.Second) // for a checkpoint
	from.publish(retained("change", 1, "for the next checkpoint"))
	s.awaitCheckpoint("n2")
	writeOutcomes(nodes[0], from, late)
	nodes[1].noteAnswers(outcomeQuestions)
	nodes[1].end(syscall.SIGKILL)
	nodes[0].end(syscall.SIGKILL)
	nodes[2].end(syscall.SIGKILL)
	state := s.state("n2")
	if !bytes.Contains(state, []byte(commandTopic(early, "waiting"))) {
		s.Fatal("the checkpoint of n2 lacks the early round: record again")
	}
	if bytes.Contains(state, []byte(commandTopic(late, "waiting"))) {
		s.Fatal("the checkpoint of n2 has the late round: record again")
	}
}

func checkClusterOutcomes(s *site) {
	nodes := s.serveNodes(s.moveNodes(), configFlags)
	s.run("ctl", "cluster", "verify", "--data", "n1/data")
	checkOutcomes(nodes[1], nodes[0].visit("from"))
	s.run("ctl", "cluster", "verify", "--data", "n1/data")
}

// configureTracking writes a configuration that tracks commands, and keeps their outcomes for outcomesKeep.
func (s *site) configureTracking() {
	s.write("myelin.yaml", fmt.Appendf(nil, "messages: [{topics: [+/commands/#], track: true}]\noutcomes: {keep: %s}\n", outcomesKeep))
}

func commandTopic(round, name string) string { return round + "/commands/" + name }

func trackedCommand(round, name string) packet.Message {
	m := message(commandTopic(round, name), 1, "do it")
	m.Correlation = []byte(name)
	return m
}

func retainedCommand(round string) packet.Message {
	return retained(commandTopic(round, "retained"), 1, "do it later")
}

// writeOutcomes leaves a command in each state. The one that waits has two copies, because the subscriptions of its
// recipient overlap.
func writeOutcomes(b *server, from conn, round string) {
	online := b.connect(durable(round+"-online")).subscribe(round+"/commands/answered/+", 1, 0)
	online.subscribe(commandTopic(round, "sent"), 0, 0)
	from.publish(trackedCommand(round, "answered/well"))
	online.ack(packet.PUBACK, online.next().ID)
	from.publish(trackedCommand(round, "answered/badly"))
	b.must(online.Send(b.Context(), &packet.Ack{Kind: packet.PUBACK, ID: online.next().ID, Code: packet.NotAuthorized}))
	from.publish(trackedCommand(round, "sent"))
	online.next()
	online.leave(0)

	offline := b.connect(durable(round + "-offline")).marked()
	offline.subscribe(commandTopic(round, "waiting"), 1, 1).subscribe(round+"/+/waiting", 1, 2)
	offline.subscribe(commandTopic(round, "withdrawn"), 1, 0).leave(0)
	from.publish(trackedCommand(round, "withdrawn"), trackedCommand(round, "waiting"), retainedCommand(round))
	b.ctl("message", "withdraw", "--filter", commandTopic(round, "withdrawn"))

	b.awaitOutcomes(round+"/commands/#", "acknowledged", "dropped", "rejected", "sent", "unmatched", "waiting")
}

func checkOutcomes(b *server, from conn) {
	areKept := time.Since(b.notes.Time) < outcomesKeep-time.Hour
	if areKept {
		b.checkAnswers(outcomeQuestions)
	}
	for _, round := range []string{early, late} {
		waiting := []packet.Message{trackedCommand(round, "waiting")}
		b.resume(durable(round+"-offline")).expect(from, append(through(waiting, 1), through(waiting, 2)...)...)
		b.awaitOutcomes(commandTopic(round, "waiting"), "acknowledged")

		later := b.visit(round+"-later").marked().subscribe(commandTopic(round, "retained"), 1, 0)
		later.expect(from, through([]packet.Message{retainedCommand(round)})...)
		if areKept { // the retained command is still tracked
			b.awaitOutcomes(commandTopic(round, "retained"), "acknowledged", "unmatched")
		}
	}
}

// checkDumpedOutcomes checks that a dump of the data directory has each final outcome of both rounds.
func (s *site) checkDumpedOutcomes(data string) {
	dump := s.run("store", "dump", "--data", data)
	for _, state := range []string{"acknowledged", "dropped", "rejected", "sent", "unmatched"} {
		if got := strings.Count(dump, fmt.Sprintf(`"state":%q`, state)); got != 2 {
			s.Errorf("got %d outcomes with the state %s, want 2, in the dump:\n%s", got, state, dump)
		}
	}
}

// awaitOutcomes waits until the recipients of the messages that match a filter have these states, which are sorted.
func (b *server) awaitOutcomes(filter string, want ...string) {
	b.Helper()
	wait.NoError(b.T, "the outcomes of "+filter, func() error {
		out, err := b.tryCtl("message", "outcomes", "--filter", filter, "--json")
		if err != nil {
			return err
		}
		var got []string
		for line := range strings.Lines(out) {
			var outcome struct{ State string }
			if err := json.Unmarshal([]byte(line), &outcome); err != nil {
				return err
			}
			got = append(got, outcome.State)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %s, want the states %q", out, want)
		}
		return nil
	})
}
