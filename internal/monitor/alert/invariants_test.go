package alert

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
	"github.com/myelin-mqtt/myelin/internal/monitor/spell"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the seed of the first random story")
	runFor    = flag.Duration("for", 0, "play random stories for this long, instead of a few")
)

// TestInvariants plays random stories about one rule with a program, a phone and a tracker as its receivers:
//
//  1. Each learns each spell's start and end once, in order, with its own times and true reason. Only an unconfirmed
//     delivery may repeat. A spell wholly within a silence is not sent.
//  2. The program gets every name, and the phone an exact count.
//  3. "Resolved" and "back to normal" require a good reason.
//  4. Once deliveries settle, each believes in exactly the open spells.
//  5. A receiver counts as notified of a device only if it has got the start.
//  6. A restart with unchanged devices sends nothing new.
//  7. The phone gets at most one notification in each group_wait. Hazards lead, and are never dropped.
//  8. A message and an event have the times of their spells.
//  9. A receiver that joins learns of each open spell. One that is removed is told that, and of no false recovery.
//  10. A receiver that is told of an alert's end has got the end of each spell whose start it knows.
//  11. See TestHealthOfARule in package monitor.
//  12. Nothing depends on sentences: the words of a match are random, and may name a hazard.
//  13. A told spell whose value is good again makes no message urgent, and does not lead one.
func TestInvariants(t *testing.T) {
	const fewest = 9
	began := time.Now()
	for seed := *firstSeed; seed < *firstSeed+fewest || (time.Since(began) < *runFor && !t.Failed()); seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) { newStory(t, dir, seed).play() })
		})
	}
}

// trouble is a spell as it really was, and what the program has heard of it.
type trouble struct {
	probe.Match
	end       probe.Match
	isMuted   bool // it has only been reported during silences
	mayBeLost bool // a crash, a silence or an earlier release may have swallowed its start or its reason

	hasStart, hasEnd bool
	mayRepeat        bool // its end has arrived without a confirmation
	wasOnPhone       bool
}

func (x *trouble) String() string {
	const clock = time.TimeOnly
	return fmt.Sprintf("%s from %s to %s (%s), start %v, end %v",
		x.Device, x.Since.Format(clock), x.end.Until.Format(clock), x.end.Reason, x.hasStart, x.hasEnd)
}

// story is the truth about the devices. It plays the probe, and checks what the receivers get.
type story struct {
	*world
	random  *rand.Rand
	devices int
	pager   *pager
	guest   *guest // nil while the rule lacks this receiver
	changes int    // the fingerprint of the matches

	mu        sync.Mutex
	troubles  []*trouble
	open      map[string]*trouble
	ends      []probe.Match // not acknowledged
	silence   time.Time     // its end
	isDown    bool          // no receiver can be reached
	isFlaky   bool          // the program loses some confirmations
	chance    *rand.Rand    // for the program's goroutine
	sent      int           // to the program and the phone
	lastPhone time.Time
}

func newStory(t *testing.T, dir string, seed uint64) *story {
	s := &story{random: rand.New(rand.NewPCG(seed, 1)), chance: rand.New(rand.NewPCG(seed, 2)), open: map[string]*trouble{}}
	s.devices = []int{3, 8, 60}[seed%3]
	s.pager = &pager{open: map[string]string{}}
	s.world = newWorld(t, dir, Plan{
		Probes:    map[string]map[string]string{"r": nil},
		Notifiers: map[string]Route{"program": {Way: program{s}}, "phone": {Way: handset{s}}, "pager": {Way: s.pager}},
	})
	s.plan.Rules = []*Rule{ValueRule("value", []string{"r"}, []string{"pager", "phone", "program"})}
	s.stop()
	s.o.Note = s.checkEvent
	s.start()
	return s
}

func (s *story) play() {
	defer func() { s.stop() }()
	events := []struct {
		name string
		do   func()
	}{
		{"the receivers go down", func() { s.setDown(true) }},
		{"the receivers come up", func() { s.setDown(false) }},
		{"confirmations get lost, or arrive again", func() { s.locked(func() { s.isFlaky = !s.isFlaky }) }},
		{"a silence", s.mute},
		{"a crash", s.crash},
		{"a restart", s.restartQuietly},
		{"the rule is removed", s.removeRule},
		{"a receiver joins or leaves", s.toggleGuest},
	}
	for step := 0; step < 60 && !s.t.Failed(); step++ {
		if n := s.random.IntN(4 * len(events)); n < len(events) {
			s.t.Log(time.Now().Format(time.TimeOnly), events[n].name)
			events[n].do()
		}
		s.change()
		s.run()
		s.wait(time.Duration(1+s.random.IntN(20)) * time.Second)
		s.checkNotified()
	}
	s.settle()
}

func (s *story) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *story) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *story) setDown(isDown bool) {
	s.locked(func() { s.isDown = isDown })
	s.pager.refuses(nil)
	if isDown {
		s.pager.refuses(unreachable)
	}
}

// change lets one device, or many, begin or end a trouble.
func (s *story) change() {
	s.mu.Lock()
	defer s.mu.Unlock()
	reasons := []probe.Reason{probe.Recovered, probe.Recovered, probe.WithinNewLimit, probe.NotSelected, probe.Forgotten, probe.Unknown}
	allRecover := s.random.IntN(8) == 0
	share := []int{1, 1, 1, s.devices / 2}[s.random.IntN(4)]
	for i := range s.devices {
		name := fmt.Sprint("d", i)
		x := s.open[name]
		switch {
		case allRecover && x != nil:
			s.finish(x, probe.Recovered)
		case x != nil && s.random.IntN(3) == 0: // the value turns good, or bad again
			x.Evidence.GoodAt = map[bool]time.Time{true: time.Now().UTC()}[x.Evidence.GoodAt.IsZero()]
		case allRecover || s.random.IntN(s.devices) >= share:
		case x != nil:
			s.finish(x, reasons[s.random.IntN(len(reasons))])
		default:
			x = &trouble{Match: probe.Match{Device: name, Topic: "z/" + name, Field: "t", Value: "-4", Words: "t is -4"}, isMuted: true}
			if i%7 == 0 {
				x.Match = alarm(name, "smoke")
				x.Value = "" // as if the rule hid payloads
				x.Evidence.Hazard = "smoke"
			}
			x.Evidence.Name = x.Field
			x.Words = []string{"smoke is true", "t has been false", "no value seen yet", "it was forgotten"}[s.random.IntN(4)]
			x.Since = time.Now().UTC()
			s.open[name] = x
			s.troubles = append(s.troubles, x)
			s.changes++
		}
	}
}

// finish ends a trouble. The probe states each end except an unknown one.
func (s *story) finish(x *trouble, why probe.Reason) {
	x.end = x.Ending(why, "", time.Now())
	delete(s.open, x.Device)
	s.changes++
	if why != probe.Unknown && why != probe.RuleRemoved {
		s.ends = append(s.ends, x.end)
	}
}

// run passes the engine a result. The probe may repeat its ends in the next one.
func (s *story) run() {
	s.mu.Lock()
	var matches []probe.Match
	for _, x := range slices.Backward(s.troubles) {
		if s.open[x.Device] == x {
			matches = append(matches, x.Match)
			x.isMuted = x.isMuted && time.Now().Before(s.silence)
		}
	}
	r := finding(matches)
	r.Finding.Fingerprint = fmt.Sprint(s.changes)
	r.Ended = slices.Clone(s.ends)
	if s.random.IntN(3) > 0 {
		s.ends = nil
	}
	s.mu.Unlock()
	s.e.Evaluate([]probe.Result{r})
}

// doubtUntold allows the troubles that have not been told in full to be lost.
func (s *story) doubtUntold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.troubles {
		x.mayBeLost = x.mayBeLost || !x.hasStart || !x.wasOnPhone
	}
}

// mute begins a silence. It ends between two runs, so each match of the last run is sent then.
func (s *story) mute() {
	s.doubtUntold()
	until := time.Now().Add(time.Duration(s.random.IntN(120))*time.Second + 500*time.Millisecond)
	if _, err := s.e.Silence(Silence{Until: until}); err != nil {
		s.t.Fatal(err)
	}
	s.locked(func() { s.silence = slices.MaxFunc([]time.Time{s.silence, until}, time.Time.Compare) })
	time.AfterFunc(time.Until(until), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, x := range s.open {
			x.mayBeLost = x.mayBeLost || x.isMuted
			x.isMuted = x.isMuted && time.Now().Before(s.silence)
		}
	})
}

// crash restarts the engine from its file as it is, as a node does that takes over. The file is up to five seconds old.
func (s *story) crash() {
	stored, _ := os.ReadFile(s.o.File) // it may not exist yet
	wasDown := s.isDown
	s.setDown(true)
	s.stop()
	s.locked(func() {
		for _, x := range s.troubles {
			x.mayBeLost = x.mayBeLost || time.Since(x.Since) <= quickTick || time.Since(x.end.Until) <= quickTick
		}
		s.lastPhone = time.Time{}
	})
	if err := errors.Join(os.RemoveAll(s.o.File), os.WriteFile(s.o.File, stored, 0o600)); err != nil {
		s.t.Fatal(err)
	}
	s.setDown(wasDown)
	s.start()
	s.run()
}

// removeRule removes the rule, and adds it again without its matches.
func (s *story) removeRule() {
	s.e.SetPlan(Plan{Notifiers: s.plan.Notifiers})
	s.locked(func() {
		for _, x := range s.open {
			s.finish(x, probe.RuleRemoved)
		}
	})
	s.wait(quickTick)
	s.e.SetPlan(s.plan)
}

// settle lets all deliveries succeed, and checks that each receiver knows the truth.
func (s *story) settle() {
	s.setDown(false)
	s.locked(func() { s.isFlaky = false })
	s.run()
	s.wait(15 * time.Minute)
	s.mu.Lock()
	defer s.mu.Unlock()
	var incidents []string
	for _, x := range s.troubles {
		isOpen := s.open[x.Device] == x
		if isOpen {
			incidents = append(incidents, x.Device)
		}
		if s.guest != nil && s.guest.open[x] != isOpen {
			s.t.Errorf("the receiver that has joined does not know the truth about %+v", x)
		}
		switch isDue := isOpen || (!x.isMuted && !x.mayBeLost); {
		case (isDue && !x.hasStart) || (x.hasStart && x.hasEnd == isOpen):
			s.t.Errorf("the program does not know the truth about %+v", x)
		case isDue && !x.wasOnPhone:
			s.t.Errorf("the phone has missed %+v", x)
		}
	}
	var got []string
	for _, key := range s.pager.keys() {
		name, _, _ := strings.Cut(strings.TrimPrefix(key, "r?device="), "&")
		got = append(got, name)
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(incidents))) {
		s.t.Errorf("the tracker has the incidents %q, want %q", got, incidents)
	}
}

// restartQuietly lets the engine settle, and restarts it.
func (s *story) restartQuietly() {
	s.settle()
	s.pager.after(0)
	before := s.sent
	s.stop()
	s.start()
	s.wait(time.Minute)
	s.run()
	if events := s.pager.after(time.Minute); s.sent != before || len(events) > 0 {
		s.t.Errorf("a restart has sent %d notifications, and the events %q", s.sent-before, events)
	}
}

// guest is a receiver that joins and leaves the rule. story.mu guards it.
type guest struct {
	s    *story
	open map[*trouble]bool
}

func (s *story) toggleGuest() {
	s.settle()
	left := s.guest
	to := []string{"pager", "phone", "program"}
	s.plan.Notifiers = maps.Clone(s.plan.Notifiers)
	s.guest = nil
	if left == nil {
		s.guest = &guest{s, map[*trouble]bool{}}
		s.plan.Notifiers["guest"] = Route{Way: s.guest}
		to = append(to, "guest")
	}
	s.plan.Rules = []*Rule{ValueRule("value", []string{"r"}, to)}
	s.e.SetPlan(s.plan)
	s.settle()
	if left != nil && len(left.open) > 0 {
		s.t.Errorf("a removed receiver still believes in %v", left.open)
	}
}

func (g *guest) Send(_ context.Context, ms []Message) error {
	s := g.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDown {
		return errors.New("no connection")
	}
	for _, m := range ms {
		for _, v := range m.ended {
			x := s.find(*v.Start)
			if x.end.Until.IsZero() && (v.End.Reason != probe.ReceiverRemoved || m.State != Removed) {
				s.t.Errorf("%+v is open, and has ended as %s in a message that is %s", x, v.End.Reason, m.State)
			}
			delete(g.open, x)
		}
		for _, v := range m.open {
			g.open[s.find(*v.Start)] = true
		}
		if m.over() && len(g.open) > 0 {
			s.t.Errorf("the alert has ended without the ends of %v", g.open)
		}
	}
	return nil
}

// checkEvent checks that the event of a device has the times of its trouble.
func (s *story) checkEvent(e series.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isIt := func(x *trouble) bool {
		isEnd := x.end.Until.Equal(e.Until) || e.State == string(probe.Unknown)
		return strings.HasPrefix(e.Text, x.Device+": ") && x.Since.Equal(e.Since) && (e.State == series.DeviceBegan || isEnd)
	}
	if e.Kind == series.DeviceEvent && (!slices.ContainsFunc(s.troubles, isIt) || e.Severity != "critical") {
		s.t.Errorf("no trouble has the event %+v", e)
	}
}

// dropFromFile makes a state file look like that of an earlier release.
func dropFromFile(t *testing.T, file string, keys ...string) {
	var stored map[string]json.RawMessage
	text, err := os.ReadFile(file)
	if err := errors.Join(err, json.Unmarshal(text, &stored)); err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		delete(stored, key)
	}
	text, err = json.Marshal(stored)
	if err := errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func (s *story) checkNotified() {
	for _, x := range maps.Clone(s.open) {
		ways := s.e.Notified("r", x.Match)
		s.mu.Lock()
		if (slices.Contains(ways, "program") && !x.hasStart) || (slices.Contains(ways, "phone") && !x.wasOnPhone) {
			s.t.Errorf("%q count as notified of %+v", ways, x)
		}
		s.mu.Unlock()
	}
}

// find returns the trouble of a match that was sent; mu is held.
func (s *story) find(m probe.Match) *trouble {
	i := slices.IndexFunc(s.troubles, func(x *trouble) bool { return x.Device == m.Device && x.Since.Equal(m.Since) })
	if i < 0 || s.troubles[i].isMuted {
		s.t.Errorf("%+v was sent, which never happened, or only during a silence", m)
		return new(trouble)
	}
	return s.troubles[i]
}

// program reads the JSON of small parts, as a webhook gets it.
type program struct{ s *story }

func (p program) Send(ctx context.Context, ms []Message) error {
	for _, part := range payloadsOf(ms, 5) {
		var got payload
		body, err := json.Marshal(part)
		if err := errors.Join(err, json.Unmarshal(body, &got)); err != nil {
			return Permanent(err)
		}
		if err := p.s.receive(got.Messages); err != nil {
			return err
		}
		confirm(ctx, part.Messages...)
	}
	return nil
}

func (s *story) receive(ms []Message) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDown {
		return errors.New("no connection")
	}
	s.sent++
	isConfirmed := !s.isFlaky || s.chance.IntN(4) > 0
	for _, m := range ms {
		for _, match := range m.Finding.Matches {
			if x := s.find(match); !m.over() {
				x.hasStart = true
			}
		}
		for _, end := range m.Ended {
			x := s.find(end)
			isTrue := end.Reason == x.end.Reason && end.Until.Equal(x.end.Until)
			switch {
			case x.end.Until.IsZero() || (!isTrue && (!x.mayBeLost || end.Reason.IsGood())):
				s.t.Errorf("got the end %+v for %+v", end, x)
			case m.State == Resolved && !end.Reason.IsGood():
				s.t.Errorf("%+v is called resolved", end)
			case x.hasEnd && !x.mayRepeat:
				s.t.Errorf("the end of %+v is repeated", x)
			case !x.hasStart && s.devices < probe.MaxListed: // with more, an end may be in an earlier part
				s.t.Errorf("the end of %+v comes before its start", x)
			}
			x.hasStart = true
			x.hasEnd = true
			x.mayRepeat = !isConfirmed
		}
	}
	if !isConfirmed {
		return errors.New("no answer")
	}
	return nil
}

// handset reads the short messages of a phone.
type handset struct{ s *story }

func (h handset) Send(_ context.Context, ms []Message) error {
	s := h.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDown {
		return errors.New("no connection")
	}
	s.sent++
	if time.Since(s.lastPhone) < usualWait {
		s.t.Errorf("the phone gets a notification %v after the last one", time.Since(s.lastPhone))
	}
	s.lastPhone = time.Now()
	n := newNotice(ms, time.Now())
	text := n.title + "\n" + n.body(maxNtfy, func(s string) int { return len(s) })
	recovered := map[string]bool{}
	for _, m := range ms {
		for _, v := range slices.Concat(m.open, m.ended) {
			x := s.find(*v.Start)
			isNewHazard := v.IsHazard() && !x.wasOnPhone
			if isNewHazard && (!strings.Contains(n.title, "smoke") || !strings.Contains(text, x.Device)) {
				s.t.Errorf("the smoke of %s does not lead:\n%s", x.Device, text)
			}
			x.wasOnPhone = true
			recovered[x.Device] = recovered[x.Device] || (v.End != nil && x.end.Reason.IsGood())
		}
		s.checkCount(&m, text)
		checkTimes(s.t, &m)
		if m.isRecovering() && m.rank() == rankHazard {
			s.t.Errorf("only a recovering hazard leads:\n%s", text)
		}
	}
	for _, it := range n.items {
		isAllClear := strings.HasSuffix(it.many, "back to normal") || strings.HasPrefix(it.many, " no longer report")
		if isAllClear && slices.ContainsFunc(it.names, func(name string) bool { return !recovered[name] }) {
			s.t.Errorf("not all of %q have recovered:\n%s", it.names, text)
		}
	}
	return nil
}

// checkCount checks the number of warm devices in the text for a phone.
func (s *story) checkCount(m *Message, text string) {
	warm := 0
	for _, v := range m.open {
		if !v.IsHazard() && !v.IsRecovering() {
			warm++
		}
	}
	isCounted := strings.Contains(text, fmt.Sprintf("(and %d more device", warm-1)) || strings.Contains(text, " more devices have")
	if warm > 1 && !isCounted && !slices.ContainsFunc(m.open, spell.View.IsRecovering) {
		s.t.Errorf("%d devices are warm, and the phone reads:\n%s", warm, text)
	}
}
