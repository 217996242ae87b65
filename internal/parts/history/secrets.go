package history

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// secretFilters match the topics on which zigbee2mqtt sends or receives keys and passwords: its backup, changed options
// and install codes. Its log repeats what it publishes. The file first.yaml lists the same filters.
var secretFilters = []string{
	"+/bridge/request/#", "+/bridge/response/#", "+/bridge/logging",
	"+/+/bridge/request/#", "+/+/bridge/response/#", "+/+/bridge/logging",
}

// secretTopics are examples of these topics, below the default base topic.
var secretTopics = []string{"zigbee2mqtt/bridge/response/backup", "zigbee2mqtt/bridge/request/options", "zigbee2mqtt/bridge/logging"}

// allWarnings returns the warnings of `config check`. The log omits the one about secrets, because it concerns only
// those who run zigbee2mqtt.
func allWarnings(c config.Config) fault.Faults {
	return append(warnings(c), keptSecrets(config.Of[Settings](c), fault.Fault{Where: c.Source.File})...)
}

// keptSecrets returns a warning if the history would keep secrets of zigbee2mqtt. The hint lists the missing filters.
func keptSecrets(h Settings, file fault.Fault) fault.Faults {
	kept := slices.IndexFunc(secretTopics, h.Keeps)
	if kept < 0 {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(secretFilters), func(f string) bool { return slices.Contains(h.Except, f) })
	return fault.Faults{file.With(
		"the history keeps "+secretTopics[kept]+", which can expose Zigbee2MQTT keys and passwords to the read role",
		"add "+strings.Join(missing, ", ")+" to history.except; docs/reference/upgrade.md says how to remove what is stored")}
}
