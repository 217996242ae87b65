//go:build !linux

package mesh

// fileIdentity tells a file from its copies only on Linux.
func fileIdentity(string) string { return "" }
