package cli

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// completionTimeout is how long a shell waits for the names of a broker.
const completionTimeout = 3 * time.Second

// completeParams registers the shell completion for the arguments of c, and for its flags that take a name.
func (x *brokerLocator) completeParams(c *cobra.Command, p Process, o api.Operation) {
	var args []cobra.CompletionFunc
	for _, a := range o.Params {
		noun := nounOf(o, a)
		offer := func(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
			switch {
			case a.File || a.Name == "dir":
				return nil, cobra.ShellCompDirectiveDefault
			case noun == "" || c.HasSubCommands():
				return a.Values, cobra.ShellCompDirectiveNoFileComp
			}
			return x.names(c, p, o, noun, prefix), cobra.ShellCompDirectiveNoFileComp
		}
		if a.Arg {
			args = append(args, offer)
		} else if noun != "" {
			_ = c.RegisterFlagCompletionFunc(flagName(a.Name), offer) // the flag exists
		}
	}
	c.ValidArgsFunction = func(c *cobra.Command, given []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(given) >= len(args) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return args[len(given)](c, given, prefix)
	}
}

// names returns the names of a noun that begin with prefix, or nil if the broker does not answer.
func (x *brokerLocator) names(c *cobra.Command, p Process, o api.Operation, noun, prefix string) []string {
	ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
	defer cancel()
	c.SetContext(ctx)
	if findRunning(c, p) != nil {
		return nil
	}
	caller, err := x.caller(ctx, o)
	if err != nil {
		return nil
	}
	r := resolver{caller: caller, operations: part.Operations(p.Parts)}
	names := r.names(ctx, noun, prefix)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) || !isPlainWord(name) })
}

// isPlainWord reports whether name needs no quotes, and is neither a flag nor an instruction to the completion script.
// Clients choose their own names, and the script for bash inserts the common prefix of several names without quotes.
func isPlainWord(name string) bool {
	for i, r := range name {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && (i == 0 || !strings.ContainsRune("/_-.:@+", r)) {
			return false
		}
	}
	return true
}
