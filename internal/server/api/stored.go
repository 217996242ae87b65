package api

import (
	"slices"
	"strings"
)

// Stored is the answer of an operation that stores an entry.
type Stored struct {
	Done bool `json:"done"`
	Replaced
}

// Replaced lists the secrets that were dropped when a stored entry was replaced.
type Replaced struct {
	RemovedSecrets []string `json:"removed_secrets,omitempty" show:"json" doc:"Secrets of the replaced entry that were not supplied again."`
}

// Replacing compares the names of an entry's secrets before and after a replacement, and returns the names that were
// dropped.
func Replacing(before, after []string) Replaced {
	return Replaced{slices.DeleteFunc(slices.Clone(before), func(name string) bool { return slices.Contains(after, name) })}
}

// Note returns a warning for a terminal, or "".
func (r Replaced) Note() string {
	if len(r.RemovedSecrets) == 0 {
		return ""
	}
	return "removed the stored secrets that you did not supply again: " + strings.Join(r.RemovedSecrets, ", ") +
		"; if they are needed, repeat the command with them"
}
