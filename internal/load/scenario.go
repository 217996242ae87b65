package load

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/fault"
	"github.com/myelin-mqtt/myelin/internal/yamlfile"
)

const (
	// MaxScenario is the largest size of a scenario, in MiB.
	MaxScenario = 1
	maxLoads    = 1000 // in one scenario
)

// scenario parses a YAML file with the keys of one load, or with a list `loads` and common defaults beside it. It
// returns the settings of each load.
func scenario(name string, text []byte) ([][]Setting, fault.Faults) {
	root, faults := yamlfile.Parse(name, text, MaxScenario)
	if root == nil {
		if faults == nil {
			faults = fault.Faults{{Where: name, What: "the scenario is empty", Hint: "write the keys of a load, such as `load: p2p`"}}
		}
		return nil, faults
	}
	s := scenarioReader{name: name, faults: faults}
	s.top(root)
	return s.loads, s.faults
}

type scenarioReader struct {
	name   string
	loads  [][]Setting
	faults fault.Faults
}

func (s *scenarioReader) fault(line int, what, hint string) {
	s.faults = append(s.faults, fault.Fault{Where: s.name, Line: line, What: what, Hint: hint})
}

// top parses the top-level mapping.
func (s *scenarioReader) top(root *yaml.Node) {
	var list *yaml.Node
	defaults := s.keys(root, "the scenario", func(key, val *yaml.Node) bool {
		if key.Value != "loads" {
			return false
		}
		list = val
		return true
	})
	switch {
	case list == nil:
		s.loads = [][]Setting{defaults}
	case list.Kind != yaml.SequenceNode || len(list.Content) == 0:
		s.fault(list.Line, "loads: expected a list of loads", "write lines such as `- load: p2p`")
	case len(list.Content) > maxLoads:
		s.fault(list.Line, fmt.Sprintf("more than %d loads", maxLoads), "split the scenario")
	default:
		for _, item := range list.Content {
			own := s.keys(item, "a load", func(_, _ *yaml.Node) bool { return false })
			s.loads = append(s.loads, slices.Concat(defaults, own))
		}
	}
}

// keys parses a mapping of settings; other handles further keys.
func (s *scenarioReader) keys(m *yaml.Node, what string, other func(key, val *yaml.Node) bool) (all []Setting) {
	s.faults = append(s.faults, yamlfile.Pairs(s.name, m, what, func(key, val *yaml.Node) {
		switch {
		case other(key, val):
		case !slices.ContainsFunc(Keys(), func(k Key) bool { return k.Name == key.Value }):
			s.unknown(key, what)
		case val.Kind != yaml.ScalarNode || val.ShortTag() == "!!null":
			s.fault(val.Line, key.Value+": expected one value", "for example `clients: 100`")
		default:
			all = append(all, Setting{Key: key.Value, Value: val.Value, Where: s.name, Line: val.Line})
		}
	})...)
	return all
}

func (s *scenarioReader) unknown(key *yaml.Node, what string) {
	var names []string
	for _, k := range Keys() {
		names = append(names, k.Name)
	}
	hint := "the keys are " + strings.Join(names, ", ")
	if dash := strings.NewReplacer("_", "-", "warmup", "warm-up").Replace(strings.ToLower(key.Value)); slices.Contains(names, dash) {
		hint = "write " + dash
	}
	s.fault(key.Line, fmt.Sprintf("unknown key %.100q of %s", key.Value, what), hint)
}
