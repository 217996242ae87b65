package encryption

import (
	"github.com/myelin-mqtt/myelin/topic"
)

// covers reports whether each topic that matches the filter b also matches a.
func covers(a, b string) bool {
	for {
		la, restA, moreA := topic.Cut(a)
		lb, restB, moreB := topic.Cut(b)
		switch {
		case la == "#":
			return true
		case lb == "#", la != "+" && la != lb:
			return false
		case !moreA && !moreB:
			return true
		case !moreB: // a/# also matches the topic a
			return restA == "#"
		case !moreA:
			return false
		}
		a, b = restA, restB
	}
}

// meets reports whether some topic matches both filters.
func meets(a, b string) bool {
	for {
		la, restA, moreA := topic.Cut(a)
		lb, restB, moreB := topic.Cut(b)
		switch {
		case la == "#" || lb == "#":
			return true
		case la != "+" && lb != "+" && la != lb:
			return false
		case !moreA && !moreB:
			return true
		case !moreA:
			return restB == "#"
		case !moreB:
			return restA == "#"
		}
		a, b = restA, restB
	}
}
