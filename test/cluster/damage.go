package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Folders in a node's folder cluster.
const (
	raftFiles   = "log/jetstream/system/_js_/S-*/"
	metaFiles   = "log/jetstream/system/_js_/_meta_/"
	streamFiles = "log/jetstream/log/streams/log/"
)

// target is the largest file that matches a pattern.
type target struct {
	pattern string
	// noticed is the size from which the node must report each harm. Others look like a crash, or touch nothing that is
	// still needed.
	noticed int64
}

const (
	always = 0
	maybe  = 1 << 62
)

func raftLog() target { return target{raftFiles + "msgs/*.blk", 4096} }

// damageFaults returns a fault for each kind of file.
func damageFaults() []fault {
	all := func(targets ...target) func(*suite) { return func(s *suite) { s.damageInTurn(targets) } }
	return []fault{
		{"flipped-bit", func(s *suite) { s.damage(raftLog(), "flip") }},
		{"damaged-raft-log", all(raftLog(), target{raftFiles + "msgs/index.db", maybe})},
		{"damaged-stream", all(target{streamFiles + "msgs/*.blk", maybe}, target{streamFiles + "meta.inf", always})},
		{"damaged-meta", all(target{metaFiles + "msgs/*.blk", maybe}, target{metaFiles + "commit.idx", maybe},
			target{raftFiles + "peers.idx", always}, target{"log/members.json", always}, target{"log/mark.json", maybe})},
		{"damaged-vote", all(target{raftFiles + "tav.idx", always}, target{metaFiles + "tav.idx", always})},
		{"damaged-snapshot", all(target{raftFiles + "snapshots/*", always}, target{metaFiles + "snapshots/*", always})},
		{"damaged-database", all(target{"state/*.sst", maybe}, target{"state/*.log", maybe}, target{"state/MANIFEST-*", maybe},
			target{"state/OPTIONS-*", maybe}, target{"state/clock", maybe})},
		{"damaged-running", (*suite).damageRunning},
		{"old-copy", (*suite).restoreOldCopy},
		{"old-snapshot", (*suite).rollBackDisk},
		{"power-cut", (*suite).cutPower},
	}
}

var damageLine = regexp.MustCompile(`level=(WARN|ERROR) msg="[^"]*(damaged|may lack a part)`)

func (n *node) clusterFile(name string) string { return filepath.Join(n.data(), "cluster", name) }

// find returns the file of a target, or "".
func (n *node) find(t target) (path string, size int64) {
	paths, _ := filepath.Glob(n.clusterFile(t.pattern)) // the patterns are valid
	for _, p := range paths {
		if info, err := os.Stat(p); err == nil && info.Size() > size {
			path = p
			size = info.Size()
		}
	}
	return path, size
}

// harm flips a bit of a file, cuts it short or removes it.
func harm(path, how string, size int64) error {
	at := size * 3 / 10
	switch how {
	case "cut":
		return os.Truncate(path, at)
	case "remove":
		return os.Remove(path)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, at); err == nil {
		_, err = f.WriteAt([]byte{b[0] ^ 4}, at)
	}
	return errors.Join(err, f.Close())
}

func (s *suite) damageInTurn(targets []target) {
	for _, t := range targets {
		for _, how := range []string{"flip", "cut", "remove"} {
			s.damage(t, how)
			s.checkBetween()
			if s.ctx.Err() != nil {
				fmt.Println("failed with:", how, t.pattern)
				return
			}
		}
	}
}

func (s *suite) damage(t target, how string) {
	victim := s.nodes[s.rng.IntN(len(s.nodes))]
	if path, _ := victim.find(t); path == "" { // a clean stop writes snapshots, indexes and tables
		s.restartAs([]*node{victim}, victim.program)
	}
	s.outlive(victim, func() {}, func() (noticed bool) {
		path, size := victim.find(t)
		if path == "" {
			fmt.Printf("%s has no file %s to %s\n", victim.name, t.pattern, how)
			return false
		}
		s.check(harm(path, how, size))
		return size >= t.noticed
	})
}

// outlive makes a node's disk the only one in a majority that has some acknowledged messages, and then spoils it. A
// minority falls behind, the others are killed, and the victim starts with that minority before the rest does.
func (s *suite) outlive(victim *node, whileBehind func(), spoil func() (noticed bool)) {
	others := s.others(victim)
	s.rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	behind := others[:len(others)/2]
	intact := others[len(others)/2:]
	log := s.watchLog(victim)
	s.stop(os.Kill, behind...)
	s.endure(0)
	whileBehind()
	s.endure(time.Second)
	s.stop(os.Kill, s.others(behind...)...)
	if s.ctx.Err() != nil {
		return
	}
	noticed := spoil()
	s.start(append(slices.Clone(behind), victim)...)
	s.sleep(2 * brief) // enough for an election
	s.start(intact...)
	s.awaitRecovery(victim)
	if noticed && !damageLine.MatchString(log()) {
		s.fail(fmt.Errorf("%s does not say that its files are damaged", victim.name))
	}
}

// awaitRecovery waits until a node has read its whole state, and has deleted what it has set aside.
func (s *suite) awaitRecovery(n *node) {
	s.awaitReady()
	s.verify()
	s.await(func() error {
		if _, err := os.Stat(n.clusterFile("damaged")); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s keeps its damaged files", n.name)
		}
		return nil
	})
}

// damageRunning damages the leader while it runs.
func (s *suite) damageRunning() {
	victim, log := s.leader, s.watchLog(s.leader)
	s.await(func() error {
		if strings.Contains(log(), "is damaged") {
			return nil
		}
		if path, size := victim.find(target{pattern: streamFiles + "meta.inf"}); path != "" && size > 200 {
			s.check(harm(path, "cut", 200)) // again, if NATS has replaced the file
		}
		return fmt.Errorf("%s does not notice the damage", victim.name)
	})
	s.awaitRecovery(victim)
}

// copyRunning copies the data directory of a node as it is at one moment. meanwhile is called at that moment.
func (s *suite) copyRunning(n *node, meanwhile func()) (restore func()) {
	old := n.data() + ".old"
	s.signal(stopSignal, n)
	s.await(func() error { // a write may have been under way
		s.check(os.RemoveAll(old))
		_, err := command(s.ctx, "cp", "-a", n.data(), old)
		return err
	})
	meanwhile()
	s.signal(continueSignal, n)
	return func() { s.check(errors.Join(os.RemoveAll(n.data()), os.Rename(old, n.data()))) }
}

// restoreOldCopy takes the copy while the minority is down, so those nodes cannot know that it is old.
func (s *suite) restoreOldCopy() {
	victim := s.anyMinority()[0]
	var restore func()
	s.outlive(victim, func() { restore = s.copyRunning(victim, func() {}) }, func() bool {
		restore()
		return true
	})
}

// rollBackDisk is like the return to a snapshot of the whole disk: the node cannot tell that its files are a copy.
func (s *suite) rollBackDisk() {
	victim := s.anyMinority()[0]
	mark := victim.clusterFile("log/mark.json")
	link := filepath.Join(victim.disk, "mark")
	restore := s.copyRunning(victim, func() { s.check(os.Link(mark, link)) })
	s.endure(brief)
	s.outlive(victim, func() {}, func() bool {
		restore()
		old, err := os.ReadFile(mark)
		s.check(errors.Join(err, os.WriteFile(link, old, 0o600), os.Rename(link, mark)))
		return true
	})
}

// checkAgreement fails if a node has differed from the others. It would have recovered, and so hidden a fault.
func (s *suite) checkAgreement() {
	for _, n := range s.nodes {
		log, err := os.ReadFile(n.logFile())
		if s.check(err) && strings.Contains(string(log), "the state of this node differs") {
			s.fail(fmt.Errorf("%s has differed from the others", n.name))
		}
	}
}
