package judge

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
)

// Holder is the current or most recent user of a client identifier. The zero value means that no such client is known.
type Holder struct {
	cause.Peer
	Connected bool
	Admitted  time.Time // its last successful CONNECT
}

// FewBreaks is the number of broken connections that still counts as normal for a client.
const FewBreaks = 2

// findingKey is the key that groups failed connections into findings. Broken connections are grouped by client
// identifier alone. Refusals are also grouped by user and host, because several devices may use one identifier.
// Refusals without an identifier are further grouped by cause, because several clients may share a host.
type findingKey struct {
	clientID, user, host string
	refused              bool
	kind                 cause.Kind
	text                 string
}

func findingKeyOf(x *recent.Ending) findingKey {
	if !x.Refused {
		return findingKey{clientID: x.ClientID}
	}
	key := findingKey{clientID: x.ClientID, user: x.Username, host: cause.Host(x.Address), refused: true}
	if x.ClientID == "" {
		key.kind = x.Cause.Kind
	}
	if x.ClientID == "" && key.kind == cause.Other {
		key.text = strings.Join(strings.FieldsFunc(x.Text, unicode.IsDigit), "") // its numbers may be ports
	}
	return key
}

// Connections returns a finding for each client that cannot connect or whose connections break often, the latest first.
// It ignores endings older than from.
func Connections(endings recent.Endings, from time.Time, holderOf func(clientID string) Holder) (all []Finding) {
	var order []findingKey
	groups := map[findingKey][]recent.Ending{}
	for _, x := range endings.All {
		if x.At.Before(from) {
			break
		}
		if x.Cause.IsByOperator() {
			continue
		}
		key := findingKeyOf(&x)
		if groups[key] == nil {
			order = append(order, key)
		}
		groups[key] = append(groups[key], x)
	}
	usedOnce := seriesByOrigin{}
	for _, key := range order {
		holder := holderOf(key.clientID)
		decide := judgeBreaks
		if key.refused {
			decide = judgeRefusals
		} else {
			usedOnce.add(groups[key], holder)
		}
		f := decide(groups[key], holder)
		if f == nil {
			continue
		}
		f.AtLeast = endings.Forgotten.After(from)
		if key.kind.Harmless() {
			f.AtLeast = endings.HarmlessForgotten.After(from)
		}
		all = append(all, *f)
	}
	for _, f := range usedOnce.findings() {
		f.AtLeast = endings.Forgotten.After(from)
		all = append(all, f)
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return b.Last.Compare(a.Last) })
	return all
}

// findingOf summarizes a group of endings as one Finding. The endings must be sorted with the latest first.
func findingOf(trouble Trouble, some []recent.Ending) *Finding {
	last := &some[0]
	return &Finding{
		Trouble: trouble, ClientID: last.ClientID, User: last.Username, Address: last.Address, Cause: last.Cause, Detail: last.Detail,
		Count: uint64(len(some)), Since: some[len(some)-1].At, Last: last.At,
	}
}

// judgeRefusals returns the finding for a client's refusals, or nil if the client has been admitted since.
func judgeRefusals(refusals []recent.Ending, holder Holder) *Finding {
	refusals = slices.DeleteFunc(refusals, func(x recent.Ending) bool {
		heldByOther := x.Cause.Kind == cause.IdentifierInUse && holder.User != x.Username
		return holder.Admitted.After(x.At) && !heldByOther
	})
	if len(refusals) == 0 {
		return nil
	}
	return findingOf(IsRefused, refusals)
}

// judgeBreaks returns the finding for a client's broken connections. It returns nil if there are only a few, not
// counting connections that ended because the device went to sleep.
func judgeBreaks(breaks []recent.Ending, holder Holder) *Finding {
	f := judgeTakeovers(breaks, holder)
	if f == nil && countFaults(breaks) > FewBreaks {
		f = findingOf(IsUnstable, breaks)
		f.App = isClosedApp(breaks)
		f.Pattern = cmp.Or(patternOf(breaks), patternOfApp(breaks), dominantCause(breaks))
	}
	if f != nil {
		f.Connected = holder.Connected
	}
	return f
}

// judgeTakeovers returns a finding if two hosts keep taking a client identifier from each other, and otherwise nil. A
// host must get the identifier back at least once, which rules out a single device that changes its address.
func judgeTakeovers(breaks []recent.Ending, holder Holder) *Finding {
	takeovers := slices.DeleteFunc(slices.Clone(breaks), func(x recent.Ending) bool { return x.Cause.Kind != cause.TakenOver })
	if len(takeovers) <= FewBreaks {
		return nil
	}
	var turns []string // the hosts that had the identifier, the latest first
	if holder.Connected {
		turns = append(turns, cause.Host(holder.Address))
	}
	for _, x := range takeovers {
		turns = append(turns, cause.Host(x.Address))
	}
	turns = slices.Compact(turns)
	hosts := slices.Compact(slices.Sorted(slices.Values(turns)))
	if len(hosts) == len(turns) {
		return nil
	}
	f := findingOf(IsUnstable, takeovers)
	f.Cause.Rival.Address = turns[0]
	if turns[0] == cause.Host(f.Address) {
		f.Cause.Rival.Address = turns[1]
	}
	return f
}

// RefusedAt returns the latest refusal of an anonymous client on the same host as address, or nil if there was none
// after the given time. A device that has lost its login or its TLS settings can be recognized only by its host. A
// client that sent a user name is assumed to be a different device.
func RefusedAt(refusals []Finding, address string, after time.Time) *Finding {
	for i := range refusals {
		f := &refusals[i]
		nameless := f.User == "" && !f.Cause.Kind.Harmless()
		if nameless && f.Last.After(after) && cause.Host(f.Address) == cause.Host(address) {
			return f
		}
	}
	return nil
}
