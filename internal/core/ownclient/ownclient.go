// Package ownclient recognizes Myelin's own clients: the history, sinks, bridges, probes, agents, and
// `myelin ctl pub` and `sub`. The figures and lists for people leave them out. Start with Is.
//
// Any client can choose the identifier of a probe or of ctl, so the answer of Is must never grant a right, nor keep a
// client from the list that an operator searches for intruders. IsProven is for that.
package ownclient

import (
	"crypto/rand"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/probeid"
	"github.com/myelin-mqtt/myelin/internal/core/store"
)

// The identifier of a command of ctl has this prefix, so many characters of base32, and a check value.
const (
	ctlPrefix = "ctl-"
	ctlRandom = 12
)

const (
	// CtlListener takes the place of a listener's URL for the commands of ctl.
	CtlListener = "ctl"
	// MonitorUser is the user of the probes that the broker directs at itself. No stored user can have this name.
	MonitorUser = "(monitor)"
)

// IsProven reports whether a client is one of these by more than its identifier.
func IsProven(clientID, user, listener string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || listener == CtlListener || (user == MonitorUser && probeid.Is(clientID))
}

// Is reports whether a client identifier is one that Myelin chooses for its own clients. Other names do not match
// by accident. Agents are left to IsAgent.
func Is(clientID string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || probeid.Is(clientID) || isCtl(clientID) || clientID == probeid.Hub
}

// IsAgent reports whether a client is a monitor's agent. A device may have such an identifier, too, so the report of
// its location must be among the retained messages.
func IsAgent(clientID string, isRetained func(topic string) bool) bool {
	location, prefixed := strings.CutPrefix(clientID, probeid.AgentPrefix)
	return prefixed && isRetained(probeid.AgentRoot+location+probeid.AgentReport)
}

// IsTopic reports whether a topic, or a level of topics, is one that these clients use among themselves.
func IsTopic(topic string) bool {
	first, _, _ := strings.Cut(topic, "/")
	return first == probeid.Mark || first == strings.TrimSuffix(store.ForwardPrefix, "/")
}

// NewCtl returns an identifier for a command of ctl.
func NewCtl() string { return probeid.WithCheck(ctlPrefix + rand.Text()[:ctlRandom]) }

func isCtl(clientID string) bool {
	return strings.HasPrefix(clientID, ctlPrefix) && probeid.HasCheck(clientID)
}
