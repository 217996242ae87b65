//go:build race

package need

// Race reports whether the tests run with the race detector.
const Race = true
