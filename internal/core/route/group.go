package route

import (
	"hash/crc32"
	"sync/atomic"

	"github.com/myelin-mqtt/myelin/topic"
)

// Group is a shared subscription. The same Group exists from its first member to its last.
type Group[T comparable] struct {
	filter  topic.Filter
	members atomic.Pointer[list[T]] // nil: it has ended
	turn    atomic.Uint64
	tag     uint32
	durable atomic.Bool
}

// Tag returns the number that marks the messages of a shared subscription in the queues of its members. It is stored.
func Tag(f topic.Filter) uint32 {
	return crc32.Checksum([]byte("$share/"+f.Share+"/"+f.Filter), crc32.MakeTable(crc32.Castagnoli)) | 1<<31
}

// Tag returns the tag of the group's filter.
func (g *Group[T]) Tag() uint32 { return g.tag }

// Durable reports whether the session of a member outlives its connection.
func (g *Group[T]) Durable() bool { return g.durable.Load() }

// Name returns the share name.
func (g *Group[T]) Name() string { return g.filter.Share }

// Filter returns the filter with the share name.
func (g *Group[T]) Filter() topic.Filter { return g.filter }

// Len returns the number of members, some of which may have ended. 0: the shared subscription has ended.
func (g *Group[T]) Len() int { return len(g.Members()) }

// Members returns the members, some of which may have ended. The slice must not be changed.
func (g *Group[T]) Members() []Sub[T] {
	if l := g.members.Load(); l != nil {
		return l.subs()
	}
	return nil
}

// Pick chooses the member that gets the next message, see the function Pick. If rank is nil, all members are equal. It
// is called without a lock. Pick returns nil if no member can be chosen. The result must not be changed.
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
