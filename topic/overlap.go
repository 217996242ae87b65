package topic

// Covers reports whether filter a matches every topic that filter b matches. It treats $ like any other character.
func Covers(a, b string) bool {
	for {
		la, restA, moreA := Cut(a)
		lb, restB, moreB := Cut(b)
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
		a = restA
		b = restB
	}
}

// Overlap reports whether some topic matches both filters. It treats $ like any other character.
func Overlap(a, b string) bool {
	for {
		la, restA, moreA := Cut(a)
		lb, restB, moreB := Cut(b)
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
		a = restA
		b = restB
	}
}
