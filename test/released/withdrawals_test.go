//go:build unix

package released

import (
	"bytes"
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

const (
	activityFile = "data/activity.jsonl"
	// quota is the number of messages in the queue of the user freezer.
	quota = 4
)

// TestWithdrawalsOfBroker opens a broker with withdrawn messages, a queue at its quota, a removed device and
// activity.jsonl.
func TestWithdrawalsOfBroker(t *testing.T) {
	forReleasesFrom(t, "531cb34d", "broker-withdrawals", writeBrokerWithdrawals, checkBrokerWithdrawals)
}

func writeBrokerWithdrawals(s *site) {
	s.configureQuota()
	b := s.serveDiscovery()
	b.ctl("user", "add", "freezer", "--plain", "--password-file", "password")
	writeWithdrawals(b, b.visit("from"), early)
	b.checkRefused("freezer", "wrong")
	b.connect(login("freezer", chosenPassword)).mustBeDenied(message("door/open", 1, "now"))
	b.awaitAnswer("door/open", "device", "activity", "freezer")
	b.end(syscall.SIGTERM)

	b = s.serveDiscovery()
	writeWithdrawals(b, b.visit("from"), late)
	b.end(syscall.SIGKILL)
}

func checkBrokerWithdrawals(s *site) {
	s.renewActivity()
	b := s.serveDiscovery()
	for _, want := range []string{`{"kind":"refused"}`, `{"kind":"denied","topic":"door/open"}`, `{"kind":"dropped"}`} {
		b.awaitActivity("freezer", want)
	}
	checkWithdrawals(b, b.visit("from"))
}

// TestWithdrawalsOfCluster opens three nodes with withdrawn messages, queues at their quota and a removed device, which
// need format 14. The second node has the late round only in the log.
func TestWithdrawalsOfCluster(t *testing.T) {
	need.Long(t)
	forReleasesFrom(t, "531cb34d", "cluster-withdrawals", writeClusterWithdrawals, checkClusterWithdrawals)
}

func writeClusterWithdrawals(s *site) {
	s.run("cluster", "secret", "secret")
	s.notes.Nodes = s.nodeAddresses()
	s.configureQuota()
	nodes := s.serveNodes(s.notes.Nodes, configFlags)
	time.Sleep(3 * time.Second) // for the nodes to agree on the format
	nodes[0].ctl("user", "add", "freezer", "--plain", "--password-file", "password")
	from := nodes[2].visit("from")
	writeWithdrawals(nodes[0], from, early)
	time.Sleep(3 * time.Second) // for a checkpoint
	from.publish(retained("change", 1, "for the next checkpoint"))
	s.awaitCheckpoint("n2")
	writeWithdrawals(nodes[0], from, late)
	nodes[1].end(syscall.SIGKILL)
	nodes[0].end(syscall.SIGKILL)
	nodes[2].end(syscall.SIGKILL)
	state := s.state("n2")
	if !bytes.Contains(state, []byte(early+"/valve/right")) {
		s.Fatal("the checkpoint of n2 lacks the early round: record again")
	}
	if bytes.Contains(state, []byte(late+"/valve/right")) {
		s.Fatal("the checkpoint of n2 has the late round: record again")
	}
}

func checkClusterWithdrawals(s *site) {
	nodes := s.serveNodes(s.moveNodes(), configFlags)
	s.run("ctl", "cluster", "verify", "--data", "n1/data")
	checkWithdrawals(nodes[1], nodes[0].visit("from"))
	s.run("ctl", "cluster", "verify", "--data", "n1/data")
}

// configureQuota writes a configuration with stored users, and with a quota for the user freezer.
func (s *site) configureQuota() {
	s.configureUsers()
	s.write("password", []byte(chosenPassword))
	s.write("rules.yaml", []byte(`rules: [{allow: both, anonymous: true, topics: ["#"]}, {allow: subscribe, topics: ["#"]}]`))
	s.write("myelin.yaml", fmt.Appendf(s.read("myelin.yaml"), "quotas: {users: {freezer: {max_queued_messages: %d}}}\n", quota))
}

func freezerLogin(round string) packet.Connect {
	k := login("freezer", chosenPassword)
	k.ClientID = round + "-freezer"
	return k
}

func setpoints(round string) []packet.Message { return numbered(round+"/freezer", 1, 2*quota) }

func rightCommands(round string) []packet.Message { return numbered(round+"/valve/right", 1, 6) }

// writeWithdrawals leaves a queue that has lost messages to its quota, and a queue from whose start, middle and end
// messages were withdrawn. It also removes a device that has a retained message.
func writeWithdrawals(b *server, from conn, round string) {
	b.connect(freezerLogin(round)).marked().subscribe(round+"/freezer", 1, 0).leave(0)
	from.publish(setpoints(round)...)

	lamp := round + "-lamp"
	b.ctl("user", "add", lamp, "--kind", "tasmota", "--plain", "--password-file", "password")
	c := b.connect(login(lamp, chosenPassword))
	c.publish(retained("tele/"+lamp+"/LWT", 1, "Online"))
	c.leave(0)
	wait.NoError(b.T, "the retained message of the lamp", func() error {
		if plan, err := b.tryCtl("device", "remove", lamp, "--dry-run", "--json"); !strings.Contains(plan, "/LWT") {
			return fmt.Errorf("got %s, error %v", plan, err)
		}
		return nil
	})
	b.ctl("device", "remove", lamp, "--yes")

	b.connect(durable(round+"-valve")).marked().subscribe(round+"/valve/+", 1, 0).leave(0)
	wrong := message(round+"/valve/wrong", 1, "open")
	for pair := range slices.Chunk(rightCommands(round), 2) {
		from.publish(wrong)
		from.publish(pair...)
		from.publish(wrong)
	}
	b.ctl("client", "withdraw", round+"-valve", "--topic", wrong.Topic)
}

func checkWithdrawals(b *server, from conn) {
	for _, round := range []string{early, late} {
		b.resume(durable(round+"-valve")).expect(from, through(rightCommands(round))...)

		// The quota still holds, so one more message displaces the oldest.
		today := message(round+"/freezer", 1, "today")
		from.publish(today)
		b.resume(freezerLogin(round)).expect(from, through(append(setpoints(round)[quota+1:], today))...)

		b.checkRefused(round+"-lamp", chosenPassword)
	}
	b.visit("dashboard").marked().subscribe("tele/#", 1, 0).expect(from)
}

// mustBeDenied publishes a message with QoS 1 that the client has no permission for.
func (c conn) mustBeDenied(m packet.Message) {
	c.Helper()
	id, err := c.SendPublish(c.Context(), &m)
	c.must(err)
	a, err := c.AwaitAck(c.Context(), packet.PUBACK, id)
	c.must(err)
	if a.Code != packet.NotAuthorized {
		c.Fatalf("%s got %v, want a denial", c.ID, a)
	}
}

// renewActivity moves the entries of activity.jsonl to the last 24 hours, because they are kept for only a month.
func (s *site) renewActivity() {
	const day = time.DateOnly + "T"
	moved := s.notes.Time.Add(time.Since(s.notes.Time).Truncate(24 * time.Hour))
	s.write(activityFile, bytes.ReplaceAll(s.read(activityFile), []byte(s.notes.Time.Format(day)), []byte(moved.Format(day))))
}

// awaitActivity waits until the activity of a device has an entry with the fields of want.
func (b *server) awaitActivity(device, want string) {
	b.Helper()
	wait.NoError(b.T, want, func() error {
		out, err := b.tryCtl("device", "activity", device, "--json")
		for line := range strings.Lines(out) {
			if hasFields(line, want) {
				return nil
			}
		}
		return fmt.Errorf("got %s, error %v", out, err)
	})
}
