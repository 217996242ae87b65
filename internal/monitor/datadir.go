package monitor

import (
	"cmp"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// defaultData is the default folder of the history.
const defaultData = "monitor-data"

// alertsFile stores the alert states, the silences and the pending notifications.
const alertsFile = "alerts.json"

// Files returns glob patterns for the files that must be copied to move a monitor to another machine. The first pattern
// is the database.
func Files() []string {
	return []string{series.File, series.Logs, alertsFile, devicesFolder + "/*.jsonl"}
}

// Covered returns roughly how much time the history covers, or 0 if there is no history. The monitor must not be
// running.
func (c *Config) Covered() (time.Duration, error) { return series.Covered(c.Data) }

// DataIn returns the history folder set in the named configuration file, without validating the file. It returns "" if
// the file is unreadable or is not a monitor's configuration. If name is empty, it returns the default folder.
func DataIn(name string) string {
	if name == "" {
		return defaultData
	}
	text, _ := readable.File(name, MaxFile<<20) // the caller then reads it as another kind, and gets the error
	root, _ := yamlfile.Parse(name, text, MaxFile)
	if root == nil || root.Kind != yaml.MappingNode {
		return ""
	}
	if !yamlfile.Has(root, "probes") && !yamlfile.Has(root, "modules") {
		return ""
	}
	var file Config
	_ = yamlfile.Fill(name, root, &file) // Read reports the faults
	return dataFolder(name, file.Data)
}

// dataFolder resolves the "data" setting relative to the configuration file.
func dataFolder(file, data string) string {
	return secret.Place{Folder: filepath.Dir(file)}.Path(cmp.Or(data, defaultData))
}
