package sink

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// Config is an entry of the configuration section `sinks`.
type Config struct {
	settings
	stored bool           // see ReadStored
	broker *broker.Broker // see ReadStored
	file   string
	lines  map[string]int // by paths such as postgres.columns.watts and topics.0; "" is the entry itself
}

// settings holds the configuration keys of a sink. The field comments here and in the destinations' settings are part
// of docs/reference/sinks.md.
type settings struct {
	// Name is the name of the sink, which identifies its queue.
	Name string `key:"name,digits"`
	// Topics lists topic filters. `{room}` is a named `+` wildcard; the names come from the first matching filter.
	// Quote filters, because `#` starts a comment in YAML.
	Topics []string `key:"topics"`
	// Except lists topic filters for messages to exclude.
	Except []string `key:"except"`
	// Where is a condition that a message must meet. During an outage, messages excluded by `except` and `where` also
	// take up space in the queue.
	Where string `key:"where"`
	// Time is an expression for the timestamp of a message. If it is omitted or returns null, the sink uses the time
	// when the first broker accepted the message.
	Time string `key:"time"`
	// TimeZone is the time zone for timestamps that do not specify one, such as `Europe/Berlin` or `"+01:00"`. The
	// default is the system's time zone, which in a container is usually UTC.
	TimeZone string `key:"time_zone,digits" json:",omitempty"`
	// Each is an expression that returns a list. Each element produces a separate point, row, request or copy. The
	// element is available as `item` in all other expressions, including `where` and `time`.
	Each string `key:"each"`
	// Data is an expression whose result is sent instead of the payload. With `each`, the default is `item`. If the
	// result is null, nothing is sent.
	Data string `key:"data"`
	// Tags is a map of names to expressions: tags for `influxdb`, labels for `prometheus`. Null values are omitted.
	Tags map[string]string `key:"tags"`
	// Texts is a map of names to expressions, for text fields in `influxdb`. Control characters are percent-encoded,
	// such as `%0A`.
	Texts map[string]string `key:"texts"`
	// MaxAge and MaxQueued limit the queue, for example to `1h` and `100MiB`.
	MaxAge    time.Duration `key:"max_age" range:"0s.."`
	MaxQueued int64         `key:"max_queued,bytes" range:"0.."`

	Kind     string         // the key of the destination
	InfluxDB influxSettings `section:"influxdb"`
	// Prometheus is a destination that has no settings: `prometheus: {}`. The other destinations are `influxdb`,
	// `postgres`, `http` and `publish`.
	Prometheus noSettings       `key:"prometheus"`
	Postgres   postgresSettings `section:"postgres"`
	HTTP       httpSettings     `section:"http"`
	Publish    publishSettings  `section:"publish"`
}

// noSettings is a destination without settings.
type noSettings struct{}

// UnmarshalYAML implements yaml.Unmarshaler.
func (*noSettings) UnmarshalYAML(n *yaml.Node) error {
	if (n.Kind == yaml.MappingNode && len(n.Content) == 0) || n.Value == "true" {
		return nil
	}
	return errors.New("it has no settings: write `prometheus: {}`")
}

// Read parses the section `sinks` of a configuration file. It reports all faults that can be found without reading
// other files or the environment.
func Read(file string, list *yaml.Node) (all []Config, faults fault.Faults) {
	if yamlfile.IsNull(list) {
		return nil, nil
	}
	if list.Kind != yaml.SequenceNode {
		return nil, fault.Faults{{Where: file, Line: list.Line, What: "sinks: expected a list", Hint: "begin each sink with `- name:`"}}
	}
	var filler yamlfile.Filler
	var sinks []*sink
	for _, n := range list.Content {
		if faults.Enough() {
			break
		}
		s, wrong := Config{file: file}.read(&filler, n)
		if wrong == nil {
			all = append(all, s.Config)
			sinks = append(sinks, s)
		}
		faults = append(faults, wrong...)
	}
	return all, append(faults, loops(sinks)...)
}

// read fills a copy of c from an entry, and compiles it.
func (c Config) read(filler *yamlfile.Filler, entry *yaml.Node) (*sink, fault.Faults) {
	c.lines = map[string]int{"": entry.Line}
	c.Publish.QoS = 1
	wrong := c.survey(entry)
	if wrong == nil {
		wrong = filler.Fill(c.file, entry, &c.settings)
	}
	if wrong != nil {
		return nil, wrong
	}
	s := compile(c, nil)
	return s, s.faults
}

const hashHint = `an unquoted # starts a comment in YAML: write "#" with its quotes`

// survey makes a first pass over a sink's YAML entry, and records the kind of destination and the line number of each
// key. It reports two sorts of faults: faults that Filler.Fill would miss, and faults for which Fill's error message
// could reveal a secret.
func (c *Config) survey(entry *yaml.Node) (faults fault.Faults) {
	add := func(path, what, hint string) { faults = append(faults, c.fault(path, what, hint)) }
	if entry.Kind != yaml.MappingNode {
		add("", "expected keys with values", "begin each sink with `- name:`")
		return faults
	}
	known := kinds()
	for level, depth := map[string]*yaml.Node{"": entry}, 0; depth < 3; depth++ {
		below := map[string]*yaml.Node{}
		for parent, n := range level {
			for i, child := range n.Content {
				path := fmt.Sprint(parent, i)
				line := child.Line
				if n.Kind == yaml.MappingNode {
					if i%2 == 0 {
						continue
					}
					path = parent + n.Content[i-1].Value
					line = n.Content[i-1].Line
				}
				c.lines[path] = line
				below[path+"."] = child
				isTopics := parent == "topics." || path == "topics"
				isExcept := parent == "except." || path == "except"
				needsMapping := (known[path] != nil && path != "prometheus") || path == "http.header"
				switch null := yamlfile.IsNull(child); {
				case null && (isTopics || isExcept):
					add(path, "the filter is empty", hashHint)
				case child.Kind == yaml.MappingNode && isTopics:
					add(path, "expected a filter, got keys with values", yamlfile.BracesHint)
				case !null && child.Kind == yaml.ScalarNode && needsMapping:
					add(path, "expected keys with values", "write lines such as `key: value`; see docs/reference/sinks.md")
				}
			}
		}
		level = below
	}
	for _, kind := range slices.Sorted(maps.Keys(known)) {
		if _, has := c.lines[kind]; has && c.Kind != "" {
			add(kind, "the sink already has the destination "+c.Kind, "write a sink for each destination")
		} else if has {
			c.Kind = kind
		}
	}
	return faults
}

// fault returns a fault that points to the line of a setting, or to the enclosing section if the setting is missing.
func (c *Config) fault(path, what, hint string) fault.Fault {
	who := "sinks"
	key := path
	if c.Name != "" {
		who = "sink " + fault.Quote(c.Name)
	}
	if list, _, _ := strings.Cut(path, "."); list == "topics" || list == "except" {
		key = list
	}
	if c.stored {
		return fault.Fault{What: strings.TrimPrefix(key+": "+what, ": "), Hint: strings.TrimSuffix(hint, "; "+hashHint)}
	}
	if key != "" {
		who += ": " + key
	}
	f := fault.Fault{Where: c.file, What: who + ": " + what, Hint: hint}
	for ; f.Line == 0 && path != ""; path = path[:max(strings.LastIndexByte(path, '.'), 0)] {
		f.Line = c.lines[path]
	}
	f.Line = cmp.Or(f.Line, c.lines[""])
	return f
}

// At returns the file and the line of the sink's name.
func (c *Config) At() fault.Fault { return c.fault("name", "", "").With("", "") }

func (c *Config) place(getenv func(string) string) secret.Place {
	return secret.Place{Getenv: getenv, Folder: filepath.Dir(c.file)}
}

// Digest returns a hash of the sinks' settings, for detecting changes.
func Digest(all []Config) string {
	h := sha256.New()
	for _, c := range all {
		_ = json.NewEncoder(h).Encode(c.settings) // it has only texts and numbers
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}
