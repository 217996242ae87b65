package store

// Fill says how full a queue would be with an Offer.
type Fill struct {
	// Of is a client identifier, or the filter of a shared subscription, whose emptiest member counts.
	Of      string
	Percent int
	// Expected is Percent with the messages that are on their way to the queues.
	Expected int
	// WithReserve is how full the queue is without the room that a cluster keeps for its other nodes. 0: no cluster.
	WithReserve int
	// Taken is the sum of session.Progress over what the subscriber has taken. It wraps around.
	Taken uint32
	// InProcess means that the subscriber is a function.
	InProcess bool
}

// The marks of a queue, in percent.
const (
	BacklogFrom = 10 // from this Percent it has a backlog
	FullFrom    = 95 // from this Expected all its publishers wait
)

// GroupFill is the Fill of a shared subscription. It is as full as its emptiest member, and takes what all take.
type GroupFill struct {
	Fill
	Members int
}

// Add counts a member.
func (g *GroupFill) Add(f Fill) {
	taken := g.Taken + f.Taken
	if g.Members == 0 || f.Expected < g.Expected {
		g.Fill = f
	}
	g.Taken = taken
	g.Members++
}
