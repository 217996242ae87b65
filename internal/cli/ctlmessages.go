package cli

import (
	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// addMessageFlags gives `ctl messages` the flags with which it exports or replays what it would list.
func addMessageFlags(c *cobra.Command, params map[string]any) {
	paramFlag(c, api.Param{Name: "format", Doc: "export all messages of the period", Values: []string{"csv", "jsonl"}}, params)
	paramFlag(c, api.Param{Name: "replay", Doc: "publish all messages of the period again below this prefix"}, params)
}

// messageOperation returns the operation that the flags of `ctl messages` choose.
func messageOperation(c *cobra.Command, list api.Operation, params map[string]any) (api.Operation, error) {
	flag, name, others := "format", "export-messages", []string{"limit", "watch", "json"}
	if params["prefix"] = params["replay"]; c.Flags().Changed("replay") {
		flag, name, others = "replay", "replay-messages", []string{"limit", "watch", "format"}
	}
	if !c.Flags().Changed(flag) {
		return list, nil
	}
	for _, other := range others {
		if c.Flags().Changed(other) {
			return list, usage("--"+flag+" and --"+other+" exclude each other", "leave out --"+other)
		}
	}
	o, _ := api.Find(name)
	return o, nil
}
