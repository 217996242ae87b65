package monitor

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// checkLeadingKeys returns faults if a large file does not begin with the keys of a monitor's configuration.
func checkLeadingKeys(name string, text []byte) fault.Faults {
	root := yamlfile.Beginning(text)
	if root == nil {
		return nil
	}
	faults := yamlfile.Walk(name, root, setting.Keys(reflect.TypeFor[sections]()), "", func(setting.Key, *yaml.Node, *yaml.Node) {})
	faults = slices.DeleteFunc(faults, func(f fault.Fault) bool { return strings.Contains(f.What, "section ") }) // Read is lenient there
	if len(faults) == 0 {
		return nil
	}
	faults.Sort()
	return faults
}
