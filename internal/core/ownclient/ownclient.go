// Package ownclient recognizes Myelin's own clients: the history, sinks, bridges, probes, and `myelin ctl pub` and
// `sub`. The figures and lists for people leave them out. Start with Is.
//
// Any client can choose the identifier of a probe or of ctl, so the answer must never grant a right.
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

// Is reports whether a client identifier is one that Myelin chooses for its own clients.
func Is(clientID string) bool {
	return strings.HasPrefix(clientID, store.ForwardPrefix) || probeid.Is(clientID) || isCtl(clientID)
}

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
