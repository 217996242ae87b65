package config

import (
	"slices"

	"github.com/myelin-mqtt/myelin/internal/fault"
)

// Fault is one thing that is wrong with the settings.
type Fault = fault.Fault

// Faults lists all errors: first the file's by line, then the environment's by name, then the flags' in their order.
type Faults = fault.Faults

// placed is a fault with the source that it is in.
type placed struct {
	Fault
	source source
}

// sorted returns all faults in the order of Faults.
func (l *loader) sorted() (all Faults) {
	slices.SortStableFunc(l.faults, func(a, b placed) int {
		if a.source != b.source {
			return int(a.source) - int(b.source)
		}
		return a.Line - b.Line
	})
	for _, f := range l.faults {
		all = append(all, f.Fault)
	}
	return all
}

// source says where a setting comes from. Later sources override earlier ones.
type source uint8

const (
	fromDefault source = iota
	fromFile
	fromEnv
	fromFlag
)
