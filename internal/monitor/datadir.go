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

// alertsFile has the states of the alerts, the silences and the notifications that wait.
const alertsFile = "alerts.json"

// Files returns patterns for the files with which another machine can continue the monitor. The database is first.
func Files() []string {
	return []string{series.File, series.Logs, alertsFile, devicesFolder + "/*.jsonl"}
}

// Covered returns roughly how much time the history covers, or 0 if there is none. The monitor must not run.
func (c *Config) Covered() (time.Duration, error) { return series.Covered(c.Data) }

// DataIn returns the folder of the history from a monitor's configuration without validating the file. It returns ""
// for an unreadable file, or one of another kind, such as a broker's. Without a name it returns the default folder.
func DataIn(name string) string {
	if name == "" {
		return defaultData
	}
	text, _ := readable.File(name, MaxFile<<20) // the caller then reads it as another kind, and gets the error
	root, _ := yamlfile.Parse(name, text, MaxFile)
	if root == nil || root.Kind != yaml.MappingNode || (!yamlfile.Has(root, "probes") && !yamlfile.Has(root, "modules")) {
		return ""
	}
	var file Config
	_ = yamlfile.Fill(name, root, &file) // Read reports the faults
	return dataFolder(name, file.Data)
}

// dataFolder returns the folder for the setting data in a file.
func dataFolder(file, data string) string {
	return secret.Place{Folder: filepath.Dir(file)}.Path(cmp.Or(data, defaultData))
}
