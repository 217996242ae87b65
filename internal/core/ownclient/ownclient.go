// Package ownclient recognizes Myelin's own clients: the history, sinks, bridges, probes, agents, and `myelin ctl pub`
// and `sub`. Statistics and lists shown to users leave these clients out. Start with Is.
//
// Any client can choose the identifier of a probe or of ctl. The result of Is must therefore never grant a right, nor
// hide a client from a list that an operator searches for intruders. Use IsProven for such decisions.
package ownclient

import (
	"crypto/rand"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The client identifier of a ctl command consists of ctlPrefix, ctlRandom random base32 characters, and a check value.
const (
	ctlPrefix = "ctl-"
	ctlRandom = 12
)

const (
	// CtlListener is used in place of a listener's URL for the connections of ctl commands.
	CtlListener = "ctl"
	// MonitorUser is the user of the probes that the broker directs at itself. No stored user can have this name.
	MonitorUser = "(monitor)"
)

// IsProven reports whether a client is one of Myelin's own, based on evidence that another client cannot fake.
func IsProven(clientID, user, listener string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || listener == CtlListener || (user == MonitorUser && probeid.Is(clientID))
}

// Is reports whether clientID has a form that Myelin uses for its own clients. An ordinary identifier does not match by
// accident. Is does not recognize agents; use IsAgent for them.
func Is(clientID string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || probeid.Is(clientID) || isCtl(clientID) || clientID == probeid.Hub
}

// IsAgent reports whether a client is a monitor's agent. A device could have an identifier of the same form, so IsAgent
// also requires a retained agent report for the location that the identifier names.
func IsAgent(clientID string, isRetained func(topic string) bool) bool {
	location, prefixed := strings.CutPrefix(clientID, probeid.AgentPrefix)
	return prefixed && isRetained(probeid.AgentRoot+location+probeid.AgentReport)
}

// IsTopic reports whether a topic, or a topic prefix, belongs to the internal traffic of Myelin's own clients.
func IsTopic(topic string) bool {
	first, _, _ := strings.Cut(topic, "/")
	return first == probeid.Mark || first == strings.TrimSuffix(store.ForwardPrefix, "/")
}

// NewCtl returns a random client identifier for a ctl command.
func NewCtl() string { return probeid.WithCheck(ctlPrefix + rand.Text()[:ctlRandom]) }

func isCtl(clientID string) bool {
	return strings.HasPrefix(clientID, ctlPrefix) && probeid.HasCheck(clientID)
}

// IsRecipient reports whether a client of a single broker gets outcomes of tracked messages.
func IsRecipient(clientID string, forwards *store.Forwards) bool {
	return forwards.IsBridge(clientID) || (!Is(clientID) && forwards.MaxQueued(clientID) == 0)
}

// APIPrefix precedes the name of a caller of the API, as the sender of a message. No client may use it.
const APIPrefix = "$api/"

// WithoutAPI returns the sender of a message, or "" if that is a caller of the API.
func WithoutAPI(sender string) string {
	if strings.HasPrefix(sender, APIPrefix) {
		return ""
	}
	return sender
}
