// Package probeid makes and recognizes the client identifiers that the monitor's probes choose. Start with New.
package probeid

import (
	"strconv"
	"strings"
)

const (
	prefix = "mp"
	// Mark is the first level of the topics that probes choose, and the name of the user property of their packets.
	Mark = "myelin-probe"
	// AgentPrefix begins the identifiers of the agents at other locations, and of the hub that they report to.
	AgentPrefix = "myelin-monitor-"
	// NonceLength is the length of a run's nonce, which is lower-case base32.
	NonceLength = 12
)

// New returns the identifier of a client, from the nonce of its run and its number in that run.
func New(nonce string, number int) string { return prefix + nonce + strconv.Itoa(number) }

// Is reports whether a client identifier has the form that New returns.
func Is(clientID string) bool {
	rest, prefixed := strings.CutPrefix(clientID, prefix)
	return prefixed && len(rest) > NonceLength && strings.Trim(rest[:NonceLength], "abcdefghijklmnopqrstuvwxyz234567") == "" &&
		strings.Trim(rest[NonceLength:], "0123456789") == ""
}
