package acl

import (
	"bytes"
	"path/filepath"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// maxFile bounds the size of a file.
const maxFile = 16 << 20

// Formats of files.
const (
	Auto      = "auto" // YAML if the name ends in .yaml or .yml, otherwise Mosquitto
	YAML      = "yaml"
	Mosquitto = "mosquitto"
)

// Load reads a file of rules. It reports all errors at once.
func Load(name, format string) (*Policy, fault.Faults) {
	text, err := readable.File(name, maxFile)
	if err != nil {
		err = readable.Cause(err)
		return nil, fault.Faults{{Where: name, What: "cannot read the file: " + err.Error(), Hint: readable.Hint(name, err)}}
	}
	if len(bytes.TrimSpace(text)) == 0 { // probably truncated, and not meant to deny everything
		return nil, fault.Faults{{
			Where: name,
			What:  "the ACL file is empty",
			Hint:  "add a rule, or just a comment to deny everything",
		}}
	}
	return Parse(name, format, text)
}

// Parse parses the content of a rules file. name appears in error messages, and its extension selects the format if
// format is Auto.
func Parse(name, format string, text []byte) (*Policy, fault.Faults) {
	ext := strings.ToLower(filepath.Ext(name))
	if format == Mosquitto || (format == Auto && ext != ".yaml" && ext != ".yml") {
		text, _ := readable.Text(text) // its comments may have any encoding
		return parseMosquitto(name, text)
	}
	if faults := yamlfile.CheckFirstKey[policyText](name, text); faults != nil {
		return nil, faults
	}
	return parseYAML(name, text)
}
