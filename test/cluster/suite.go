package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// suite is one run. The first failure ends ctx, which kills the nodes and makes all further steps return at once.
type suite struct {
	o       options
	rng     *rand.Rand
	ctx     context.Context
	fail    context.CancelCauseFunc
	running sync.WaitGroup

	nodes  []*node
	spare  *node   // runs only during a change of membership
	far    *node   // the single broker at the far end of the bridge
	annex  []*node // for a broker or cluster that starts from other data
	size   int     // how many members the cluster has now
	leader *node   // before the current fault

	userFlags      []string // with which the nodes store users
	storedPassword string   // of storedUser
	devices        sync.Map // the identifiers of the cluster's devices, by their *client.Client

	ledger    ledger
	owners    owners
	wills     *wills
	beacons   *beacons
	presence  *presence
	commands  *commands
	bridged   *reader // at the far end of the bridge
	hook      webhook
	testators int // clients with wills so far
	markers   int // retained messages so far; see writeMarker

	inFault, finishing atomic.Bool
	publishing         sync.WaitGroup
	hold               sync.Mutex // the publishers wait while it is locked
	connections        atomic.Int64
	previousRuns       atomic.Bool // a node has the previous version
}

func newSuite(o options) *suite {
	s := &suite{o: o, size: o.nodes, wills: newWills(), presence: newPresence("the watcher"), rng: rand.New(rand.NewPCG(o.seed, 0))}
	s.commands = newCommands()
	s.ctx, s.fail = context.WithCancelCause(context.Background())
	for i := 1; i <= o.nodes; i++ {
		n := newNode(o, i)
		if hasFault(o.faults, "upgrade") && o.previousProgram != "" {
			n.program = o.previousProgram
			s.previousRuns.Store(true)
		}
		s.nodes = append(s.nodes, n)
	}
	s.spare, s.beacons = newNode(o, o.nodes+1), newBeacons(s.nodes)
	for _, n := range append(slices.Clone(s.nodes), s.spare) {
		n.join = s.nodes
	}
	s.far, s.annex = newNode(o, 10), []*node{newNode(o, 11), newNode(o, 12), newNode(o, 13)}
	return s
}

func (s *suite) machines() []*node { return slices.Concat(s.nodes, s.annex, []*node{s.spare, s.far}) }

func (s *suite) run() error {
	began := time.Now()
	s.setUp()
	if s.ctx.Err() != nil {
		return fmt.Errorf("start: %w", context.Cause(s.ctx))
	}
	const row = "%-8v  %-20v  %-6v  %6v  %12v  %25v\n"
	fmt.Printf(row, "time", "fault", "leader", "took", "acknowledged", "longest silence")
	goesOn := func(round int) bool {
		if s.o.duration > 0 {
			return time.Since(began) < s.o.duration
		}
		return round < s.o.rounds
	}
	for round := 0; goesOn(round); round++ {
		faults := s.schedule()
		if len(faults) == 0 {
			break
		}
		for _, f := range faults {
			if !goesOn(round) {
				break
			}
			at := time.Now()
			s.writeMarker()
			s.awaitReady()
			leader := s.leader.name
			s.inFault.Store(true)
			f.inject(s)
			s.inFault.Store(false)
			s.checkRecovery()
			if !s.o.short {
				s.checkRecords(s.ledger.mark())
			}
			if s.ctx.Err() != nil {
				return fmt.Errorf("%s at %s, with leader %s: %w", f.name, at.Format(time.TimeOnly), leader, context.Cause(s.ctx))
			}
			count, silence := s.ledger.endPeriod()
			took := time.Since(at).Round(time.Second)
			fmt.Printf(row, at.Format(time.TimeOnly), f.name, leader, took, count, silence)
		}
	}
	s.finish()
	if s.ctx.Err() != nil {
		return context.Cause(s.ctx)
	}
	fmt.Printf("passed in %v: %s\n", time.Since(began).Round(time.Second), s.ledger.summary())
	fmt.Printf("%d connections, %d deliveries at QoS 0, %d wills\n", s.connections.Load(), s.beacons.count(), s.wills.count())
	fmt.Printf("each history and both far ends have all messages; the presence of %d clients is true\n", s.presence.count())
	fmt.Println(s.commands.summary())
	fmt.Printf("%d owners of the contended session, one at a time\n", s.owners.count())
	return nil
}

func (s *suite) setUp() {
	s.buildNetwork()
	s.execute(s.o.program, "cluster", "secret", s.file("secret"))
	for _, n := range s.machines() {
		s.check(os.Mkdir(n.disk, 0o755))
	}
	for i, n := range s.nodes {
		if hasFault(s.o.faults, "full-disks") || (i == 0 && hasFault(s.o.faults, "full-disk")) {
			s.execute("mount", "-t", "tmpfs", "-o", "size=512m", "tmpfs", n.disk)
			n.mounted = s.ctx.Err() == nil
		}
	}
	s.enableUsers()
	s.writeSettings()
	s.start(s.far)
	s.start(s.nodes...)
	s.awaitReady()
	s.addStoredUser()
	s.awaitWorkingForwards()
	s.startClients()
	s.checkRecovery()
	s.ledger.endPeriod()
}

// checkRecovery waits until all nodes and clients work, and makes all checks.
func (s *suite) checkRecovery() {
	owners := s.owners.count()
	s.awaitReady()
	mark := s.ledger.mark()
	beacon := s.beacons.sent.Load()
	s.await(func() error { return s.ledger.checkProgress(mark, len(mark)) })
	s.await(func() error { return s.ledger.checkComplete(mark) })
	s.await(func() error { return s.beacons.checkFlow(beacon) })
	s.await(s.wills.checkComplete)
	for _, n := range s.nodes {
		s.await(func() error { return s.readRetained(n, mark) })
	}
	s.await(func() error {
		if s.owners.count() == owners {
			return errors.New("no client can take over the contended session")
		}
		return nil
	})
	s.check(s.owners.check())
	s.verify()
	s.awaitTracking()
	s.checkAgreement()
}

// checkBetween is checkRecovery between two parts of a fault.
func (s *suite) checkBetween() {
	s.inFault.Store(false)
	s.checkRecovery()
	s.inFault.Store(true)
}

// finish stops the publishers and the moves of the clients, and accounts for the last messages.
func (s *suite) finish() {
	s.finishing.Store(true)
	s.publishing.Wait()
	mark := s.ledger.mark()
	s.await(func() error { return s.ledger.checkComplete(mark) })
	s.checkRecords(mark)
	s.checkPresence()
	s.checkOutcomes()
	s.check(s.owners.check())
	s.verify()
}

func (s *suite) close() (err error) {
	s.fail(nil)
	s.running.Wait()
	for _, n := range s.nodes {
		if n.mounted {
			_, failure := command(context.Background(), "umount", "--lazy", n.disk)
			err = errors.Join(err, failure)
		}
	}
	return err
}

// check fails the run unless err is nil, and reports whether it is.
func (s *suite) check(err error) bool {
	if err != nil {
		s.fail(err)
	}
	return err == nil
}

// await calls try until it succeeds. The run fails with its last error if that takes too long.
func (s *suite) await(try func() error) {
	const shortest, longest = 20 * time.Millisecond, 200 * time.Millisecond
	for began := time.Now(); s.ctx.Err() == nil; s.sleep(min(shortest+time.Since(began)/4, longest)) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > s.o.patience {
			s.fail(fmt.Errorf("after %v: %w", s.o.patience, err))
		}
	}
}

// sleep waits, and reports whether the run goes on.
func (s *suite) sleep(d time.Duration) bool {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
	return s.ctx.Err() == nil
}
