package main

import (
	"math/rand/v2"
	"slices"
)

// group is a range of devices of one customer. They are placed together.
type group struct {
	customer, devices int
}

// fleet numbers the devices from 0, customer by customer.
type fleet struct {
	groups                  []group
	groupEnds, customerEnds []int // the number after the last device of each
}

// newFleet gives the nth largest customer an nth of the devices of the largest.
func newFleet(devices, customers, groupSize int) *fleet {
	f := new(fleet)
	shares := make([]float64, customers+1)
	for c := range customers {
		shares[c+1] = shares[c] + 1/float64(c+1)
	}
	next := 0
	for c := range customers {
		end := int(shares[c+1] / shares[customers] * float64(devices))
		for next < end {
			size := min(groupSize, end-next)
			next += size
			f.groups = append(f.groups, group{c, size})
			f.groupEnds = append(f.groupEnds, next)
		}
		f.customerEnds = append(f.customerEnds, end)
	}
	return f
}

func (f *fleet) devices() int { return f.groupEnds[len(f.groupEnds)-1] }

func (f *fleet) groupOf(device int) int {
	i, _ := slices.BinarySearch(f.groupEnds, device+1)
	return i
}

// anyDeviceOf returns a random device of a customer.
func (f *fleet) anyDeviceOf(customer int, r *rand.Rand) int {
	first := 0
	if customer > 0 {
		first = f.customerEnds[customer-1]
	}
	return first + r.IntN(f.customerEnds[customer]-first)
}

// place returns the cell of each group, by rendezvous hashing: a group draws a lot for each cell, and the highest wins.
// So a new cell takes groups from the others, and no group moves between old cells.
func (f *fleet) place(cells int) []int {
	cellOf := make([]int, len(f.groups))
	for g := range cellOf {
		lots := rand.NewPCG(uint64(g), uint64(g))
		best := uint64(0)
		for cell := range cells {
			if lot := lots.Uint64(); lot > best {
				best = lot
				cellOf[g] = cell
			}
		}
	}
	return cellOf
}
