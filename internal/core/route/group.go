package route

import (
	"hash/crc32"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/topic"
)

// Group is a shared subscription. A Group keeps its identity from when its first member joins until its last member
// leaves.
type Group[T comparable] struct {
	filter  topic.Filter
	members atomic.Pointer[list[T]] // nil: it has ended
	turn    atomic.Uint64
	tag     uint32
	durable atomic.Bool
}

// Tag returns the number that marks the messages of a shared subscription in the queues of its members. Tags are
// persisted, so the formula must not change.
func Tag(f topic.Filter) uint32 {
	return crc32.Checksum([]byte("$share/"+f.Share+"/"+f.Filter), crc32.MakeTable(crc32.Castagnoli)) | 1<<31
}

// Tag returns the tag of the group's filter.
func (g *Group[T]) Tag() uint32 { return g.tag }

// Durable reports whether any member has a session that outlives its connection.
func (g *Group[T]) Durable() bool { return g.durable.Load() }

// Name returns the share name.
func (g *Group[T]) Name() string { return g.filter.Share }

// Filter returns the filter with the share name.
func (g *Group[T]) Filter() topic.Filter { return g.filter }

// Len returns the number of members, which may include ended sessions. It returns 0 once the shared subscription has
// ended.
func (g *Group[T]) Len() int { return len(g.Members()) }

// Members returns the members, some of which may have ended. The slice must not be changed.
func (g *Group[T]) Members() []Sub[T] {
	if l := g.members.Load(); l != nil {
		return l.subs()
	}
	return nil
}

// Pick chooses the member that gets the next message, or returns nil if no member can take it. key is a random number
// for Random, and a hash of the publisher for Sticky. rank rates a member (see Member.Rank) and is called without a
// lock; if rank is nil, all members are equal. The result must not be changed.
func (g *Group[T]) Pick(st Strategy, key uint64, rank func(*Sub[T]) int) *Sub[T] {
	l := g.Members()
	var turn uint64
	if st == RoundRobin || st == LeastInflight {
		turn = g.turn.Add(1) - 1
	}
	i, skipped := Pick(st, len(l), turn, key, func(i int) int {
		if rank == nil {
			return 0
		}
		return rank(&l[i])
	})
	if i < 0 {
		return nil
	}
	if skipped > 0 {
		g.turn.Add(uint64(skipped))
	}
	return &l[i]
}
