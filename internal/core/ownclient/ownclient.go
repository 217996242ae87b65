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

// The identifier of a command of ctl has this prefix, and so many characters of base32.
const (
	ctlPrefix = "ctl-"
	ctlRandom = 16
)

const (
	// CtlListener takes the place of a listener's URL for the commands of ctl.
	CtlListener = "ctl"
	// MonitorUser is the user of the probes that the broker directs at itself. No stored user can have this name.
	MonitorUser = "(monitor)"
)

// IsProven reports whether a client is one of these by more than its identifier.
func IsProven(clientID, user, listener string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || listener == CtlListener || user == MonitorUser && probeid.Is(clientID)
}

// Is reports whether a client identifier is one that Myelin chooses for its own clients.
func Is(clientID string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || probeid.Is(clientID) || isCtl(clientID) || IsAgent(clientID)
}

// IsAgent reports whether a client identifier is that of a monitor's agent or hub.
func IsAgent(clientID string) bool { return strings.HasPrefix(clientID, probeid.AgentPrefix) }

// IsTopic reports whether a topic, or a level of topics, is one that these clients use among themselves.
func IsTopic(topic string) bool {
	first, _, _ := strings.Cut(topic, "/")
	return first == probeid.Mark || first == strings.TrimSuffix(store.ForwardPrefix, "/")
}

// NewCtl returns an identifier for a command of ctl.
func NewCtl() string { return ctlPrefix + rand.Text()[:ctlRandom] }

func isCtl(clientID string) bool {
	rest, prefixed := strings.CutPrefix(clientID, ctlPrefix)
	return prefixed && len(rest) == ctlRandom && strings.Trim(rest, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}
