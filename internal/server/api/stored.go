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
	RemovedSecrets []string `json:"removed_secrets,omitempty" show:"json" doc:"The secrets of the replaced entry that were not given again."`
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
	return "this has removed the stored secrets that you did not give again: " + strings.Join(r.RemovedSecrets, ", ") +
		"; if it needs them, repeat the command with them"
}
