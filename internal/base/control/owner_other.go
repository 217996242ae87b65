//go:build !unix

package control

// MatchOwner does nothing on this system, where a file belongs to the user who creates it.
func MatchOwner(string, string) {}
