//go:build !unix

package transport

// vec is not needed here.
type vec struct{}
