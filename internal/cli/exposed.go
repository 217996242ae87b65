package cli

import (
	"context"
	"io"
	"reflect"
	"time"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Exposed shows test/parts what Run hides. Tests that need all parts are there, because the go command would compile
// the parts once more for the tests of this package.
type Exposed Process

// Root returns the tree of commands.
func (x Exposed) Root() *cobra.Command { return rootCommand(Process(x)) }

// Documented returns the commands below c that the manual lists.
func (Exposed) Documented(c *cobra.Command) []*cobra.Command { return documented(c) }

// Clients returns the commands that are MQTT clients.
func (x Exposed) Clients() []*cobra.Command { return clientCommands(Process(x)) }

// Variables returns the environment variables that set the flags of a client command.
func (Exposed) Variables(c *cobra.Command) (names []string) {
	for _, f := range settable(c) {
		names = append(names, envName(envPrefix, f.Name))
	}
	return names
}

// Examples returns the examples in the help of `myelin ctl`.
func (Exposed) Examples() map[string]string { return ctlExamples }

// Verbs calls yield for each command of `myelin ctl` that calls an operation. The noun may be empty.
func (Exposed) Verbs(yield func(noun, verb, operation string)) {
	for _, n := range nouns() {
		for _, v := range n.verbs {
			yield(n.name, v.name, v.operation)
		}
	}
	for name := range plainVerbs() {
		yield("", name, name)
	}
}

// Columns returns the fields of an answer that `myelin ctl` prints.
func (Exposed) Columns(answer reflect.Type, isRow bool) (fields []reflect.StructField) {
	for _, c := range columnsOf(answer, isRow, "") {
		fields = append(fields, answer.FieldByIndex(c.index))
	}
	return fields
}

// Print writes an answer as `myelin ctl` does for a terminal in the given zone.
func (x Exposed) Print(answer reflect.Value, zone *time.Location, asJSON bool) error {
	p := printer{out: x.Stdout, json: asJSON, zone: zone}
	return p.one(answer)
}

// NounOf returns what a parameter names, such as "client".
func (Exposed) NounOf(o api.Operation, a api.Param) string { return nounOf(o, a) }

// Resolver returns a function that replaces the names in params with those that an operation takes.
func (x Exposed) Resolver(caller *api.Caller) func(ctx context.Context, o api.Operation, params map[string]any) {
	operations := part.Operations(x.Parts)
	return func(ctx context.Context, o api.Operation, params map[string]any) {
		r := resolver{caller: caller, operations: operations, notes: io.Discard}
		r.resolve(ctx, o, params)
	}
}
