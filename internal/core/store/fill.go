package store

import "time"

// Fill says how full a queue would be with an Offer.
type Fill struct {
	QueueName
	Percent int
	// Expected is Percent with the messages that are on their way to the queues.
	Expected int
	// Taken is the sum of session.Progress over what the subscriber has taken. It wraps around.
	Taken uint32
	// InProcess means that the subscriber is a function.
	InProcess bool
	// Away means that the client is absent, and is expected back: it has left with a backlog, or see Offer.Started.
	Away bool
}

// AwayLimit is how long an absent client is expected back.
const AwayLimit = 10 * time.Second

// BacklogFrom is the Percent from which a queue has a backlog.
const BacklogFrom = 10

// GroupFill is the Fill of a shared subscription. It is as full as its emptiest member, and takes what all take.
type GroupFill struct {
	Fill
	Members int
}

// Add counts a member. Absent ones count only while none is connected.
func (g *GroupFill) Add(f Fill) {
	if g.Members > 0 && f.Away != g.Away {
		if f.Away {
			return
		}
		*g = GroupFill{}
	}
	taken := g.Taken + f.Taken
	if g.Members == 0 || f.Expected < g.Expected {
		g.Fill = f
	}
	g.Taken, g.Members = taken, g.Members+1
}
