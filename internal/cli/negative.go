package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

var negativeNumber = regexp.MustCompile(`^-\.?\d`)

// protectNegativeNumbers keeps an argument such as the payload -5.2 from being parsed as a flag. It moves that argument
// and all later positional arguments after a "--".
func protectNegativeNumbers(root *cobra.Command, args []string) []string {
	c, _, err := root.Find(args)
	if err != nil || isClient(c) || slices.Contains(args, "--") {
		return args
	}
	var front, moved []string
	isValue := false // arg is the value of the preceding flag
	for _, arg := range args {
		isNumber := negativeNumber.MatchString(arg)
		isFlag := !isValue && !isNumber && strings.HasPrefix(arg, "-")
		if !isValue && !isFlag && (isNumber || moved != nil) {
			moved = append(moved, arg)
		} else {
			front = append(front, arg)
		}
		isValue = isFlag && takesValue(c, arg)
	}
	if moved == nil {
		return args
	}
	return slices.Concat(front, []string{"--"}, moved)
}

// takesValue reports whether an argument is a flag whose value is the next argument.
func takesValue(c *cobra.Command, arg string) bool {
	flag := c.Flags().Lookup(strings.TrimPrefix(arg, "--"))
	if len(arg) == len("-x") {
		flag = c.Flags().ShorthandLookup(arg[1:])
	}
	return flag != nil && flag.NoOptDefVal == ""
}
