package load

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

const (
	// MaxScenario is the largest size of a scenario, in MiB.
	MaxScenario = 1
	maxLoads    = 1000 // in one scenario
)

// scenario parses a YAML scenario file and returns the settings of each load in it. The file either describes a single
// load, or lists several under `loads`. In the second form, the other top-level settings are defaults for all loads.
func scenario(name string, text []byte) (loads [][]Setting, faults fault.Faults) {
	root, faults := yamlfile.Parse(name, text, MaxScenario)
	if root == nil {
		if faults == nil {
			faults = fault.Faults{{Where: name, What: "the scenario is empty", Hint: "write the keys of a load, such as `load: p2p`"}}
		}
		return nil, faults
	}
	var list *yaml.Node
	read := func(m *yaml.Node, keys []setting.Key) (all []Setting) {
		unknown := yamlfile.Walk(name, m, keys, "", func(k setting.Key, _, val *yaml.Node) {
			if k.Name == "loads" {
				list = val
			} else if texts, wrong := yamlfile.Texts(name, k, val); wrong != nil {
				faults = append(faults, wrong...)
			} else {
				all = append(all, Setting{Key: k.Name, Value: texts[0], Where: name, Line: val.Line})
			}
		})
		faults = append(faults, unknown...)
		return all
	}
	defaults := read(root, append(planKeys(), setting.Key{Name: "loads"}))
	if list == nil {
		return [][]Setting{defaults}, faults
	}
	at := fault.Fault{Where: name, Line: list.Line}
	switch {
	case list.Kind != yaml.SequenceNode || len(list.Content) == 0:
		return nil, append(faults, at.With("loads: expected a list of loads", "write lines such as `- load: p2p`"))
	case len(list.Content) > maxLoads:
		return nil, append(faults, at.With(fmt.Sprintf("more than %d loads", maxLoads), "split the scenario"))
	}
	for _, item := range list.Content {
		loads = append(loads, slices.Concat(defaults, read(item, planKeys())))
	}
	return loads, faults
}
