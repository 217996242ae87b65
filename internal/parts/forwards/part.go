package forwards

import (
	_ "embed"
	"errors"
	"log/slog"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/forward/sink"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/part"
)

// Part describes the forwards feature for the list of parts in package main.
func Part() part.Part {
	return part.Part{
		Name: "forwards",
		Settings: config.Part{
			Section: "leaf", Settings: LeafSettings{}, Restart: true, Documentation: documentation, Note: note,
			Lists: []config.List{
				{Name: "bridges", Read: readBridges, Equal: sameBridges},
				{Name: "sinks", Read: readSinks, Equal: sameSinks},
			},
		},
		Check: check, Warnings: warnings, New: newService, Operations: new(API).Extend, Metrics: declareMetrics,
		Bridges: bridgesForImport,
	}
}

//go:embed documentation.txt
var documentation string

const note = "Three sections are lists and can be set only in the " +
	"configuration file. They are documented separately: [bridges](bridges.md#configuration-keys), " +
	"[messages](../tasks/messages.md#keys) and [sinks](sinks.md).\n" +
	"The message history settings are [below](#section-history). A reload applies all four; see [forwards](../tasks/forwards.md).\n\n"

func check(c config.Config, env []string, _ *slog.Logger) error {
	_, err := ownSpecs(nil, c)
	return errors.Join(err, sink.Check(config.Of[[]sink.Config](c), config.Getenv(env)))
}

func readSinks(file string, list *yaml.Node, _ func(string) string) (any, fault.Faults) {
	sinks, faults := sink.Read(file, list)
	return &sinks, faults
}

func sameBridges(a, b config.Config) bool {
	return slices.EqualFunc(config.Of[[]Bridge](a), config.Of[[]Bridge](b), sameBridge)
}

func sameSinks(a, b config.Config) bool { return sinkDigest(a) == sinkDigest(b) }

func sinkDigest(c config.Config) string { return sink.Digest(config.Of[[]sink.Config](c)) }
