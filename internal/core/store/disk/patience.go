package disk

import "time"

// A sync costs as much CPU time as ten messages. The devices of a fleet each send rarely, and do not mind when they are
// acknowledged (store.Inbound.Patient). So a group that has only such publishers gathers for longer, and has fewer
// syncs. The first message of any other publisher ends that wait.
//
// This file has the rules, as pure functions of Options.AckWait. await.go applies them.

// patience is how many times Options.AckWait a group of patient publishers gathers longer than others.
const patience = 4

// isDense reports whether a message follows the one before so closely that more are likely to join it in time.
func isDense(gap, ackWait time.Duration, patient bool) bool {
	if patient {
		return gap < patience*ackWait/2
	}
	return gap < ackWait
}

// extraWait returns how long a group stays open after its usual deadline.
func extraWait(ackWait time.Duration, gathers, hurried bool) time.Duration {
	if gathers && !hurried {
		return patience * ackWait
	}
	return 0
}
