package devices

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/hidden"
	"github.com/myelin-mqtt/myelin/internal/base/reading"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	recorder "github.com/myelin-mqtt/myelin/internal/forward/history"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/observe/current"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
	"github.com/myelin-mqtt/myelin/internal/parts/history"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/topic"
)

// feed fills the table of current values. It takes the messages that the history gets or has no room for, and after a
// start the saved values and the messages that the history has. Retained messages stand in for the topics that no
// history keeps.
type feed struct {
	*current.Table
	declarations *declarations
	logins       logins
	broker       *broker.Broker
	history      *recorder.Store                  // nil without a data directory
	queue        string                           // the session of the history
	kept         atomic.Pointer[history.Settings] // see settings
	reconfigured chan struct{}                    // has a value if the table must be refilled

	started int64 // in Unix milliseconds
	// The queue of the history repeats the messages that are in no file yet. refill reads them afterwards.
	repeating atomic.Bool
	repeated  atomic.Int64
	filled    atomic.Bool
	partial   atomic.Bool // the refill has not read the whole history
	retained  retainedScan
	file      valueFile
	// lostUntil is 0, or the time in Unix milliseconds before which values are unknown, because this node had no file.
	lostUntil atomic.Int64

	bypassMu   sync.Mutex
	stopBypass func() // nil unless the feed observes the broker, see adjustBypass
}

// tableBytes returns the memory for current values.
func tableBytes(m budget.Memory) int {
	const withoutLimit = 64 << 20
	if m <= 0 || m == math.MaxInt64 {
		return withoutLimit
	}
	return int(min(m/16, 1<<30))
}

// newFeed returns a feed that takes only retained messages, until start is called.
func (a *API) newFeed(b *broker.Broker) *feed {
	f := &feed{broker: b, reconfigured: make(chan struct{}, 1)}
	f.kept.Store(new(history.Settings))
	f.Table = current.New(current.Options{
		Bytes: tableBytes(budget.OfProgram()), SenderOf: func(m *current.Message) current.Sender { return a.senderOf(b, m) },
		CatchUp: f.catchUp,
	})
	f.declarations = newDeclarations(a, f)
	f.filled.Store(true)
	return f
}

// senderOf identifies the publisher of a message. Myelin's own clients send for no device.
func (a *API) senderOf(b *broker.Broker, m *current.Message) (from current.Sender) {
	switch {
	case m.Client == "" && m.Source != current.Recorded: // only the history always knows the client
		from.User = a.userNamedIn(m.Topic)
	case m.Client != "" && !hidden.Get(b).IsOwnClient(m.Client):
		from = current.Sender{Client: m.Client, User: hidden.Get(b).UserOf(m.Client)}
	}
	if u := storedUser(a.table, from.User); u != nil {
		from.UserID = u.ID
	}
	return from
}

// userNamedIn returns the stored user who may publish to a topic because the topic has the user's name, or "".
func (a *API) userNamedIn(name string) string {
	for level := range topic.Levels(name) {
		isOwn := func(filter string) bool {
			return topic.Match(filter, name) && slices.Contains(strings.Split(filter, "/"), level)
		}
		if u := storedUser(a.table, level); u != nil && slices.ContainsFunc(a.users.Accounts.TopicsOf(u).Publish, isOwn) {
			return u.Name
		}
	}
	return ""
}

// settings returns those of the history.
func (f *feed) settings() *history.Settings { return f.kept.Load() }

func (f *feed) hasHistory() bool { return f.history != nil && len(f.settings().Topics) > 0 }

// keeps reports whether the history gets the messages of a topic.
func (f *feed) keeps(name string) bool { return f.settings().Keeps(name) }

// hearsAny reports whether the table learns of new messages on one of the topics, or would if there are none yet.
func (f *feed) hearsAny(topics []string) bool {
	isHeard := func(name string) bool { return f.keeps(name) || f.retainedAt(name) != nil }
	return slices.ContainsFunc(topics, isHeard) || (topics == nil && f.hasHistory())
}

func (f *feed) index() *declared.Index { return f.declarations.index.Load() }

// start begins to follow the history, and to store values, alarms and declarations in the data directory.
func (f *feed) start(dir string, log *slog.Logger) (stop func()) {
	file := &alarmFile{lineFile[current.Memo]{name: filepath.Join(dir, "alarms.jsonl"), holds: "alarms", log: log}}
	declarations := &lineFile[declarationLine]{name: filepath.Join(dir, "declarations.jsonl"), holds: "declarations", log: log}
	f.file = newValueFile(dir, log)
	if f.hasHistory() {
		f.loadSigns()
	} else {
		f.file.discard()
	}
	readUntil := f.declarations.load(declarations)
	f.file.isExpected = f.declarations.period.Lasting
	f.started = time.Now().UnixMilli()
	f.filled.Store(!f.hasHistory())
	f.repeating.Store(!f.filled.Load())
	f.declarations.beforeRefill.Store(!f.filled.Load())
	f.recall(file.memos())
	f.history.Listen(recorder.Listener{Hear: f.hear, TakingChanged: f.adjustBypass})
	f.adjustBypass()
	stopWatching := hidden.Get(f.broker).WatchHistoryLosses(f.hearLost)
	stopWorking := background.Start(context.Background(), func(ctx context.Context) {
		var all sync.WaitGroup
		all.Go(func() { f.Run(ctx) })
		all.Go(func() { file.keep(ctx, f.Table) })
		all.Go(func() { f.declarations.keep(ctx, declarations) })
		f.maintain(ctx, readUntil)
		all.Wait()
	})
	return func() {
		stopWatching()
		stopWorking()
	}
}

// recall adds stored alarms, or those of another node. Only the history can end them, so it must keep their topics.
func (f *feed) recall(all []current.Memo) {
	keeps := f.settings().Keeps
	f.Recall(slices.DeleteFunc(all, func(m current.Memo) bool { return !keeps(m.Topic) }))
}

func messageOf(r *recorder.Record) current.Message {
	return current.Message{Topic: r.Topic, Client: r.Client, Payload: r.Payload, Millis: r.Millis}
}

func (f *feed) catchUp() {
	if f.history != nil {
		f.history.CatchUp(context.Background())
	}
	f.declarations.apply()
}

func (f *feed) hear(r *recorder.Record) {
	if r.Millis < f.started && f.repeating.Load() {
		f.repeated.Add(1)
		return
	}
	switch {
	case !f.keeps(r.Topic): // after a reload the queue may have messages on other topics
	case declared.IsTopic(r.Topic):
		f.declarations.hear(messageOf(r), &f.logins)
	case strings.HasPrefix(r.Topic, store.PresencePrefix):
		f.logins.hear(r)
	default:
		f.Add(messageOf(r))
	}
}

// hearLost takes a message for which the queue of the history has no room.
func (f *feed) hearLost(p *packet.Publish) {
	if store.IsPresence(p.Topic()) {
		f.logins.forget(string(p.Topic()))
	}
	f.offer(p, store.StampIn(p.Note(), 0, time.Now().UnixMilli()))
}

// adjustBypass lets the feed observe the broker itself for as long as messages are stuck in the queue of the history.
func (f *feed) adjustBypass() {
	f.bypassMu.Lock()
	defer f.bypassMu.Unlock()
	switch isStuck := f.hasHistory() && !f.history.IsTaking(); {
	case isStuck && f.stopBypass == nil:
		f.stopBypass = f.broker.Observe(func(o broker.Observation) {
			if o.Kind == broker.Published {
				f.offer(o.Message, store.Stamp{Millis: time.Now().UnixMilli(), Publisher: o.ClientID})
			}
		})
	case !isStuck && f.stopBypass != nil:
		f.stopBypass()
		f.stopBypass = nil
	}
}

// offer copies a message that the history would keep. It runs on the way of that message.
func (f *feed) offer(p *packet.Publish, stamp store.Stamp) {
	name := string(p.Topic())
	take := f.Offer
	switch {
	case !f.keeps(name):
		return
	case declared.IsTopic(name):
		take = f.declarations.offer
	case !current.HasValues(name, len(p.Payload())):
		return
	}
	if m := p.Message(); !recorder.Hides(m, stamp.Publisher, nil) {
		take(current.Message{
			Topic: m.Topic, Client: stamp.Publisher, Payload: bytes.Clone(m.Payload), Millis: stamp.Millis, Source: current.Unrecorded,
		})
	}
}

// maintain refills the table, and then saves it from time to time, until ctx ends. It refills the table again after a
// reload, and when a node has copied older messages from another one. The declarations up to declaredUntil are known.
func (f *feed) maintain(ctx context.Context, declaredUntil int64) {
	defer f.saveValues()
	if f.repeating.Load() {
		f.awaitRepeats(ctx)
		f.repeating.Store(false)
		f.declarations.replay(ctx, declaredUntil)
		f.loadValues(ctx)
		f.refill(ctx)
	}
	f.filled.Store(true)
	begin := cmp.Or(f.history.Begin(), time.Now())
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.reconfigured:
			f.removeUnkept()
			f.saveValues()
			begin = time.Now().Add(time.Minute) // nothing counts as read
		case <-time.After(time.Minute):
		}
		if !f.hasHistory() {
			f.file.discard()
			continue
		}
		f.loadValues(ctx)
		if first := f.history.Begin(); !first.IsZero() && first.Before(begin.Add(-time.Second)) {
			begin = first
			f.declarations.replay(ctx, 0)
			f.refill(ctx)
		}
		f.saveValuesIfDue()
	}
}

// refillTime limits the reading of a large history after a start.
const refillTime = 20 * time.Second

// awaitRepeats waits until the history has taken the messages that waited in its queue at the start, or has made no
// progress for some seconds.
func (f *feed) awaitRepeats(ctx context.Context) {
	const step, longestPause = 100 * time.Millisecond, 5 * time.Second
	quiet := time.Duration(0)
	wasEmpty := false
	for before := int64(0); quiet < longestPause && clock.Sleep(ctx, step) == nil; quiet += step {
		session, _ := f.broker.Session(f.queue)
		if now := f.repeated.Load(); now != before {
			before = now
			quiet = 0
		} else if wasEmpty {
			return
		}
		wasEmpty = f.history.IsTaking() && session.Queued == 0
	}
}

// refill reads the history, the newest message first, for a limited time.
func (f *feed) refill(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refillTime)
	defer cancel()
	table := f.Refill(f.settings().Keeps)
	if !f.file.saved.IsZero() {
		table.SavedAt = f.file.saved.UnixMilli()
	}
	hasRoom := true
	err := f.history.ReadBack(ctx, recorder.Period{}, recorder.AllSenders(), func(r *recorder.Record) bool {
		hasRoom = table.Add(messageOf(r))
		return hasRoom && ctx.Err() == nil
	})
	f.partial.Store(err != nil || ctx.Err() != nil || !hasRoom)
}

// find returns the values of some devices. After a partial refill, a device may have sent more than the table knows.
func (f *feed) find(wanted ...current.Selection) []current.Found {
	all := f.Find(wanted...)
	isRetained := func(v current.Value) bool { return v.Source.IsRetained() }
	for i, x := range all {
		isDoubtful := len(x.Values) == 0 || slices.ContainsFunc(x.Values, isRetained)
		if isDoubtful && f.partial.Load() {
			all[i].Incomplete = "the broker has read only the newest part of its history, so a rare value may be missing or old"
		}
	}
	return all
}

// doubt returns why the table may lack an alarm, or "".
func (f *feed) doubt() string {
	switch {
	case !f.filled.Load():
		return "the broker has just started, and is still reading the values of its devices"
	case f.hasHistory() && !f.history.IsTaking():
		return "the history takes no messages, so a value that waits in its queue may be missing"
	}
	return f.Doubt()
}

// removeUnkept removes the values that the history has stopped following, because no newer message could replace them.
func (f *feed) removeUnkept() {
	keeps := f.settings().Keeps
	f.Remove(func(v *current.Value) bool { return v.Source.IsRetained() || !keeps(v.Topic) })
	f.retained.restart()
}

// reloaded takes new settings.
func (f *feed) reloaded(c history.Settings) {
	before := f.kept.Swap(&c)
	if slices.Equal(before.Topics, c.Topics) && slices.Equal(before.Except, c.Except) {
		return
	}
	f.logins.clear() // the history may stop keeping presence messages
	f.adjustBypass()
	select {
	case f.reconfigured <- struct{}{}:
	default:
	}
}

// forRule returns the current values on the topics that a rule covers. ready is false while the table is refilled.
func (f *feed) forRule(covers func(*reading.Reading) bool) (all []probe.Known, ready bool) {
	if !f.filled.Load() {
		return nil, false
	}
	f.readRetained()
	for _, v := range f.Matching(func(v *current.Value) bool { return v.Source != current.Retained && covers(&v.Reading) }) {
		switch {
		case v.Source == current.Imported:
			if f.isStillImported(v.Topic) {
				all = append(all, probe.Known{Reading: v.Reading, At: v.At, Imported: true})
			}
		case !f.isOrphan(&v):
			all = append(all, probe.Known{Reading: f.presentReading(&v), At: v.At, MayBeOld: v.Source == current.Glimpsed})
		}
	}
	return all, true
}
