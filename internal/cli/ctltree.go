package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// annotStandalone marks a command that also works with a standalone monitor.
const annotStandalone = "standalone"

// annotPresentName is set on a command with an obsolete name. Its value is the current name, as "NOUN VERB".
const annotPresentName = "present name"

// notePresentName tells a user who typed an obsolete command name which command actually runs. The note matters because
// an old form can mislead: `retained clear` clears nothing, but runs `retained list` with the filter "clear".
func notePresentName(c *cobra.Command, args []string) {
	if name := c.Annotations[annotPresentName]; name != "" {
		line := strings.Join(append([]string{"myelin ctl", name}, args...), " ")
		note(c.ErrOrStderr(), "this runs `%s`%s", line, lookalikeHint(c))
	}
}

// presentPath returns the full current name of a command, even if it was called by an obsolete name.
func presentPath(c *cobra.Command) string {
	if name := c.Annotations[annotPresentName]; name != "" {
		return "myelin ctl " + name
	}
	return c.CommandPath()
}

func ctlCommand(p Process) *cobra.Command {
	c := Parent(&cobra.Command{
		Use:   "ctl",
		Short: "Inspect and control a running broker",
		Long: "Inspect and control a running broker: myelin ctl NOUN list, show, add, set or remove.\n" +
			"The local broker is found automatically. Select another with --data or --config, or a remote one with --url and a token.",
		PersistentPreRunE: func(c *cobra.Command, args []string) error {
			mayBeVerb := c.Name() == "retained" && len(args) > 0 && !strings.ContainsAny(args[0], "/+#")
			if screenOf(c.ErrOrStderr(), p.Env) != nil || mayBeVerb || lookalikeHint(c) != "" { // other scripts stay quiet
				notePresentName(c, args)
			}
			warnOfIgnoredFlags(c)
			return findRunning(c, p)
		},
	})
	for _, title := range []string{everydayGroup, devicesGroup, accessGroup, monitorGroup, brokerGroup} {
		c.AddGroup(&cobra.Group{ID: title, Title: title})
	}
	tree := ctlTree{p, c, part.Operations(p.Parts)}
	for name, short := range plainVerbs() {
		if x := tree.command(verb{operation: name}, name); x != nil {
			x.Short = short
			x.GroupID = everydayGroup
			c.AddCommand(x)
		}
	}
	c.AddCommand(ctlClients(p)...)
	for _, n := range neededNouns(p.Args) {
		tree.addNoun(n)
	}
	return c
}

// neededNouns returns the groups of ctl commands that must be built for this command line. If args begins with "ctl
// NOUN", that is only the named group; otherwise it is all groups. Building fewer commands makes the program start
// faster.
func neededNouns(args []string) []noun {
	all := nouns()
	for _, n := range all {
		if len(args) > 1 && args[0] == "ctl" && args[1] == n.name {
			return []noun{n}
		}
	}
	return all
}

// ctlTree builds the commands below ctl.
type ctlTree struct {
	Process
	root       *cobra.Command
	operations []api.Operation
}

// command builds the command for v and gives it the given name. It returns nil if this program lacks the operation.
func (t ctlTree) command(v verb, name string) *cobra.Command {
	o, ok := api.Find(t.operations, v.operation)
	if !ok {
		return nil
	}
	if v.argument != "" {
		p := o.Params[slices.IndexFunc(o.Params, func(p api.Param) bool { return p.Name == v.argument })]
		p.Arg = true
		p.Required = true
		o.Params = []api.Param{p}
		o.Doc = "Show a single entry by " + p.Name + "."
	}
	return operationCommand(t.Process, o, name)
}

// formerCommand builds the command for v under an obsolete name, and records the current name in an annotation. It
// returns nil if this program lacks the operation.
func (t ctlTree) formerCommand(n noun, v verb, name string) *cobra.Command {
	c := t.command(v, name)
	if c != nil && v.name != "" {
		c.Annotations[annotPresentName] = n.name + " " + v.name
	}
	return c
}

func (t ctlTree) addNoun(n noun) {
	c := t.nounCommand(n)
	c.Short = n.short
	c.GroupID = n.group
	t.root.AddCommand(c)
	for _, v := range n.verbs {
		if x := t.command(v, v.name); x != nil && v.name != "" {
			c.AddCommand(x)
		}
		if v.former != "" && v.former != n.name {
			t.addFormerName(n, v)
		}
	}
	if !c.HasSubCommands() {
		t.root.RemoveCommand(c)
	}
}

// nounCommand builds the command `myelin ctl NOUN`, to which the caller adds the verbs as subcommands. In earlier
// releases some nouns took a name without a verb. The returned command still accepts that old form.
func (t ctlTree) nounCommand(n noun) *cobra.Command {
	if n.name == "token" {
		return tokenCommand(t.Process)
	}
	var c *cobra.Command
	if i := slices.IndexFunc(n.verbs, func(v verb) bool { return v.former == n.name }); i >= 0 {
		c = t.formerCommand(n, n.verbs[i], n.name)
	}
	if c == nil {
		return Parent(&cobra.Command{Use: n.name})
	}
	c.Use = n.name
	c.Long = ""
	c.Example = ""
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
	return c
}

func (t ctlTree) addFormerName(n noun, v verb) {
	words := strings.Fields(v.former)
	c := t.formerCommand(n, v, words[len(words)-1])
	if c == nil {
		return
	}
	c.Hidden = true
	if len(words) == 1 {
		t.root.AddCommand(c)
		return
	}
	for _, parent := range t.root.Commands() {
		if parent.Name() == words[0] {
			parent.AddCommand(c)
			return
		}
	}
	t.root.AddCommand(Parent(&cobra.Command{Use: words[0], Hidden: true}, c))
}
