package loglimit

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"
)

const (
	period = time.Hour // between two counts of the same line

	// Limits on the clients that are counted individually: maxNamed per kind of line, maxOfAddress per address within a
	// kind, and maxAll in total. Further clients share a counter. They also share a counter once maxOnce clients at
	// their address have caused just one line each, because that may be a single client with changing identifiers.
	maxNamed     = 100
	maxOfAddress = 20
	maxOnce      = 5
	maxAll       = 2000
	maxReasons   = 200 // kinds of lines with a reason; for later ones only the message counts

	// Limits for a message about the program itself: lines in a burst, and lines per second.
	burst       = 200
	rate        = 10
	maxMessages = 500 // messages with their own limit; further messages share a limit
)

// limiter records which lines were logged, and counts the suppressed repeats. The mutex mu guards its state. Code that
// needs both mutexes must lock the reporting mutex first.
type limiter struct {
	mu       sync.Mutex
	kinds    map[kindKey]*kind
	all      int // number of clients that are counted individually
	messages map[string]*budget
	pending  []*entry // ordered by due, which is one period after an entry was added
	timer    *time.Timer
	closed   bool

	reporting sync.Mutex // held while counts are logged, so that close waits for them
}

func newLimiter() *limiter {
	return &limiter{kinds: map[kindKey]*kind{}, messages: map[string]*budget{}}
}

// kindKey identifies a kind of line: the message and its reason.
type kindKey struct {
	message string
	reason  uint64
}

// kind holds the clients that have caused one kind of line.
type kind struct {
	key      kindKey
	clients  map[source]*entry
	networks map[netip.Addr]*ofNetwork
	others   *entry // all clients without their own entry, or nil
}

// ofNetwork counts the clients from one network address that have caused one kind of log line.
type ofNetwork struct {
	named  int
	once   int // number of them that have caused a single line
	others *entry
}

// entry is a line that was logged. It counts equal lines that were left out afterwards.
type entry struct {
	line       slog.Record // the line that reports the count
	to         slog.Handler
	whose      string // describes the counted clients if there are several
	suppressed int    // number of lines left out
	again      bool   // at least one line was ever left out
	since      time.Time
	due        time.Time
	forget     func() // called with the lock held if no line was left out for a period
}

// budget is a token bucket that limits how often one message about the program itself is logged.
type budget struct {
	entry
	tokens  float64 // number of lines that may be logged now
	at      time.Time
	pending bool // entry is in limiter.pending
}

const (
	othersOfAddress = "this and others of its address"
	othersOfAll     = "this and others"
)

// client reports whether to log a line about a client. If the returned attribute is not empty, the caller adds it to
// the line.
func (l *limiter) client(about *subject, r *slog.Record, to slog.Handler) (extra slog.Attr, ok bool) {
	key := kindKey{r.Message, about.class()}
	from := about.source
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return extra, true
	}
	k := l.kinds[key]
	if k == nil && len(l.kinds) >= maxReasons {
		key.reason = 0
		k = l.kinds[key]
	}
	if k == nil {
		k = &kind{key: key, clients: map[source]*entry{}, networks: map[netip.Addr]*ofNetwork{}}
		l.kinds[key] = k
	}
	n := k.networks[from.network]
	if e := k.clients[from]; e != nil {
		e.suppressed++
		if !e.again {
			e.again = true
			n.once--
		}
		return extra, false
	}
	crowded := n != nil && (n.named >= maxOfAddress || n.once >= maxOnce)
	whose := ""
	others := (**entry)(nil)
	switch {
	case crowded:
		whose = othersOfAddress
		others = &n.others
	case len(k.clients) >= maxNamed || l.all >= maxAll:
		whose = othersOfAll
		others = &k.others
	default:
		l.addClient(k, from, r, to)
		return extra, true
	}
	if e := *others; e != nil {
		e.suppressed++
		if e.suppressed == 1 {
			e.line = keep(r)
			e.to = to
		}
		return extra, false
	}
	*others = l.add(&entry{line: keep(r), to: to, whose: whose, forget: func() {
		*others = nil
		l.tidy(k, from.network)
	}})
	return slog.String("others", "are only counted, once an hour"), true
}

// addClient adds an entry for a single client.
func (l *limiter) addClient(k *kind, from source, r *slog.Record, to slog.Handler) {
	n := k.networks[from.network]
	if n == nil {
		n = &ofNetwork{}
		k.networks[from.network] = n
	}
	n.named++
	n.once++
	l.all++
	e := &entry{line: keep(r), to: to}
	e.forget = func() {
		delete(k.clients, from)
		n.named--
		if !e.again {
			n.once--
		}
		l.all--
		l.tidy(k, from.network)
	}
	k.clients[from] = l.add(e)
}

// tidy removes the given network from k if the network has no entries left. If k is then empty, tidy removes k from the
// limiter.
func (l *limiter) tidy(k *kind, network netip.Addr) {
	if n := k.networks[network]; n != nil && n.named == 0 && n.others == nil {
		delete(k.networks, network)
	}
	if len(k.networks) == 0 && k.others == nil {
		delete(l.kinds, k.key)
	}
}

// program reports whether to log a line about the program itself. If the returned attribute is not empty, the caller
// adds it to the line.
func (l *limiter) program(r *slog.Record, to slog.Handler) (extra slog.Attr, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return extra, true
	}
	now := time.Now()
	message := r.Message
	b := l.messages[message]
	if b == nil && len(l.messages) >= maxMessages {
		message = ""
		b = l.messages[message]
	}
	if b == nil {
		b = &budget{tokens: burst, at: now}
		b.forget = func() { b.pending = false }
		l.messages[message] = b
	}
	b.tokens = min(b.tokens+now.Sub(b.at).Seconds()*rate, burst)
	b.at = now
	if b.tokens < 1 {
		b.suppressed++
		if b.suppressed == 1 {
			b.line = keep(r)
			b.to = to
		}
		if !b.pending {
			b.pending = true
			l.add(&b.entry)
		}
		return extra, false
	}
	b.tokens--
	if b.suppressed > 0 {
		extra = slog.Int("left_out", b.suppressed)
		b.suppressed = 0
		b.since = now
	}
	return extra, true
}

// add schedules e to have its number of suppressed lines reported after one period. It returns e.
func (l *limiter) add(e *entry) *entry {
	e.since = time.Now()
	e.due = e.since.Add(period)
	l.pending = append(l.pending, e)
	if l.timer == nil {
		l.timer = time.AfterFunc(period, l.report)
	} else if len(l.pending) == 1 {
		l.timer.Reset(period)
	}
	return e
}

// report logs the number of suppressed lines for each entry whose reporting period has ended.
func (l *limiter) report() {
	l.reporting.Lock()
	defer l.reporting.Unlock()
	l.mu.Lock()
	now := time.Now()
	var counts []count
	for len(l.pending) > 0 && !l.closed {
		e := l.pending[0]
		if wait := e.due.Sub(now); wait > 0 {
			l.timer.Reset(wait)
			break
		}
		l.pending[0] = nil
		l.pending = l.pending[1:]
		if e.suppressed == 0 {
			e.forget()
			continue
		}
		counts = append(counts, e.count(now))
		e.due = now.Add(period)
		l.pending = append(l.pending, e)
	}
	l.mu.Unlock()
	write(counts)
}

// close logs all counts.
func (l *limiter) close() {
	l.reporting.Lock()
	defer l.reporting.Unlock()
	l.mu.Lock()
	l.closed = true
	if l.timer != nil {
		l.timer.Stop()
	}
	var counts []count
	for _, e := range l.pending {
		if e.suppressed > 0 {
			counts = append(counts, e.count(time.Now()))
		}
	}
	l.pending = nil
	l.mu.Unlock()
	write(counts)
}

// count is a line that reports how many lines were left out.
type count struct {
	line slog.Record
	to   slog.Handler
}

// count builds the log line that says how many repeats of e were suppressed, and resets that counter.
func (e *entry) count(now time.Time) count {
	r := e.line.Clone()
	r.Time = now
	r.AddAttrs(slog.Int("left_out", e.suppressed), slog.String("within", now.Sub(e.since).Round(time.Second).String()))
	if e.whose != "" {
		r.AddAttrs(slog.String("clients", e.whose))
	}
	e.suppressed = 0
	e.since = now
	return count{r, e.to}
}

func write(counts []count) {
	ctx := context.Background()
	for _, c := range counts {
		if c.to.Enabled(ctx, c.line.Level) {
			_ = c.to.Handle(ctx, c.line) // errors are ignored, as in slog.Logger
		}
	}
}
