package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// previousRevision is the version with whose nodes and directories this one must work. It is a commit because a clone
// may lack tags.
const previousRevision = "929f621f"

var errNoRevision = errors.New("git cannot find the revision, as in a shallow clone")

// preparePrevious builds the previous version if the run needs it, and returns the flags that name it. It must run
// outside the namespaces, because the build may download modules.
func (o *options) preparePrevious() (flags []string, err error) {
	if !hasFault(o.faults, "upgrade") || o.previousProgram != "" {
		return nil, nil
	}
	program, err := buildRevision(o.previous, o.dir)
	if errors.Is(err, errNoRevision) && o.previous == previousRevision {
		fmt.Printf("THE UPGRADE IS NOT TESTED: %v\nRun `git fetch --unshallow` to test it.\n", err)
		return nil, nil
	}
	return []string{"-previous-program", program}, err
}

// buildRevision builds the broker of a revision in dir, unless it is there. It builds like `make build`, to share Go's
// cache.
func buildRevision(revision, dir string) (program string, err error) {
	ctx := context.Background()
	out, err := command(ctx, "git", "rev-parse", "--verify", "--short=12", "--end-of-options", revision+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("%w: %w", errNoRevision, err)
	}
	commit := strings.TrimSpace(string(out))
	if program, err = filepath.Abs(filepath.Join(dir, "myelin-"+commit)); err != nil {
		return "", err
	}
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	source, err := os.MkdirTemp("", "myelin-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	fmt.Println("building", revision)
	archive := filepath.Join(source, "source.tar")
	for _, step := range [][]string{
		{"git", "archive", "--output", archive, commit},
		{"tar", "-xf", archive, "-C", source},
		{"env", "CGO_ENABLED=0", "go", "build", "-C", source, "-trimpath", "-ldflags", "-s -w -X main.version=" + commit,
			"-o", program, "./cmd/myelin"},
	} {
		if _, err := command(ctx, step[0], step[1:]...); err != nil {
			return "", err
		}
	}
	return program, nil
}

// schedule returns the faults of a round. The upgrade comes first, and only if the nodes run the previous version.
func (s *suite) schedule() (faults []fault) {
	for _, i := range s.rng.Perm(len(s.o.faults)) {
		if f := s.o.faults[i]; f.name != "upgrade" {
			faults = append(faults, f)
		} else if s.previousRuns.Load() {
			faults = slices.Insert(faults, 0, f)
		}
	}
	return faults
}

// upgrade replaces the program of one node after the other. With each mix of versions it kills the leader, and
// compares the hashes.
func (s *suite) upgrade() {
	for i, n := range s.nodes {
		if i > 0 {
			s.kill([]*node{s.leader}, 0)
			s.awaitReady()
			s.verify()
		}
		s.drain(n)
		n.program = s.o.program
		s.restartAs([]*node{n}, n.program)
	}
	s.previousRuns.Store(false)
}
