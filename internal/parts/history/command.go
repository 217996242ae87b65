package history

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/cli"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/tools/show"
)

// messagesCommand adds flags to `ctl message list` for exporting or replaying the selected messages instead of listing
// them.
func messagesCommand(c *cobra.Command, list api.Operation, params map[string]any) part.Around {
	cli.ParamFlag(c, api.Param{Name: "format", Doc: "export all messages in the period", Values: []string{"csv", "jsonl"}}, params)
	cli.ParamFlag(c, api.Param{Name: "replay", Doc: "republish all messages in the period under this prefix"}, params)
	c.Flags().Bool("dry-run", false, "with --replay: only count the messages")
	for _, name := range []string{"format", "replay", "dry-run"} { // the help shows the verbs export and replay instead
		c.Flags().Lookup(name).Hidden = true
	}
	return func(caller *api.Caller, call part.Call) error {
		o, err := messageOperation(c, list, params)
		switch {
		case err != nil:
			return err
		case o.Streams():
			return exportCommand(c, o, params)(caller, call)
		}
		return call(c.Context(), o)
	}
}

// exportCommand wraps the export command so that it prints a note if messages may be missing.
func exportCommand(c *cobra.Command, export api.Operation, params map[string]any) part.Around {
	return func(caller *api.Caller, call part.Call) error {
		if err := call(c.Context(), export); err != nil {
			return err
		}
		return noteGaps(c.Context(), caller, params, c.ErrOrStderr())
	}
}

// messageOperation returns the operation that the flags of `ctl message list` choose.
func messageOperation(c *cobra.Command, list api.Operation, params map[string]any) (api.Operation, error) {
	flag := "format"
	name := "export-messages"
	others := []string{"limit", "watch", "json"}
	params["prefix"] = params["replay"]
	if c.Flags().Changed("replay") {
		flag = "replay"
		name = "replay-messages"
		others = []string{"limit", "watch", "format"}
	}
	if dry, _ := c.Flags().GetBool("dry-run"); dry && flag != "replay" {
		return list, cli.Usage("--dry-run needs --replay", "leave it out")
	} else if dry {
		params["dry_run"] = true
	}
	if !c.Flags().Changed(flag) {
		return list, nil
	}
	for _, other := range others {
		if c.Flags().Changed(other) {
			return list, cli.Usage("--"+flag+" and --"+other+" exclude each other", "leave out --"+other)
		}
	}
	o, _ := api.Find(api.Table(new(API).Extend), name)
	return o, nil
}

// noteGaps prints a note if an export may lack messages. It asks the list operation, because the body of an export has
// no place for that information.
func noteGaps(ctx context.Context, caller *api.Caller, params map[string]any, notes io.Writer) error {
	list, _ := api.Find(api.Table(new(API).Extend), "messages")
	var answer RecordedList
	params["limit"] = int64(1)
	err := caller.Call(ctx, list, params, &answer)
	if answer.Incomplete != "" {
		fmt.Fprintln(notes, "myelin: note: "+show.Clean(answer.Incomplete))
	}
	return err
}
