package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// useCommonFlagNames renames flags so that the same concept has the same name in every command, even where the API
// parameters are named differently. The old names remain as aliases.
func useCommonFlagNames(c *cobra.Command) {
	names := map[string]string{"back": "since", "period": "since", "match": "search", "ca-file": "cafile", "ca": "url-cafile"}
	if c.Name() == "tap" || c.Name() == "trace" { // their period lies ahead
		names["period"] = "for"
	}
	c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(names[name], name))
	})
}

// withCommonFlagNames rewrites a parameter's description so that it refers to other parameters by their flag names.
func withCommonFlagNames(doc string) string {
	return strings.NewReplacer("instead of back", "instead of since", "back counts", "since counts").Replace(doc)
}

// warnOfIdleParams warns of parameters that do less than they seem to. An empty filter usually comes from a shell
// variable that is not set.
func warnOfIdleParams(c *cobra.Command, o api.Operation, params map[string]any) {
	if o.Name == "user-set" && len(params) == 1 {
		fmt.Fprintln(c.ErrOrStderr(), "myelin: warning: this changes nothing without a flag such as --role")
	}
	if name, _ := params["topic"].(string); o.Name == "subscriptions" && strings.ContainsAny(name, "+#") {
		fmt.Fprintln(c.ErrOrStderr(), "myelin: warning: --topic takes a topic name, so + and # are not wildcards")
	}
	for _, a := range o.Params {
		if f := c.Flags().Lookup(flagName(a.Name)); f != nil && a.In == "query" && params[a.Name] == "" {
			fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: --%s has no effect with an empty value\n", f.Name)
		}
	}
}

// warnOfIgnoredFlags warns of each flag on the command line that has no effect.
func warnOfIgnoredFlags(c *cobra.Command) {
	flags := c.Flags()
	warn := func(name, why string) {
		if flags.Changed(name) {
			fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: --%s has no effect %s\n", name, why)
		}
	}
	if url := flags.Lookup("url"); url != nil && url.Value.String() == "" {
		why := "without --url"
		warn("token-file", why)
		if flags.Lookup("cafile") != nil {
			why += "; the CA of the destination is --cafile"
		}
		warn("url-cafile", why)
	}
	if flags.Changed("url") && flags.Lookup("url").Value.String() != "" {
		warn("data", "with --url")
		warn("config", "with --url")
	} else if flags.Changed("data") && c.Parent().Name() != "token" { // the file names the file of tokens
		warn("config", "with --data")
	}
	if flags.Lookup("watch") != nil && !flags.Changed("watch") {
		warn("interval", "without --watch")
	}
	if flags.Changed("from") {
		warn("since", "with --from")
	}
	if flags.Changed("until") {
		warn("for", "with --until")
	}
	if flags.Changed("to") {
		warn("until", "with --to")
		warn("ahead", "with --to")
	}
}
