package store

// Fill says how full a queue would be after accepting an offered message.
type Fill struct {
	// Of names the queue: a client identifier, or the filter of a shared subscription. A shared subscription is as full
	// as its emptiest member.
	Of      string
	Percent int
	// Expected is the percentage that also counts the messages still on their way to the queues.
	Expected int
	// WithReserve is how full the queue is if the room that a cluster reserves for its other nodes counts as
	// unavailable. It is 0 outside a cluster.
	WithReserve int
	// Taken is the sum of session.Progress over the messages that the subscriber has consumed. It wraps around.
	Taken uint32
	// InProcess means that the subscriber is a function in the broker's process.
	InProcess bool
}

// Thresholds for how full a queue is, in percent.
const (
	BacklogFrom = 10 // a queue has a backlog when Fill.Percent reaches this
	FullFrom    = 95 // all publishers to a queue wait when Fill.Expected reaches this
)

// GroupFill combines the Fills of the members of a shared subscription. The group counts as being as full as its
// emptiest member. The field Taken is summed over all members.
type GroupFill struct {
	Members int
	// Partial means that a connected member may not read the message.
	Partial bool

	emptiest Fill
	taken    uint32 // by all members
}

// Add includes the Fill of one more member.
func (g *GroupFill) Add(f Fill) {
	if g.Members == 0 || f.Expected < g.emptiest.Expected {
		g.emptiest = f
	}
	g.taken += f.Taken
	g.Members++
}

// Fill returns the Fill of the group with the given name. For a partial group it returns the Fill of the emptiest
// member, because the progress of the whole group says nothing about this message.
func (g *GroupFill) Fill(name string) Fill {
	f := g.emptiest
	if !g.Partial {
		f.Of = name
		f.Taken = g.taken
	}
	return f
}
