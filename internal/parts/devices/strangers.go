package devices

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/judge"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// Stranger is a refused client that is not a known device.
type Stranger struct {
	ClientID  string        `json:"client_id,omitempty" doc:"Absent if the client sent no client ID or used several."`
	User      string        `json:"user,omitempty"`
	Host      string        `json:"host" doc:"The client's address, without the port."`
	Attention bool          `json:"attention,omitempty" doc:"The client needs attention, by the same criteria as devices."`
	Problem   DeviceProblem `json:"problem"`
}

const maxStrangers = 100

// strangersOf groups refusals, given newest first, into strangers. Many clients choose a new identifier for each
// attempt, so refusals are grouped by user name, host and reason.
func strangersOf(refusals []judge.Finding, now time.Time, admin bool) []Stranger {
	type key struct{ user, host, seen string }
	var joined []judge.Finding
	at := map[key]int{}
	for _, f := range refusals {
		k := key{f.User, cause.Host(f.Address), f.Words().Seen}
		i, known := at[k]
		if !known {
			at[k] = len(joined)
			joined = append(joined, f)
			continue
		}
		if joined[i].ClientID != f.ClientID {
			joined[i].ClientID = ""
		}
		joined[i].Add(&f)
	}
	all := each(joined, func(f judge.Finding) Stranger {
		return Stranger{
			ClientID: api.Shorten(f.ClientID), User: api.Shorten(f.User), Host: cause.Host(f.Address),
			Attention: f.Attention(now) != judge.Fine, Problem: problemOf(f.ShownTo(admin)),
		}
	})
	return firstStrangers(all)
}

// firstStrangers returns up to maxStrangers strangers, beginning with the strangers that need attention.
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
