//go:build !unix

package transport

// vec is empty, because this build does not use writev.
type vec struct{}
