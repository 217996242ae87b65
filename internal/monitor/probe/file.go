package probe

import (
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// maxFile is the maximum size of a probe's file in MiB.
const maxFile = 1

// Read reads a YAML file with the fields of one Check and passes it to compile. The error is a fault.Faults.
func Read(name string, text []byte, compile func(Check) (*Probe, error)) (*Probe, error) {
	root, faults := yamlfile.Parse(name, text, maxFile)
	if root == nil && faults == nil {
		return nil, fault.Faults{{Where: name, What: "the file is empty", Hint: "for example `target: mqtt://localhost:1883`"}}
	}
	if faults != nil {
		return nil, faults
	}
	var c Check
	faults = yamlfile.Fill(name, root, &c)
	p, err := compile(c)
	faults = append(faults, fault.Of(yamlfile.Place(name, root, err))...)
	if len(faults) > 0 {
		return nil, faults
	}
	return p, nil
}
