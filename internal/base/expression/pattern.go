package expression

import (
	"regexp/syntax"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/budget"
)

// The approximate memory that package regexp allocates for the parts of a pattern.
const (
	patternByteCost  = 256
	unicodeClassCost = 32 << 10 // such as \pL
	instructionCost  = 256
	runeCost         = 8 // an instruction can have its own copy of a character class
)

// patternCost estimates the memory needed to compile the regular expression in the first operand. It parses the pattern
// only if an evaluation can afford that.
func patternCost(operands []any) int64 {
	pattern := textAt(operands, 0)
	classes := strings.Count(pattern, `\p`) + strings.Count(pattern, `\P`)
	parsing := int64(len(pattern))*patternByteCost + int64(classes)*unicodeClassCost
	if parsing > smallMemory && parsing > budget.OfProgram().Share(maxMemory) {
		return parsing
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil { // the operation reports it
		return parsing
	}
	return parsing + programCost(tree)
}

// programCost estimates the memory of a compiled pattern, which has n copies of x for x{n}.
func programCost(tree *syntax.Regexp) int64 {
	if tree.Op == syntax.OpLiteral {
		return int64(len(tree.Rune)) * instructionCost
	}
	cost := instructionCost + int64(len(tree.Rune))*runeCost
	for _, sub := range tree.Sub {
		cost += programCost(sub)
	}
	if tree.Op == syntax.OpRepeat {
		cost *= int64(max(tree.Min, tree.Max, 1))
	}
	return cost
}
