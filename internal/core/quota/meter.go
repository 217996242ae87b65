package quota

import (
	"maps"
	"sync"
	"time"
	"weak"
)

// Scope says whose traffic a limit covers.
type Scope int

// The scopes of a limit.
const (
	Client   Scope = iota // one connection
	User                  // all connections with the same user name
	Listener              // all connections to the same listener
	Scopes                // the number of scopes
)

// Direction selects the traffic from a client or to a client.
type Direction int

// Each scope has four limits: messages in, bytes in, messages out and bytes out. A Direction is the index of its limit
// for messages, and its limit for bytes comes next.
const (
	In  Direction = 0
	Out Direction = 2
)

// Names has the name of the setting for each limit.
var Names = [Scopes][4]string{
	{"client_messages_in", "client_bytes_in", "client_messages_out", "client_bytes_out"},
	{"user_messages_in", "user_bytes_in", "user_messages_out", "user_bytes_out"},
	{"listener_messages_in", "listener_bytes_in", "listener_messages_out", "listener_bytes_out"},
}

// Limits has all rates that apply to a client, in the order of Names. The zero value limits nothing.
type Limits [Scopes][4]Rate

// account has the buckets of one client, user or listener.
type account [4]Bucket

// Meter measures the traffic of one connection. It is safe for concurrent use.
type Meter struct {
	limits   *Limits
	accounts [Scopes]*account // nil for a scope without limits
}

// Charge counts traffic. It returns the time until the client is within all its limits again, or 0.
func (m *Meter) Charge(d Direction, messages, bytes int, now int64) (debt time.Duration) {
	for scope, a := range m.accounts {
		if a != nil {
			debt = max(debt, a[d].Charge(m.limits[scope][d], messages, now))
			debt = max(debt, a[d+1].Charge(m.limits[scope][d+1], bytes, now))
		}
	}
	return debt
}

// Debt returns the time until the client is within all its limits again, and the name of the limit that takes longest.
func (m *Meter) Debt(d Direction, now int64) (longest time.Duration, name string) {
	for scope, a := range m.accounts {
		if a == nil {
			continue
		}
		for i := d; i <= d+1; i++ {
			if debt := a[i].Debt(m.limits[scope][i], now); debt > longest {
				longest = debt
				name = Names[scope][i]
			}
		}
	}
	return longest, name
}

// Accounts holds the buckets that the connections of a user or a listener share. An account exists as long as a Meter
// refers to it. The zero value is ready for concurrent use.
type Accounts struct {
	mu          sync.Mutex
	all         map[accountKey]weak.Pointer[account]
	nextCleanup int // unused entries are removed when all reaches this length
}

type accountKey struct {
	scope Scope
	name  string
}

// NewMeter returns a meter for a connection. The limits for a user do not apply if user is empty.
func (x *Accounts) NewMeter(limits *Limits, user, listener string) Meter {
	m := Meter{limits: limits}
	var unlimited [4]Rate
	if limits[Client] != unlimited {
		m.accounts[Client] = new(account)
	}
	if limits[User] != unlimited && user != "" {
		m.accounts[User] = x.get(accountKey{User, user})
	}
	if limits[Listener] != unlimited {
		m.accounts[Listener] = x.get(accountKey{Listener, listener})
	}
	return m
}

func (x *Accounts) get(key accountKey) *account {
	x.mu.Lock()
	defer x.mu.Unlock()
	if a := x.all[key].Value(); a != nil {
		return a
	}
	if len(x.all) >= x.nextCleanup {
		maps.DeleteFunc(x.all, func(_ accountKey, p weak.Pointer[account]) bool { return p.Value() == nil })
		x.nextCleanup = 2*len(x.all) + 64
	}
	if x.all == nil {
		x.all = map[accountKey]weak.Pointer[account]{}
	}
	a := new(account)
	x.all[key] = weak.Make(a)
	return a
}
