package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/cluster/replicated"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/storetest"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// stale is a network whose log repeats a block in the place of the next one, when it is told to.
type stale struct {
	Network
	repeat atomic.Bool
}

func (s *stale) Follow(ctx context.Context, after uint64, apply func(uint64, []byte) error) (bool, error) {
	var last []byte
	return s.Network.Follow(ctx, after, func(position uint64, block []byte) error {
		if !s.repeat.Swap(false) {
			last = block
		}
		return apply(position, last)
	})
}

// recoverNode starts a node that has to recover, and expects the retained message there.
func recoverNode(t *testing.T, net Network, dir, reason string) {
	n := startNode(t, net, dir, "auto")
	if err := n.o.Data.Damage(); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("the node says %v, want %q", err, reason)
	}
	if !n.Figures().Damaged || !exists(n.o.Data.AsideDir()) {
		t.Error("the node has not kept its files")
	}
	t.Cleanup(background.Start(t.Context(), func(ctx context.Context) { check(t, n.Watch(ctx, new(Comparison))) }))
	wait.Until(t, "the recovery", func() bool { return n.Figures().Recoveries == 1 && !n.Figures().Damaged })
	connect(t, n.Broker, "late").subscribe(1, "t").expect("kept")
	if _, err := n.Verify(t.Context()); err != nil || exists(n.o.Data.AsideDir()) {
		t.Errorf("verify says %v; the damaged files are still there: %v", err, exists(n.o.Data.AsideDir()))
	}
}

func TestANodeRecoversItsState(t *testing.T) {
	net := simulated.New("log")
	dir := t.TempDir()
	a := startNode(t, net.Join("a"), t.TempDir(), "auto")
	startNode(t, net.Join("b"), t.TempDir(), "auto")
	t.Run("it differs", func(t *testing.T) {
		link := &stale{Network: net.Join("c")}
		c := startNode(t, link, dir, "auto")
		link.repeat.Store(true)
		connect(t, a.Broker, "p").publish(1, true, "kept")
		if err := c.Watch(t.Context(), new(Comparison)); !errors.Is(err, ErrMustRecover) {
			t.Fatalf("got %v, want %v", err, ErrMustRecover)
		}
		if m := a.Members(t.Context())[2]; m.State != NotReady || !strings.Contains(m.Problem, "differs from that of a, b") {
			t.Errorf("the others see %+v", m)
		}
	})
	t.Run("it has differed", func(t *testing.T) {
		recoverNode(t, net.Join("c"), dir, "differs")
		if kept, _ := filepath.Glob(filepath.Join(dir, "cluster", "differed", "*", "state")); len(kept) != 1 {
			t.Errorf("the node has kept %q, want its state", kept)
		}
	})
	t.Run("a file is missing", func(t *testing.T) {
		manifests, _ := filepath.Glob(filepath.Join(dir, "cluster", "state", "MANIFEST-*"))
		for _, name := range manifests {
			check(t, os.Remove(name))
		}
		recoverNode(t, net.Join("c"), dir, "MANIFEST")
	})
}

// misreading is a network whose log has "wrong" in the place of "right", with valid checksums.
type misreading struct{ Network }

func (m misreading) Follow(ctx context.Context, after uint64, apply func(uint64, []byte) error) (bool, error) {
	return m.Network.Follow(ctx, after, func(position uint64, block []byte) error {
		body := bytes.ReplaceAll(block[:len(block)-crc32.Size], []byte("right"), []byte("wrong"))
		return apply(position, binary.BigEndian.AppendUint32(body, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli))))
	})
}

// TestADistrustedNodeIsReplaced follows docs/reference/cluster.md for states that differ while no majority agrees.
func TestADistrustedNodeIsReplaced(t *testing.T) {
	net := simulated.New("log")
	a := startNode(t, net.Join("a"), t.TempDir(), "auto")
	storetest.Change(t, a.engine.Catalog(), "", storetest.Put("user", "ada", 0))
	connect(t, a.Broker, "s").subscribe(1, "t").Close(t.Context())
	t.Run("it differs", func(t *testing.T) {
		b := startNode(t, misreading{net.Join("b")}, t.TempDir(), "auto")
		connect(t, a.Broker, "p").publish(1, true, "right")
		wait.Until(t, "verify finds the difference", func() bool {
			_, err := a.Verify(t.Context())
			return errors.Is(err, ErrDiverged)
		})
		connect(t, b.Broker, "q").publish(1, false, "meanwhile")
	})

	b := startNode(t, net.Join("b"), t.TempDir(), "auto")
	wait.NoError(t, "the nodes agree", func() error {
		_, err := a.Verify(t.Context())
		return err
	})
	connect(t, b.Broker, "p").publish(1, false, "afterwards")
	s := connect(t, b.Broker, "s")
	s.expect("right")
	s.expect("meanwhile")
	s.expect("afterwards")
	connect(t, b.Broker, "late").subscribe(1, "t").expect("right")
	if user, err := b.engine.Catalog().Get("user"); err != nil || string(user.Value) != "ada" {
		t.Errorf("the new node has the user %q, %v; want ada", user.Value, err)
	}
}

func TestVerifyNamesAStuckNode(t *testing.T) {
	hashed := Report{Status: replicated.Status{Digest: replicated.Digest{Position: 7, Hash: "h"}}}
	stuck := Report{Status: replicated.Status{Position: 3}}
	err := compareDigests([]Member{{Name: "a", Report: hashed}, {Name: "b", Report: stuck}, {Name: "c", Report: hashed}}, 7)
	if want := "node b has not hashed its state in time (it is at block 3), a has h, c has h, so the others agree"; err == nil ||
		err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
