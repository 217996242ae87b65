package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const imageSize = 1 << 30 // the file is sparse

// cutPower moves each node to a file system of its own, and stops all of those at once without writing their caches.
// After one of the cuts only a majority starts at first.
func (s *suite) cutPower() {
	if err := s.tryImage(); err != nil {
		fmt.Printf("THE POWER CUT IS NOT TESTED: %v\nIt needs root, mkfs.ext4 and loop devices.\n", err)
		return
	}
	s.stop(os.Kill, s.nodes...)
	for _, n := range s.nodes {
		s.moveToImage(n)
	}
	s.start(s.nodes...)
	for cut := range s.o.cuts {
		s.awaitReady()
		s.endure(brief + time.Duration(s.rng.IntN(5000))*time.Millisecond) // the log is truncated every 5 s
		logs := map[*node]func() string{}
		for _, n := range s.nodes {
			logs[n] = s.watchLog(n)
		}
		s.dropCaches()
		late := s.anyMinority()[:cut%2]
		s.start(s.others(late...)...)
		s.endure(0)
		s.start(late...)
		s.checkBetween()
		for n, log := range logs {
			if line := damageLine.FindString(log()); line != "" {
				s.fail(fmt.Errorf("%s takes a power cut for damage: %s", n.name, line))
			}
		}
	}
	s.stop(os.Kill, s.nodes...)
	for _, n := range s.nodes {
		s.moveFromImage(n)
	}
	s.start(s.nodes...)
}

func (n *node) image() string { return n.disk + ".img" }

func (s *suite) makeImage(n *node) error {
	if err := errors.Join(os.WriteFile(n.image(), nil, 0o600), os.Truncate(n.image(), imageSize)); err != nil {
		return err
	}
	_, err := command(s.ctx, "mkfs.ext4", "-q", n.image())
	return err
}

// mountImage mounts so that the journal does not write on its own during the test.
func (s *suite) mountImage(n *node, dir string) error {
	_, err := command(s.ctx, "mount", "-o", "loop,commit=600,noinit_itable", n.image(), dir)
	return err
}

func (s *suite) tryImage() error {
	if err := s.makeImage(s.spare); err != nil {
		return err
	}
	if err := s.mountImage(s.spare, s.spare.disk); err != nil {
		return err
	}
	s.execute("umount", s.spare.disk)
	return nil
}

func (s *suite) moveToImage(n *node) {
	if s.ctx.Err() != nil {
		return
	}
	moved := n.data() + ".moved"
	s.check(errors.Join(os.Rename(n.data(), moved), os.Mkdir(n.data(), 0o700), s.makeImage(n)))
	s.check(s.mountImage(n, n.data()))
	s.execute("cp", "-a", moved+"/.", n.data())
	s.execute("sync", "--file-system", n.data())
	if s.ctx.Err() == nil {
		s.check(os.RemoveAll(moved))
	}
}

func (s *suite) moveFromImage(n *node) {
	moved := n.data() + ".moved"
	s.execute("cp", "-a", n.data(), moved)
	s.execute("umount", n.data())
	if s.ctx.Err() == nil { // else the image shows what went wrong
		s.check(errors.Join(os.Remove(n.data()), os.Rename(moved, n.data()), os.Remove(n.image())))
	}
}

// dropCaches is the power cut. A file that was not synced shows that it has taken effect.
func (s *suite) dropCaches() {
	s.signal(stopSignal, s.nodes...)
	for _, n := range s.nodes {
		if s.ctx.Err() == nil { // else the folder may be on the machine's own file system
			s.check(errors.Join(os.WriteFile(filepath.Join(n.data(), "unsynced"), []byte("lost"), 0o600), dropCache(n.data())))
		}
	}
	s.stop(os.Kill, s.nodes...)
	for _, n := range s.nodes {
		s.await(func() error { // a command may still use it
			_, err := command(s.ctx, "umount", n.data())
			return err
		})
		s.check(s.mountImage(n, n.data()))
		if kept, _ := os.ReadFile(filepath.Join(n.data(), "unsynced")); string(kept) == "lost" {
			s.fail(fmt.Errorf("the disk of %s has kept a write without a sync", n.name))
		}
		s.check(os.RemoveAll(filepath.Join(n.data(), "unsynced")))
	}
}
