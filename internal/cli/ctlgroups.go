package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// tasks returns the groups in the help of ctl. A title may come more than once.
func tasks(parts []part.Part) []part.Task {
	all := []part.Task{
		{Title: part.AccessTask, Paths: "/session /access /tokens /audit"},
		{Title: part.ClientTask, Paths: "/clients /sessions /subscriptions"},
		{Title: part.MessageTask, Paths: "/retained /publish"},
		{Title: part.TroubleTask, Paths: "/trouble /ends /access/explain"},
		{Title: part.BrokerTask},
	}
	for _, p := range parts {
		all = append(all, p.CtlTasks...)
	}
	return all
}

// taskOf returns the title of the group for a path of the API.
func taskOf(all []part.Task, path string) string {
	title, longest := part.BrokerTask, 0
	for _, t := range all {
		for p := range strings.FieldsSeq(t.Paths) {
			if len(p) > longest && strings.HasPrefix(path+"/", p+"/") {
				title, longest = t.Title, len(p)
			}
		}
	}
	return title
}

// isStandalone reports whether a command of ctl belongs to a part that also runs without a broker.
func isStandalone(c *cobra.Command, parts []part.Part) bool {
	hasCommand := func(t part.Task) bool { return t.Title == c.GroupID }
	return slices.ContainsFunc(parts, func(p part.Part) bool {
		return p.Standalone != nil && slices.ContainsFunc(p.CtlTasks, hasCommand)
	})
}

// groupByTask puts each command of ctl into a group, by the path of its first operation. Other commands have a group
// already, or manage tokens.
func groupByTask(ctl *cobra.Command, all []part.Task, operations []api.Operation) *cobra.Command {
	for _, t := range all {
		if !ctl.ContainsGroup(t.Title) {
			ctl.AddGroup(&cobra.Group{ID: t.Title, Title: t.Title})
		}
	}
	paths := map[string]string{}
	for _, o := range slices.Backward(operations) {
		name, _, _ := strings.Cut(o.Command(), " ")
		paths[name] = o.Path
	}
	for _, c := range ctl.Commands() {
		c.GroupID = cmp.Or(c.GroupID, part.AccessTask)
		if path, ok := paths[c.Name()]; ok {
			c.GroupID = taskOf(all, path)
		}
	}
	return ctl
}
