package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// WarnIgnored warns that the named flags have no effect, if ignored is true. The parameter when ends the sentence, as
// in "without --watch". Only flags on the command line count: the environment and the file also serve other runs.
func WarnIgnored(c *cobra.Command, ignored bool, when string, names ...string) {
	for _, f := range ChangedFlags(c) {
		if ignored && f.Annotations[annotFilled] == nil && slices.Contains(names, f.Name) {
			fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: %s has no effect %s\n", Dashed(f), when)
		}
	}
}

// warnIfRepeated warns if the named flag, which is being set, already has a value from the command line.
func warnIfRepeated(c *cobra.Command, name string) {
	if f := c.Flags().Lookup(name); f != nil && f.Changed && f.Annotations[annotFilled] == nil {
		fmt.Fprintf(c.ErrOrStderr(), "myelin: warning: only the last %s has an effect\n", Dashed(f))
	}
}

// flagsInGroups returns the names of the flags in the groups whose titles begin with prefix.
func flagsInGroups(c *cobra.Command, prefix string) (names []string) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if title := f.Annotations[annotGroup]; len(title) > 0 && strings.HasPrefix(title[0], prefix) {
			names = append(names, f.Name)
		}
	})
	return names
}

// warnOfConnectionFlags warns of the flags that do not apply to a connection with the options o.
func (f *clientFlags) warnOfConnectionFlags(o *client.Options) {
	uses := func(scheme string) bool {
		return slices.ContainsFunc(o.Servers, func(url string) bool { return strings.HasPrefix(url, scheme+"://") })
	}
	c := f.command
	WarnIgnored(c, !uses("ws") && !uses("wss"), "without WebSocket", "header")
	WarnIgnored(c, !uses("tls") && !uses("wss"), "on a connection without TLS", flagsInGroups(c, "TLS")...)
	WarnIgnored(c, o.Will == nil, "without --will-topic", flagsInGroups(c, "Will")...)
	WarnIgnored(c, f.passwordFile != "", "with --password-file", "password", "pw")
}

// warnOfVersion warns of the flags that need MQTT 5, if the user or the server has chosen an older version.
func (f *clientFlags) warnOfVersion(v packet.Version) {
	names := slices.Concat(flagsInGroups(f.command, "MQTT 5"), flagsInGroups(f.command, "Will"),
		[]string{"no-local", "retain-as-published", "retain-handling"})
	always := []string{"max-inflight", "maximum-packet-size", "will-topic", "will-payload", "will-qos", "will-retain"}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(always, name) })
	WarnIgnored(f.command, v == packet.V31 || v == packet.V311, "with MQTT "+v.String(), names...)
}
