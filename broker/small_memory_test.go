package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
	"github.com/myelin-mqtt/myelin/internal/cluster/replicated"
	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/simulated"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// TestBusyBrokerAdmitsOwnerOfQueue checks that the owner of a queue passes the memory guard, and no one else.
func TestBusyBrokerAdmitsOwnerOfQueue(t *testing.T) {
	var node Options
	privileged.OptionsOf(&node).OpenCluster = func(n store.Node) (store.Cluster, error) {
		return replicated.Open(t.Context(), simulated.New("log").Join("node"),
			replicated.Options{Node: n, Dir: "state", FS: vfs.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	}
	for name, o := range map[string]Options{
		"memory":  {},
		"disk":    {DataDir: "data", dataFS: vfs.NewMem()},
		"cluster": node,
	} {
		t.Run(name, func(t *testing.T) {
			o.Authenticator = authFunc(passwords)
			r := start(t, o)
			connect := func(id, password string, want packet.Reason) *peer {
				t.Helper()
				p := r.dial(packet.V5)
				p.send(&packet.Connect{
					Version: packet.V5, ClientID: id, SessionExpiry: 100,
					Username: "ada", HasUsername: true, Password: []byte(password), HasPassword: true,
				})
				if a := expect[*packet.Connack](p); a.Code != want {
					t.Fatalf("%s with the password %q: %v, want %v", id, password, a.Code, want)
				}
				return p
			}
			for _, id := range []string{"owner", "idle"} {
				p := connect(id, "secret", packet.Success)
				p.subscribe(id, 1)
				p.send(&packet.Disconnect{})
				p.closed()
			}
			if err := r.Publish(t.Context(), Message{Topic: "owner", Payload: []byte("x"), QoS: 1}); err != nil {
				t.Fatal(err)
			}
			small := *r.options()
			small.MaxMemory = 1
			r.opts.Store(&small)
			wait.Until(t, "overload", func() bool { return r.Stats().Load == Shedding })
			connect("new", "secret", packet.ServerBusy)
			connect("idle", "secret", packet.ServerBusy)
			connect("owner", "guess", passwords(&AuthRequest{Client: &Client{}}).Code)
			expect[*packet.Publish](connect("owner", "secret", packet.Success))
		})
	}
}

// cachingStore has a cache that takes all the memory until it is released.
type cachingStore struct {
	store.Engine
	cached int64
}

func (s *cachingStore) ReleaseCaches() { s.cached = 0 }

func TestCachesAreReleasedBeforeARefusal(t *testing.T) {
	s := new(cachingStore)
	b, err := New(Options{MaxMemory: 100 << 20, wrapStore: func(e store.Engine) store.Engine { s.Engine = e; return s }})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	for cached, want := range map[int64]int64{70 << 20: 70 << 20, 80 << 20: 0} {
		s.cached = cached
		if got := b.memoryNeeded(func() int64 { return s.cached }, 0); got != want {
			t.Errorf("with %d bytes cached %d are needed, want %d", cached, got, want)
		}
	}
}

func TestDefaultBuffersFollowTheLimit(t *testing.T) {
	r := start(t, Options{MaxMemory: 64 << 20})
	if got := r.net.ConnectLoad().MaxHandshakes; got != DefaultMaxHandshakes/8 {
		t.Errorf("%d handshakes, want an eighth of the default", got)
	}
	if got := start(t, Options{MaxMemory: 64 << 20, MaxHandshakes: 500}).net.ConnectLoad().MaxHandshakes; got != 500 {
		t.Errorf("%d handshakes, want the 500 that are set", got)
	}
}

func TestOnlyTheDefaultOfHandshakesGrows(t *testing.T) {
	for _, x := range []struct {
		memory    int64
		set, want int
	}{{512 << 20, 0, 1024}, {768 << 20, 0, 2560}, {8 << 30, 0, 4096}, {8 << 30, DefaultMaxHandshakes, 1024}} {
		o := Options{MaxMemory: x.memory, MaxHandshakes: x.set}
		o.setDefaults()
		if got := o.handshakeSlots(); got != x.want {
			t.Errorf("%d MiB and max_handshakes %d: got %d slots, want %d", x.memory>>20, x.set, got, x.want)
		}
	}
}

func TestRetainedMessagesFollowTheLimit(t *testing.T) {
	const memory = 3 << 20
	for name, size := range map[string]int{"large": 4000, "small": 1} {
		eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
			x.o.MaxMemory = memory
			x.o.memoryInUse = func() int64 { return 0 }
			x.start()
			r := x.nodes[0]
			all := memory / 2 / (size + budget.RetainedCost)
			for i := range all {
				m := Message{Topic: fmt.Sprint("r/", i), Payload: make([]byte, size), QoS: 1, Retain: true}
				if err := r.Publish(t.Context(), m); err != nil && !errors.Is(err, ErrNotRetained) {
					t.Fatal(err)
				}
			}
			x.settle()
			s := r.store.Stats()
			counted := r.stats.drops[DropRetainFull].Load()
			if used := s.RetainedBytes + int64(s.Retained)*budget.RetainedCost; used > memory/3 || s.Retained+int(counted) != all {
				t.Errorf("of %d %s messages %d are retained in %d bytes, and %d are counted", all, name, s.Retained, used, counted)
			}
		})
	}
}

// retain publishes a retained message on the first node.
func (x *site) retain(topic string, size int) {
	x.t.Helper()
	err := x.nodes[0].Publish(x.t.Context(), Message{Topic: topic, Payload: make([]byte, size), QoS: 1, Retain: true})
	if err != nil && !errors.Is(err, ErrNotRetained) {
		x.t.Fatal(err)
	}
	x.settle()
}

// expectRetained checks the number of retained messages on each node, and how many the first one has not retained.
func (x *site) expectRetained(when string, want int, counted uint64) {
	x.t.Helper()
	for i, r := range x.nodes {
		if got := r.store.Stats().Retained; got != want {
			x.t.Errorf("%s: node %d has %d retained messages, want %d", when, i, got, want)
		}
	}
	if got := x.nodes[0].stats.drops[DropRetainFull].Load(); got != counted {
		x.t.Errorf("%s: %d messages are counted, want %d", when, got, counted)
	}
}

func TestRetainedLimitThatIsSetWins(t *testing.T) {
	const memory, size = 3 << 20, 50_000 // there is room for seven
	eachSite(t, []int{1, 3}, func(t *testing.T, x *site) {
		x.o.MaxMemory = memory
		x.o.Retain.MaxBytes = 1 << 30
		x.o.memoryInUse = func() int64 { return 0 }
		x.start()
		for i := range 10 {
			x.retain(fmt.Sprint(i), size)
		}
		x.expectRetained("with the limit that is set", 10, 0)
		x.o.Retain.MaxBytes = 0
		x.restart()
		x.expectRetained("with the lower default", 10, 0)
		x.retain("0", size)
		x.expectRetained("after an update of the same size", 10, 0)
		x.retain("new", 1)
		x.expectRetained("after a new topic", 10, 1)
		x.retain("0", size+1)
		x.expectRetained("after a larger update", 9, 2)
		x.restart()
		x.expectRetained("after a restart", 9, 0)
	})
}

func TestSmallUpdatesHaveAMarginAboveTheRetainedLimit(t *testing.T) {
	const limit, small = 40_000, 4096 - len("a") // the margin is 5,000 bytes
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		x.o.Retain.MaxBytes = limit
		x.start()
		for _, name := range []string{"a", "b", "c"} {
			x.retain(name, 1)
		}
		x.retain("z", limit-7)
		x.retain("a", small)
		x.expectRetained("after a small update", 4, 0)
		x.retain("n", 1)
		x.expectRetained("after a new topic", 4, 1)
		x.retain("b", 2000)
		x.expectRetained("beyond the margin", 3, 2)
		x.retain("a", small+1)
		x.expectRetained("after a large update", 2, 3)
	})
}

func TestNodesWithDifferentMemoryRetainTheSame(t *testing.T) {
	eachSite(t, []int{3}, func(t *testing.T, x *site) {
		x.o.memoryInUse = func() int64 { return 0 }
		x.tune = func(node int, o *Options) { o.MaxMemory = int64(node+1) << 20 }
		x.start()
		const all, size = 10, 50_000
		for i := range all {
			x.retain(fmt.Sprint(i), size)
		}
		fit := int(x.nodes[0].shape.rules().MaxRetainedBytes / (size + 1))
		x.expectRetained("at first", fit, uint64(all-fit))
		x.restart()
		x.retain("new", size)
		x.expectRetained("after a restart", fit, 1)
	})
}
