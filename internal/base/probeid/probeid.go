// Package probeid makes and recognizes the client identifiers that the monitor's probes choose. Start with New.
package probeid

import (
	"crypto/rand"
	"hash/crc32"
	"strconv"
	"strings"
)

const (
	prefix = "mp"
	// Mark identifies probe traffic. It is the first level of the topics that probes choose, and the name of a user
	// property in their packets.
	Mark = "myelin-probe"
	// AgentPrefix starts an agent's client identifier, and is followed by the agent's location. That identifier has no
	// check value, because sessions and access rules depend on its exact form.
	AgentPrefix = "myelin-monitor-"
	// Hub is the identifier of the monitor that agents report to.
	Hub = AgentPrefix + "hub"
	// An agent publishes its retained report to the topic AgentRoot + location + AgentReport.
	AgentRoot, AgentReport = "myelin-monitor/", "/agent"
	// NonceLength is the length of a run's nonce, which is lower-case base32.
	NonceLength = 12
	checkLength = 5
)

// NewNonce returns a random nonce for a run.
func NewNonce() string { return strings.ToLower(rand.Text()[:NonceLength]) }

// New returns a probe's client identifier, built from the nonce of the run and the client's number within the run. For
// numbers up to 9999 it has at most 23 letters and digits, which every broker accepts.
func New(nonce string, number int) string { return WithCheck(prefix+nonce) + strconv.Itoa(number) }

// Is reports whether clientID has the format of a probe's client identifier, including a valid check value.
func Is(clientID string) bool {
	const end = len(prefix) + NonceLength + checkLength
	return len(clientID) > end && strings.HasPrefix(clientID, prefix) && HasCheck(clientID[:end]) &&
		strings.Trim(clientID[end:], "0123456789") == ""
}

// WithCheck appends a check value to id. An unrelated name has a 1 in 33 million chance of ending in a valid check
// value. Anyone can compute the value, so it provides no security.
func WithCheck(id string) string {
	const digits = "abcdefghijklmnopqrstuvwxyz234567"
	all := []byte(id)
	sum := crc32.ChecksumIEEE([]byte(id))
	for range checkLength {
		all = append(all, digits[sum%32])
		sum = sum / 32
	}
	return string(all)
}

// HasCheck reports whether an identifier ends with its check value.
func HasCheck(id string) bool {
	return len(id) > checkLength && WithCheck(id[:len(id)-checkLength]) == id
}
