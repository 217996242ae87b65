//go:build !poison && !race

package transport

// poison is set by a build tag, and with the race detector. See spoil.
const poison = false
