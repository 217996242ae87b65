package devices

import (
	"net/netip"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Stranger is a client that is refused, and that is no device.
type Stranger struct {
	ClientID  string        `json:"client_id,omitempty" doc:"Absent if it has none, or has used several."`
	User      string        `json:"user,omitempty"`
	Host      string        `json:"host" doc:"Its address, without the port."`
	Attention bool          `json:"attention,omitempty" doc:"It needs attention, by the rule for devices."`
	Problem   DeviceProblem `json:"problem"`
}

const maxStrangers = 100

// strangersOf joins refusals, which have the latest first. Many clients choose a new identifier for each attempt, so
// those with one user name at one host are the same.
func strangersOf(refusals []api.Trouble, now time.Time) []Stranger {
	type key struct{ user, host, reason string }
	var all []Stranger
	at := map[key]int{}
	for _, t := range refusals {
		k := key{t.User, t.Address, t.Reason}
		if address, err := netip.ParseAddrPort(t.Address); err == nil {
			k.host = address.Addr().String()
		}
		i, known := at[k]
		if !known {
			i, at[k] = len(all), len(all)
			all = append(all, Stranger{ClientID: t.ClientID, User: api.Shorten(t.User), Host: k.host, Problem: *refusalOf(t)})
		}
		x := &all[i]
		if x.ClientID != t.ClientID {
			x.ClientID = ""
		}
		x.Problem.addRefusals(t)
		x.Attention = x.Problem.Count >= refusalsToNotice && now.Sub(x.Problem.Last) <= refusalCounts
	}
	return firstStrangers(all)
}

// firstStrangers returns at most maxStrangers. Those that need attention come first.
func firstStrangers(all []Stranger) (first []Stranger) {
	for _, attention := range []bool{true, false} {
		for _, x := range all {
			if x.Attention == attention && len(first) < maxStrangers {
				first = append(first, x)
			}
		}
	}
	return first
}
