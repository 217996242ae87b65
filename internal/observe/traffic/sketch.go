package traffic

import (
	"math"
	"math/bits"
	"time"
)

// sketch estimates how many different names it has seen, with an error of about 5 % (HyperLogLog).
type sketch [512]uint8

func (s *sketch) add(name string) {
	h := hash(name)
	at := h % uint64(len(s))
	s[at] = max(s[at], uint8(bits.LeadingZeros64(h|uint64(len(s)))+1))
}

// hash returns the FNV-1a hash of name, after an extra mixing step. Without that step the high bits would vary too
// little.
func hash(name string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

func (s *sketch) merge(o *sketch) {
	for i, x := range o {
		s[i] = max(s[i], x)
	}
}

func (s *sketch) estimate() int {
	n := float64(len(s))
	sum := 0.0
	empty := 0
	for _, x := range s {
		sum += math.Ldexp(1, -int(x))
		if x == 0 {
			empty++
		}
	}
	all := 0.7213 / (1 + 1.079/n) * n * n / sum
	if empty > 0 && all < 2.5*n {
		all = n * math.Log(n/float64(empty))
	}
	return int(math.Round(all))
}

// recentNames estimates how many different names came in the current and the last period.
type recentNames struct{ periods[sketch] }

func (r *recentNames) add(now time.Time, name string) {
	r.turn(now)
	r.now.add(name)
}
