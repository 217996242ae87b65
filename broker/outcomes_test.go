package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/messagerule"
	"github.com/myelin-mqtt/myelin/internal/core/outcome"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/snapshot"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// trackCommands makes a broker track the messages below cmd/.
func trackCommands(o *Options) {
	privileged.OptionsOf(o).Messages = messagerule.List{{Topics: []string{"cmd/#"}, Track: true}}
}

// eachStore runs f with the store in memory, on disk and in a cluster. They track the messages below cmd/.
func eachStore(t *testing.T, f func(t *testing.T, x *site)) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		trackCommands(&x.o)
		f(t, x)
	})
}

// track publishes a tracked message on the first node.
func (x *site) track(m Message) outcome.ID {
	x.t.Helper()
	x.settle()
	m.Payload = []byte("on")
	reach, err := privileged.Of(x.nodes[0].Broker).PublishAndCount(x.t.Context(), m, snapshot.Origin{Track: true})
	if err != nil {
		x.t.Fatal(err)
	}
	return reach.ID
}

// absent leaves a persistent session with a subscription.
func (x *site) absent(clientID, filter string) {
	x.t.Helper()
	p := x.connect(1, durable(clientID))
	p.subscribe(filter, 2)
	x.drop(p)
}

func queryOutcomes(t testing.TB, b *Broker, s outcome.Selection) outcome.Page {
	t.Helper()
	ledger, err := privileged.Of(b).Outcomes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return ledger.Query(outcome.Query{Selection: s, Limit: 1000})
}

func brief(all ...outcome.Outcome) string {
	var lines []string
	for _, o := range all {
		words := []string{o.Client, o.State, o.Reason}
		if o.Code != 0 {
			words = append(words, fmt.Sprintf("%#x", o.Code))
		}
		if o.Uncertain {
			words = append(words, "uncertain")
		}
		if o.Retained {
			words = append(words, "retained")
		}
		lines = append(lines, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(lines, ", ")
}

// expectOutcomes checks the rows of a message on every node.
func (x *site) expectOutcomes(id outcome.ID, want string) {
	x.t.Helper()
	x.settle()
	for i, n := range x.nodes {
		if got := brief(queryOutcomes(x.t, n.Broker, outcome.Selection{ID: id}).Items...); got != want {
			x.t.Fatalf("node %d has %q, want %q", i, got, want)
		}
	}
}

func (x *site) expectWithdrawal(s outcome.Selection, dryRun bool, want outcome.Withdrawal) {
	x.t.Helper()
	x.settle()
	got, err := privileged.Of(x.nodes[0].Broker).WithdrawTracked(x.t.Context(), s, dryRun)
	if err != nil || got != want {
		x.t.Fatalf("withdraw %+v: got %+v, %v, want %+v", s, got, err, want)
	}
}

// answer reads a message, and answers it with a PUBACK or PUBREC.
func (p *peer) answer(code packet.Reason) {
	p.t.Helper()
	m := expect[*packet.Publish](p)
	kind := packet.PUBACK
	if m.QoS() == 2 {
		kind = packet.PUBREC
	}
	p.send(&packet.Ack{Kind: kind, ID: m.ID, Code: code})
}

func TestTheAnswerDecidesTheOutcome(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		for _, q := range []packet.QoS{1, 2} {
			for _, expiry := range []uint32{0, 100} {
				name := fmt.Sprint("cmd/", q, "/", expiry)
				clients := map[string]*peer{}
				for i, role := range []string{"obeys", "refuses", "silent"} {
					clients[role] = x.connect(i, packet.Connect{ClientID: role, CleanStart: true, SessionExpiry: expiry})
					clients[role].subscribe(name, 2)
				}
				id := x.track(Message{Topic: name, QoS: q})
				x.expectOutcomes(id, "obeys waiting, refuses waiting, silent waiting")
				clients["obeys"].answer(packet.Success)
				clients["refuses"].answer(packet.PayloadFormatInvalid)
				expect[*packet.Publish](clients["silent"])
				x.expectOutcomes(id, "obeys acknowledged, refuses rejected 0x99, silent waiting")
				x.connect(0, packet.Connect{ClientID: "silent", CleanStart: true})
				x.expectOutcomes(id, "obeys acknowledged, refuses rejected 0x99, silent dropped session ended uncertain")
			}
		}
	})
}

func TestOutcomesAtQoS0(t *testing.T) {
	for queued, offline := range map[bool]string{false: "offline dropped offline", true: "offline waiting"} {
		eachStore(t, func(t *testing.T, x *site) {
			x.o.Queue.QoS0 = queued
			x.start()
			x.absent("offline", "cmd/a")
			x.connect(1, packet.Connect{ClientID: "clean"}).subscribe("cmd/a", 0)
			x.connect(2, durable("durable")).subscribe("cmd/a", 1)
			x.connect(0, packet.Connect{ClientID: "small", MaxPacket: 100}).subscribe("cmd/a", 0)
			id := x.track(Message{Topic: "cmd/a", ContentType: strings.Repeat("x", 100)})
			x.expectOutcomes(id, "clean sent, durable sent, "+offline+", small dropped too large")
		})
	}
}

func TestOwnClientsAreNoRecipients(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		inProcess, err := x.nodes[0].Subscribe("#", SubscribeOptions{}, func(*Message) {})
		if err != nil {
			t.Fatal(err)
		}
		defer inProcess.Close()
		x.connect(1, packet.Connect{ClientID: ownclient.NewCtl()}).subscribe("#", 1)
		x.expectOutcomes(x.track(Message{Topic: "cmd/a", QoS: 1}), "unmatched")
	})
}

func TestOutcomesOfQueuedMessages(t *testing.T) {
	for policy, want := range map[QueuePolicy][2]string{
		DropOldest: {"pump dropped queue full", "pump dropped expired"},
		DropNew:    {"pump dropped expired", "pump dropped queue full"},
	} {
		eachStore(t, func(t *testing.T, x *site) {
			x.o.Queue = QueueOptions{MaxMessages: 1, Policy: policy}
			x.start()
			x.absent("pump", "cmd/a")
			m := Message{Topic: "cmd/a", QoS: 1, Expiry: 20, HasExpiry: true}
			first := x.track(m)
			second := x.track(m)
			x.restart()
			time.Sleep(80 * time.Second)
			x.expectOutcomes(first, want[0])
			x.expectOutcomes(second, want[1])
			last := x.track(Message{Topic: "cmd/a", QoS: 1})
			x.connect(0, packet.Connect{ClientID: "pump", CleanStart: true})
			x.expectOutcomes(last, "pump dropped session ended")
		})
	}
}

func TestTheRowMovesWithASharedMessage(t *testing.T) {
	for _, expiry := range []uint32{0, 100} {
		eachStore(t, func(t *testing.T, x *site) {
			x.start()
			first := x.connect(1, packet.Connect{ClientID: "first", SessionExpiry: expiry})
			first.subscribe("$share/g/cmd/a", 1)
			id := x.track(Message{Topic: "cmd/a", QoS: 1})
			expect[*packet.Publish](first)
			second := x.connect(2, packet.Connect{ClientID: "second", SessionExpiry: expiry})
			second.subscribe("$share/g/cmd/a", 1)
			x.drop(first)
			x.expectOutcomes(id, "second waiting")
			second.answer(packet.Success)
			x.expectOutcomes(id, "second acknowledged")
		})
	}
}

func TestSeveralCopiesHaveOneOutcome(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		p := x.connect(1, durable("pump"))
		p.subscribe("cmd/a", 1)
		p.subscribe("$share/g/cmd/a", 1)
		id := x.track(Message{Topic: "cmd/a", QoS: 1})
		p.answer(packet.Success)
		x.expectOutcomes(id, "pump acknowledged")
		p.answer(packet.UnspecifiedError)
		x.expectOutcomes(id, "pump acknowledged")
	})
}

func TestEachSubscriberOfARetainedMessageGetsOneOutcome(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		id := x.track(Message{Topic: "cmd/a", QoS: 1, Retain: true})
		x.restart()
		x.expectOutcomes(id, "unmatched retained")
		for _, code := range []packet.Reason{packet.Success, packet.UnspecifiedError} {
			for clientID, expiry := range map[string]uint32{"clean": 0, "durable": 100} {
				p := x.connect(1, packet.Connect{ClientID: clientID, SessionExpiry: expiry})
				p.subscribe("cmd/a", 1)
				p.answer(code)
				x.settle()
			}
			x.connect(2, packet.Connect{ClientID: "qos0"}).subscribe("cmd/a", 0)
			x.expectOutcomes(id, "unmatched retained, clean acknowledged, durable acknowledged, qos0 sent")
		}
	})
}

func TestOutcomesArePublished(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		x.absent("backend", "$outcomes/cmd/#")
		everything := x.connect(0, packet.Connect{ClientID: "everything"})
		everything.subscribe("+/cmd/#", 0)
		pump := x.connect(2, durable("pump"))
		pump.subscribe("cmd/a", 1)
		sender := x.connect(1, packet.Connect{ClientID: "sender"})
		if code := sender.publish(Message{Topic: "cmd/a", Payload: []byte("secret"), Correlation: []byte{0xFF}}); code != packet.Success {
			t.Fatalf("got %v for a command, want success", code)
		}
		if code := sender.publish(Message{Topic: "$outcomes/cmd/a"}); code != packet.NotAuthorized {
			t.Errorf("got %v for a forged outcome, want %v", code, packet.NotAuthorized)
		}
		if err := x.nodes[0].Publish(t.Context(), Message{Topic: "$outcomes/cmd/a"}); err == nil {
			t.Error("the program can publish an outcome")
		}
		pump.answer(packet.Success)
		x.settle()
		everything.quiet()
		x.restart()

		backend := x.connect(0, durable("backend"))
		m := expectTopic(backend, "$outcomes/cmd/a")
		listed := queryOutcomes(t, x.nodes[0].Broker, outcome.Selection{}).Items[0]
		want, _ := json.Marshal(listed)
		if string(m.Payload()) != string(want) || m.QoS() != 1 || m.Retain() {
			t.Errorf("got %v with %s, want QoS 1 and %s", m, m.Payload(), want)
		}
		if listed.Sender != "sender" || !slices.Equal(listed.CorrelationBase64, []byte{0xFF}) || brief(listed) != "pump acknowledged" {
			t.Errorf("got %s, want the sender, its correlation data and the acknowledgement", want)
		}
		backend.quiet()
	})
}

func TestWithdrawTracked(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		x.absent("away", "cmd/#")
		busy := map[string]*peer{}
		for clientID, expiry := range map[string]uint32{"clean": 0, "durable": 100} {
			busy[clientID] = x.connect(2, packet.Connect{ClientID: clientID, SessionExpiry: expiry, ReceiveMax: 1})
			busy[clientID].subscribe("cmd/#", 1)
		}
		first := x.track(Message{Topic: "cmd/first", QoS: 1})
		second := x.track(Message{Topic: "cmd/second", QoS: 1, Retain: true})
		x.track(Message{Topic: "cmd/third", QoS: 1})
		for _, dryRun := range []bool{true, false} {
			x.expectWithdrawal(outcome.Selection{ID: first}, dryRun, outcome.Withdrawal{Count: 1, Underway: 2})
			x.expectWithdrawal(outcome.Selection{Filter: "+/second"}, dryRun, outcome.Withdrawal{Count: 3, Retained: 1})
		}
		x.expectWithdrawal(outcome.Selection{ID: second}, false, outcome.Withdrawal{})
		x.expectOutcomes(second, "away dropped withdrawn, clean dropped withdrawn, durable dropped withdrawn")
		for _, p := range busy {
			p.answer(packet.Success)
			expectTopic(p, "cmd/third")
		}
		x.restart()
		x.expectOutcomes(first, "away dropped withdrawn, clean acknowledged, durable acknowledged")
		away := x.connect(0, durable("away"))
		expectTopic(away, "cmd/third")
		away.subscribe("cmd/#", 1)
		x.settle()
		away.quiet()
	})
}

func TestWithdrawARetainedCopyThatHasOutlastedItsOutcomes(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		privileged.OptionsOf(&x.o).Outcomes = outcome.Limits{Keep: time.Minute}
		x.start()
		first := x.track(Message{Topic: "cmd/first", QoS: 1, Retain: true})
		x.track(Message{Topic: "cmd/second", QoS: 1, Retain: true})
		if err := x.nodes[0].Publish(t.Context(), Message{Topic: "state", Payload: []byte("1"), QoS: 1, Retain: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if left := queryOutcomes(t, x.nodes[0].Broker, outcome.Selection{}).Messages; left > 0 {
			t.Fatalf("the ledger still has %d messages", left)
		}
		x.expectWithdrawal(outcome.Selection{ID: first}, false, outcome.Withdrawal{Retained: 1})
		x.expectWithdrawal(outcome.Selection{Filter: "#"}, false, outcome.Withdrawal{Retained: 1})
		p := x.connect(0, durable("pump"))
		p.subscribe("#", 1)
		expectTopic(p, "state")
		p.quiet()
	})
}

func TestWithdrawNamesRetainedCopies(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		x.absent("pump", "#")
		tracked := x.track(Message{Topic: "cmd/a", QoS: 1, Retain: true})
		for _, m := range []Message{
			{Topic: "plain", Payload: []byte("1"), QoS: 1, Retain: true},
			{Topic: "replaced", Payload: []byte("1"), QoS: 1, Retain: true},
			{Topic: "replaced", Payload: []byte("2"), Retain: true}, // it is not queued
		} {
			if err := x.nodes[0].Publish(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
		x.settle()
		for _, selection := range []snapshot.Selection{{DryRun: true}, {DryRun: true, Unretain: true}, {Unretain: true}} {
			w := x.withdraw(selection, "3 [cmd/a plain replaced] underway 0 []")
			if want := []string{"cmd/a", "plain"}; !slices.Equal(w.Retained, want) {
				t.Fatalf("%+v: got the retained copies %q, want %q", selection, w.Retained, want)
			}
		}
		x.restart()
		x.expectOutcomes(tracked, "pump dropped withdrawn")
		p := x.connect(0, durable("pump"))
		p.subscribe("#", 1)
		expectTopic(p, "replaced")
		p.quiet()
	})
}

func TestADroppedMessageThatIsStillRetainedIsUncertain(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		x.start()
		x.absent("pump", "#")
		id := x.track(Message{Topic: "cmd/a", QoS: 1, Retain: true})
		x.withdraw(snapshot.Selection{}, "1 [cmd/a] underway 0 []")
		x.expectOutcomes(id, "pump dropped withdrawn uncertain")
	})
}

func TestAFullLedgerRefusesAndLosesNothing(t *testing.T) {
	eachStore(t, func(t *testing.T, x *site) {
		privileged.OptionsOf(&x.o).Outcomes = outcome.Limits{MaxSize: 4 << 10, Keep: time.Minute}
		x.start()
		for i := range 20 { // each stays within its share
			x.absent(fmt.Sprintf("p%02d", i), fmt.Sprintf("cmd/%c", 'c'+i))
		}
		x.absent("pmp", "cmd/a")
		x.absent("pump", "cmd/b")
		sender := x.connect(1, packet.Connect{ClientID: "sender"})
		accepted := 0
		for sender.publish(Message{Topic: fmt.Sprintf("cmd/%c", 'c'+accepted)}) == packet.Success && accepted < 20 {
			accepted++
		}
		sender.send(message("cmd/a", "", 0, 0))
		if code := sender.publish(Message{Topic: "cmd/a"}); code != packet.QuotaExceeded || accepted == 0 {
			t.Fatalf("got %v after %d messages, want %v", code, accepted, packet.QuotaExceeded)
		}
		if err := x.nodes[0].Publish(t.Context(), Message{Topic: "cmd/a", QoS: 1}); !errors.Is(err, store.ErrLedgerFull) {
			t.Errorf("got %v for the program's message, want %v", err, store.ErrLedgerFull)
		}
		x.settle()
		if n := x.nodes[1%len(x.nodes)].stats.drops[DropOutcomesFull].Load(); n != 3 {
			t.Errorf("%d refusals are counted, want 3", n)
		}
		counts := queryOutcomes(t, x.nodes[0].Broker, outcome.Selection{}).Counts
		if counts != (outcome.Counts{Waiting: accepted}) {
			t.Fatalf("got %+v, want %d that wait", counts, accepted)
		}

		x.expectWithdrawal(outcome.Selection{Filter: "#"}, false, outcome.Withdrawal{Count: accepted})
		var last outcome.ID
		for range accepted {
			last = x.track(Message{Topic: "cmd/b"})
		}
		x.expectOutcomes(last, "pump dropped offline")
		ledger := x.nodes[0].store.Ledger()
		if usage := ledger.Usage(); usage.Bytes > 4<<10 || !ledger.Query(outcome.Query{}).Incomplete {
			t.Errorf("got %+v, want at most 4 KiB, and a list that says that it is incomplete", usage)
		}
		x.drop(sender)
		time.Sleep(130 * time.Second)
		x.restart()
		if usage := x.nodes[0].store.Ledger().Usage(); usage != (outcome.Usage{}) {
			t.Errorf("got %+v after outcomes.keep, want nothing", usage)
		}
	})
}

func TestOutcomesOnAFullDisk(t *testing.T) {
	t.Parallel()
	var o Options
	trackCommands(&o)
	r, fs := startSmallDisk(t, o)
	r.leaveSession("backend", "$outcomes/#")
	pump, _ := r.connect(durable("pump"))
	pump.subscribe("cmd/a", 1)
	sender := r.client("sender")
	sender.publish(Message{Topic: "cmd/a"})

	fs.SetFree(1 << 20)
	r.waitForStore("full")
	if code := sender.publish(Message{Topic: "cmd/a"}); code != packet.QuotaExceeded {
		t.Errorf("got %v, want %v", code, packet.QuotaExceeded)
	}
	pump.answer(packet.Success)
	wait.Until(t, "the row has closed", func() bool {
		return brief(queryOutcomes(t, r.Broker, outcome.Selection{}).Items...) == "pump acknowledged"
	})
	pump.quiet()

	fs.SetFree(48 << 20)
	r.waitForStore("ok")
	backend, _ := r.connect(durable("backend"))
	expectTopic(backend, "$outcomes/cmd/a")
}

func TestARejectionIsCountedWithoutTracking(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		want := uint64(0)
		for _, q := range []packet.QoS{1, 2} {
			for _, expiry := range []uint32{0, 100} {
				p := x.connect(0, packet.Connect{ClientID: "pump", CleanStart: true, SessionExpiry: expiry})
				p.subscribe("a", 2)
				x.publishAll(q, "a", "a")
				p.answer(packet.NotAuthorized)
				p.answer(packet.NoMatchingSubscribers) // no error
				x.settle()
				want++
				if got := x.nodes[0].Stats().Dropped["rejected"]; got != want {
					t.Fatalf("QoS %d, expiry %d: %d messages are counted as rejected, want %d", q, expiry, got, want)
				}
			}
		}
		x.nodes[0].logs.await(t, "why=rejected")
	})
}

func TestTheHistoryIsNoSubscriber(t *testing.T) {
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.start()
		id := store.HistoryID
		if len(x.nodes) > 1 {
			id = store.HistoryOf("node0")
		}
		history := x.nodes[0].forward(id)
		x.nodes[0].forwards.History.Store(true)
		filters := []store.ForwardFilter{{Filter: "#", QoS: 1}}
		if err := errors.Join(history.Reserve(1<<20), history.Subscribe(t.Context(), filters)); err != nil {
			t.Fatal(err)
		}
		p := x.connect(0, packet.Connect{ClientID: "sender"})
		if code := p.publish(Message{Topic: "a"}); code != packet.NoMatchingSubscribers {
			t.Errorf("got %v, want %v", code, packet.NoMatchingSubscribers)
		}
		if queued := x.nodes[0].Stats().Queued; queued != 1 {
			t.Errorf("%d messages are queued, want one for the history", queued)
		}
		x.absent("pump", "a")
		if code := p.publish(Message{Topic: "a"}); code != packet.Success {
			t.Errorf("got %v with a subscriber, want success", code)
		}
	})
}
