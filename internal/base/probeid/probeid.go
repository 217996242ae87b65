// Package probeid makes and recognizes the client identifiers that the monitor's probes choose. Start with New.
package probeid

import (
	"hash/crc32"
	"strconv"
	"strings"
)

const (
	prefix = "mp"
	// Mark is the first level of the topics that probes choose, and the name of the user property of their packets.
	Mark = "myelin-probe"
	// AgentPrefix and its location make the identifier of an agent. It has no check value, because sessions and access
	// rules depend on it.
	AgentPrefix = "myelin-monitor-"
	// Hub is the identifier of the monitor that agents report to.
	Hub = AgentPrefix + "hub"
	// AgentRoot, its location and AgentReport make the topic of an agent's retained report.
	AgentRoot, AgentReport = "myelin-monitor/", "/agent"
	// NonceLength is the length of a run's nonce, which is lower-case base32.
	NonceLength = 12
	checkLength = 5
)

// New returns the identifier of a client, from the nonce of its run and its number in that run. Up to the number 9999
// it has at most 23 letters and digits, which every broker accepts.
func New(nonce string, number int) string { return WithCheck(prefix+nonce) + strconv.Itoa(number) }

// Is reports whether New may have returned a client identifier.
func Is(clientID string) bool {
	const end = len(prefix) + NonceLength + checkLength
	return len(clientID) > end && strings.HasPrefix(clientID, prefix) && HasCheck(clientID[:end]) &&
		strings.Trim(clientID[end:], "0123456789") == ""
}

// WithCheck appends a check value to an identifier. One in 33 million other names ends with the right one by accident.
// It is no secret, and proves nothing.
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
