package transport

import (
	"fmt"
	"math"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// With a timer for each loop, a fleet would cost a wake-up and a write to each subscriber for each loop. So one
// goroutine, the sweeper, has the only timer. It takes over the loops that wait, handles their input in one turn, and
// gives them back before it writes the output. No connection changes its loop, so the loops can share the work again at
// any moment.

// sweeper reads the quiet connections of all moderating loops.
type sweeper struct {
	d     *reactor
	timer int      // a timerfd
	f     *os.File // owns timer
	rc    syscall.RawConn
	loops atomic.Int32 // the number of loops that have not ended
	idle  atomic.Bool  // the timer is not running
	due   atomic.Int64 // when the timer expires, by the server's clock

	// Used by the sweeper's goroutine only.
	t       *Turn // allocated by the first sweep
	held    []heldLoop
	answers []*loop // the loops with events of the stage readLast, for the second turn of the sweep
}

// heldLoop is a loop whose epoll.mu the sweeper holds.
type heldLoop struct {
	l      *loop
	events []unix.EpollEvent
}

func newSweeper(d *reactor) (*sweeper, error) {
	timer, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("timerfd_create: %w", err)
	}
	w := &sweeper{d: d, timer: timer}
	if w.f, w.rc, err = pollable(timer, "timer"); err != nil {
		return nil, err
	}
	w.loops.Store(int32(len(d.s.loops)))
	w.idle.Store(true)
	return w, nil
}

// run sweeps whenever the timer expires, until all loops have ended.
func (w *sweeper) run() {
	_ = w.rc.Read(func(uintptr) bool { // fails when loopEnded has closed the file
		for range 16 { // like a loop that is behind, it goes before other goroutines for a while
			if !w.sweep() {
				break
			}
		}
		return false
	})
}

// loopEnded is called by each loop that ends.
func (w *sweeper) loopEnded() {
	if w.loops.Add(-1) == 0 {
		_ = w.f.Close()
	}
}

// ensureRunning starts the timer if it is not running. A loop calls it after it has begun to moderate.
func (w *sweeper) ensureRunning() {
	if w.idle.Swap(false) {
		w.startTimer(w.d.s.o.ModerationDelay / 2)
	}
}

// isLate reports whether the next sweep is due.
func (w *sweeper) isLate() bool { return w.d.s.clock.Now() > w.due.Load() }

// takes reports whether the sweeper handles a workload itself. Waking the only loop would gain nothing.
func (w *sweeper) takes(work workload) bool { return len(w.d.s.loops) == 1 || work.fitsSweep() }

func (w *sweeper) startTimer(wait time.Duration) {
	w.due.Store(w.d.s.clock.Now() + int64(wait))
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(wait), 1))} // 0 would stop it
	// The call cannot fail with these arguments. See sys_linux.go for why it is raw.
	_, _, _ = syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(w.timer), 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
}

// sweep handles the input of the moderating loops that have not read it lately. It reports whether that has taken so
// long that the next sweep is due.
func (w *sweeper) sweep() (again bool) {
	d := w.d
	w.idle.Store(true) // first, so that a loop that begins to moderate is either seen here, or starts the timer
	now := d.s.clock.Now()
	oldest := now
	isNeeded := false
	var total workload
	for _, l := range d.s.loops {
		e := l.ep
		if !e.needsSweeps.Load() {
			continue
		}
		isNeeded = true
		if !d.isFresh(e, now) && e.mu.TryLock() {
			total = w.takeOver(l, total)
		}
		oldest = min(oldest, e.polled.Load())
	}
	if !isNeeded {
		return false
	}
	w.idle.Store(false)
	w.startTimer(untilSweep(oldest, now, d.s.o.ModerationDelay))
	w.turn()
	w.takeOverAnswers()
	w.turn()
	return w.isLate()
}

// takeOver reads the events of a loop whose lock the caller has taken. It keeps the loop if its work fits into the
// sweep, which has the workload total so far. It returns the new total.
func (w *sweeper) takeOver(l *loop, total workload) workload {
	e := l.ep
	if !e.needsSweeps.Load() || !l.mail.isAsleep() { // its goroutine is about to run
		e.mu.Unlock()
		return total
	}
	n := w.d.poll(e)
	work := workload{events: n, posts: l.mail.length()}
	if work == (workload{}) {
		w.giveBack(l, e.polled.Load())
		return total
	}
	l.mail.awake()
	answers, others := e.splitOff(e.events[:n], readLast)
	talkative, quiet := e.splitOff(others, readFirst)
	if len(talkative) > 0 || !w.takes(total.plus(work)) {
		e.left = n
		w.wakeAndUnlock(l)
		return total
	}
	w.held = append(w.held, heldLoop{l: l, events: quiet})
	e.left = len(answers)
	if e.left > 0 {
		w.answers = append(w.answers, l)
	}
	return total.plus(work)
}

// takeOverAnswers takes the loops over again whose answers are still unread. A loop that has run meanwhile has read
// them itself.
func (w *sweeper) takeOverAnswers() {
	for _, l := range w.answers {
		e := l.ep
		if !e.mu.TryLock() {
			continue
		}
		if e.left == 0 || !e.needsSweeps.Load() || !l.mail.isAsleep() {
			e.mu.Unlock()
			continue
		}
		l.mail.awake()
		w.held = append(w.held, heldLoop{l: l, events: e.events[:e.left]})
		e.left = 0
	}
	w.answers = w.answers[:0]
}

// turn handles the events and the mailboxes of the held loops, gives them back, and writes the output. Deadlines, bulk
// input and long mailboxes are left to the loops, which can work on them in parallel.
func (w *sweeper) turn() {
	if len(w.held) == 0 {
		return
	}
	if w.t == nil {
		w.t = newTurn(w.d.s, nil)
		w.t.writesAlone = sweepWrites
		if len(w.d.s.loops) == 1 {
			w.t.writesAlone = math.MaxInt
		}
	}
	w.t.begin()
	for _, h := range w.held {
		w.d.handleAll(w.t, h.l.ep, h.events)
	}
	for _, h := range w.held {
		mail := workload{posts: h.l.mail.length()}
		if mail.posts > 0 && w.takes(mail) {
			h.l.runPosted(w.t)
		}
	}
	for _, h := range w.held {
		w.giveBack(h.l, w.t.Now)
	}
	w.held = w.held[:0]
	w.t.end()
}

// giveBack releases a loop. It wakes the loop's goroutine if that has something to do.
func (w *sweeper) giveBack(l *loop, now int64) {
	w.d.review(l, now)
	if l.exit || l.ep.moderation.mustSwitch || !w.d.sleep(l) {
		w.wakeAndUnlock(l)
		return
	}
	l.ep.mu.Unlock()
}

// wakeAndUnlock leaves a loop to its goroutine. The lock keeps the loop from closing its eventfd meanwhile.
func (w *sweeper) wakeAndUnlock(l *loop) {
	w.d.wake(l)
	l.ep.mu.Unlock()
}
