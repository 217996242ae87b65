package monitor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// afterSuccess makes a ctl command call remark when its operation has succeeded.
func afterSuccess(remark func(c *cobra.Command, params map[string]any)) part.Ctl {
	return func(c *cobra.Command, o api.Operation, params map[string]any) part.Around {
		return func(_ *api.Caller, call part.Call) error {
			err := call(c.Context(), o)
			if err == nil {
				remark(c, params)
			}
			return err
		}
	}
}

// noteExcluded says what `ctl run exclude` has selected, unless flags name both the probes and the period.
func noteExcluded(c *cobra.Command, params map[string]any) {
	given := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return params[name] != nil && params[name] != "" })
	}
	scope := ""
	if !given("probe", "label", "location") {
		scope = " of all probes"
	}
	switch {
	case given("back", "from"):
	case given("to"):
		scope += " in the 24 hours before --to"
	case given("until"):
		scope += " from 24 hours ago to --until"
	default:
		scope += " in the last 24 hours"
	}
	if scope != "" {
		fmt.Fprintf(c.ErrOrStderr(), "myelin: note: excluded the runs%s; use --probe and --since to select fewer\n", scope)
	}
}

func warnOfProbeFlags(c *cobra.Command, params map[string]any) {
	kind, _ := params["kind"].(string)
	kindFlags{c, cmp.Or(kind, "roundtrip")}.warnOfProbe()
	url, _ := params["target"].(string)
	target, _ := dial.Parse(url) // the broker has checked it
	plain := slices.Contains([]string{"tcp", "ws", "unix"}, target.Scheme)
	cli.WarnIgnored(c, plain, "on a connection without TLS", "insecure")
}

func warnOfReceiverFlags(c *cobra.Command, params map[string]any) {
	kind, _ := params["kind"].(string)
	f := kindFlags{c, kind}
	f.onlyFor("chat", "telegram")
	f.onlyFor("from", "email")
	f.onlyFor("to", "email")
	f.onlyFor("username", "email", "mqtt")
	f.notFor("secret-file", "slack", "alertmanager")
}

// kindFlags warns of the flags that a kind of probe or receiver does not use.
type kindFlags struct {
	command *cobra.Command
	kind    string
}

// warnOfProbe checks the flags of both `myelin probe` and `myelin ctl probe add`.
func (f kindFlags) warnOfProbe() {
	f.onlyFor("messages", "qos", "session", "shared")
	f.onlyFor("silent", "silence", "online", probe.KindValue)
	f.onlyFor("device", "silence", "online", probe.KindValue)
	f.onlyFor("offline", "online")
	for _, flag := range []string{"topic", "publish", "subscribe"} {
		f.notFor(flag, "connect", "tls")
	}
	for _, flag := range []string{"message", "message-json", "message-file", "payload"} {
		f.notFor(flag, "connect", "tls", "subscribe", "silence")
	}
}

func (f kindFlags) onlyFor(flag string, kinds ...string) {
	cli.WarnIgnored(f.command, !slices.Contains(kinds, f.kind), "with the kind "+f.kind, flag)
}

func (f kindFlags) notFor(flag string, kinds ...string) {
	cli.WarnIgnored(f.command, slices.Contains(kinds, f.kind), "with the kind "+f.kind, flag)
}
