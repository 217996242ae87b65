package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// wantError checks that err contains a text, or is nil if the text is empty.
func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		t.Errorf("%s: got error %v, want %q", name, err, want)
	}
}

func TestLedger(t *testing.T) {
	for _, c := range []struct {
		name    string
		qos     packet.QoS
		members [][]int // what each gets of three acknowledged messages
		want    string
	}{
		{"complete", 2, [][]int{{1, 2, 3}}, ""},
		{"gap", 1, [][]int{{1, 3}}, "lacks QoS 1 message 2"},
		{"last one lost", 2, [][]int{{1, 2}}, "lacks QoS 2 message 3"},
		{"repeated at QoS 1", 1, [][]int{{1, 2, 1, 2, 3}}, ""},
		{"repeated at QoS 2", 2, [][]int{{1, 2, 2, 3}}, "twice"},
		{"overtaken", 1, [][]int{{1, 3, 2}}, "after message 3"},
		{"invented", 1, [][]int{{1, 2, 3, 4}}, "never sent"},
		{"shared", 2, [][]int{{1, 3}, {2}}, ""},
		{"shared and lost", 2, [][]int{{1}, {3}}, "lacks"},
		{"shared and repeated", 2, [][]int{{1, 3}, {3}}, "twice"},
		{"shared and overtaken at QoS 1", 1, [][]int{{3, 1}, {1, 2}}, ""},
		{"shared and handed on at QoS 2", 2, [][]int{{3, 1}, {2}}, ""},
	} {
		var l ledger
		l.addStream(c.qos)
		r := l.addReader("reader", len(c.members))
		for range 3 {
			l.acknowledge(0, l.send(0), time.Time{})
		}
		var err error
		for member, numbers := range c.members {
			for _, number := range numbers {
				err = cmp.Or(err, l.receive(r, member, 0, number))
			}
		}
		wantError(t, c.name, cmp.Or(err, l.checkComplete(l.mark())), c.want)
	}
}

func TestLateGuest(t *testing.T) {
	var l ledger
	l.addStream(2)
	l.addStream(2)
	for range 2 {
		l.acknowledge(1, l.send(1), time.Time{})
	}
	r := l.addReader("guest", 1)
	r.forbidden = 1
	for stream := range 2 {
		l.acknowledge(stream, l.send(stream), time.Time{})
	}
	wantError(t, "before its time", cmp.Or(l.receive(r, 0, 1, 2), l.checkComplete(l.mark())), "lacks QoS 2 message 3 of publisher 1")
	wantError(t, "allowed", cmp.Or(l.receive(r, 0, 1, 3), l.checkComplete(l.mark())), "")
	wantError(t, "forbidden", l.receive(r, 0, 0, 1), "access rules forbid")
}

func TestRecorded(t *testing.T) {
	var l ledger
	l.addStream(2)
	for range 2 {
		l.acknowledge(0, l.send(0), time.Time{})
	}
	for numbers, want := range map[string]string{"1 2": "", "2": "lacks QoS 2 message 1", "1 2 2": "twice", "2 1": "after message 2"} {
		var all []record
		for number := range strings.FieldsSeq(numbers) {
			all = append(all, record{streamTopic(0), number})
		}
		wantError(t, numbers, l.checkRecorded("history", all, l.mark()), want)
	}
}

func TestPresence(t *testing.T) {
	p := newPresence("watcher")
	say := func(state string, counter int) error {
		return p.receive(fmt.Appendf(nil, `{"client": "a", "state": %q, "counter": %d}`, state, counter))
	}
	connected := map[string]bool{"a": true}
	wantError(t, "unknown", p.check(connected), "does not know that a is online")
	wantError(t, "repeated", cmp.Or(say("online", 1), say("online", 1), p.check(connected)), "")
	wantError(t, "left", p.check(nil), "has left")
	wantError(t, "a lost message", say("online", 3), "twice in a row")
	wantError(t, "offline", cmp.Or(say("offline", 4), p.check(nil)), "")
}

func TestProgress(t *testing.T) {
	var l ledger
	l.addStream(1)
	l.addStream(2)
	old := l.send(0)
	mark := l.mark()
	wantError(t, "no answer", l.checkComplete(mark), "not acknowledged")
	l.acknowledge(0, old, time.Unix(1, 0))
	wantError(t, "an old message", l.checkProgress(mark, 1), "[0 1]")
	l.acknowledge(0, l.send(0), time.Unix(4, 0))
	wantError(t, "one publisher", l.checkProgress(mark, 1), "")
	wantError(t, "all publishers", l.checkProgress(mark, 2), "[1]")
	if acks, silence := l.endPeriod(); acks != 2 || silence.length != 3*time.Second {
		t.Errorf("got %d acknowledgements and a silence of %v, want 2 and 3s", acks, silence)
	}
}

func TestOwners(t *testing.T) {
	for _, c := range []struct {
		name        string
		connections [][]int64 // the times of CONNECT, CONNACK, and the requests that were acknowledged
		want        string
	}{
		{"in turn", [][]int64{{0, 1, 2}, {3, 4, 5}}, ""},
		{"served during the takeover", [][]int64{{0, 1, 4}, {2, 5, 6}}, ""},
		{"late CONNACK of an earlier owner", [][]int64{{0, 5}, {1, 2, 9}}, ""},
		{"served after the takeover", [][]int64{{0, 1, 4}, {2, 3}}, "two owners"},
		{"both win a race", [][]int64{{0, 3, 4}, {1, 2, 5}}, "two owners"},
		{"a third in between", [][]int64{{1, 2, 9}, {0, 3}, {4, 5}}, "two owners"},
	} {
		var o owners
		for _, times := range c.connections {
			tenure := o.connected("node", time.Unix(times[0], 0), time.Unix(times[1], 0))
			for _, begun := range times[2:] {
				o.acted(tenure, time.Unix(begun, 0))
			}
		}
		wantError(t, c.name, o.check(), c.want)
	}
}

func TestRetained(t *testing.T) {
	for _, c := range []struct{ name, topic, payload, want string }{
		{"current", "a", "5", ""},
		{"newer", "a", "6", ""},
		{"outdated", "a", "4", "was acknowledged"},
		{"deleted", "b", "5", "deleted"},
	} {
		m := client.Message{Topic: c.topic, Payload: []byte(c.payload)}
		wantError(t, c.name, checkRetained("node", &m, map[string]int{"a": 5}), c.want)
	}
}

func TestWills(t *testing.T) {
	w := newWills()
	w.expect("died", true)
	w.expect("left", false)
	wantError(t, "missing", w.checkComplete(), "died was not published")
	wantError(t, "once", cmp.Or(w.receive("died"), w.receive("no CONNACK"), w.checkComplete()), "")
	wantError(t, "again", w.receive("died"), "twice")
	wantError(t, "unwanted", w.receive("left"), "after a DISCONNECT")
}

func TestBeacons(t *testing.T) {
	b := newBeacons([]*node{{name: "a"}})
	wantError(t, "a gap", cmp.Or(b.receive("a", "a", 1), b.receive("a", "a", 3), b.checkFlow(2)), "")
	wantError(t, "repeated", b.receive("a", "a", 3), "after message 3")
	wantError(t, "overtaken", b.receive("a", "a", 2), "after message 3")
	wantError(t, "stalled", b.checkFlow(3), "no QoS 0 messages flow")
}

func TestRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		n := relay(io.Discard, iotest.OneByteReader(strings.NewReader(strings.Repeat("x", 1000))), time.Second, 0.2)
		if took := time.Since(began); n < 700 || n > 900 || took != time.Second {
			t.Errorf("%d packets arrived after %v, want about 800 after 1s", n, took)
		}
	})
}

func TestMissingRevision(t *testing.T) {
	t.Setenv("GIT_DIR", t.TempDir())
	o := options{faults: allFaults(), previous: previousRevision}
	if flags, err := o.preparePrevious(); flags != nil || err != nil {
		t.Errorf("got %v and %v, want a run without the upgrade", flags, err)
	}
	o.previous = "misspelled"
	_, err := o.preparePrevious()
	wantError(t, "named by the user", err, "cannot find the revision")
}

func TestOutcomes(t *testing.T) {
	for _, c := range []struct {
		name     string
		got      string // the member that has received the command
		outcomes []outcome
		want     string
	}{
		{"acknowledged", "crew1", []outcome{{Client: "crew1", State: "acknowledged"}}, ""},
		{"missing", "crew1", nil, "no outcome for crew"},
		{"by another member", "crew2", []outcome{{Client: "crew1", State: "acknowledged"}}, "called acknowledged"},
		{"twice", "crew1", []outcome{{Client: "crew1", State: "acknowledged"}, {Client: "crew2", State: "acknowledged"}}, "two outcomes"},
		{"withdrawn too late", "crew2", []outcome{{Client: "crew1", State: "dropped", Reason: "withdrawn"}}, "called dropped"},
		{"uncertain", "crew2", []outcome{{Client: "crew1", State: "dropped", Reason: "withdrawn", Uncertain: true}}, ""},
		{"without a cause", "", []outcome{{Client: "crew1", State: "dropped", Reason: "unknown"}}, "nothing has caused"},
	} {
		x := newCommands()
		x.confirm(x.send())
		x.receive("1", c.got)
		all := append(c.outcomes, outcome{Client: display, State: "sent"})
		for _, id := range []string{pump, valve, sleeper} {
			all = append(all, outcome{Client: id, State: "dropped", Reason: "withdrawn"})
		}
		var err error
		for i := range all {
			all[i].Correlation = "1"
			err = cmp.Or(err, x.learn(all[i]))
		}
		wantError(t, c.name, cmp.Or(err, x.checkTrue(), x.checkListed("n1", all)), c.want)
		if c.want == "" {
			wantError(t, c.name, x.checkListed("n1", all[1:]), "lacks 1 of 5")
		}
	}
}
