package forwards

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/setting"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
)

// Bridge is an entry of the configuration section `bridges`.
type Bridge struct {
	bridge.Settings
	// Password is a string, `{file: NAME}` or `{env: NAME}`. The password is read on each connection attempt.
	Password secret.Value `key:"password"`
	// These keys configure TLS, as for probes. File paths are relative to the configuration file.
	CA              []string `key:"ca,file"`
	Cert            string   `key:"cert,file"`
	Key             string   `key:"key,file"`
	PKCS12          string   `key:"p12,file"`
	KeyPasswordFile string   `key:"key_password_file,file"`
	KeyPasswordEnv  string   `key:"key_password_env"`
	ServerName      string   `key:"server_name"`
	ALPN            []string `key:"alpn"`
	Insecure        bool     `key:"insecure"`

	At      fault.Fault  // only the place is set
	Secrets secret.Place // finds the passwords
}

// bridgeEntry is a Bridge whose rules are still in the form used by the configuration file.
type bridgeEntry struct {
	Bridge
	// OutRules, InRules and BothRules list the topics to send, to receive, and to forward in both directions.
	OutRules  yaml.Node `key:"out"`
	InRules   yaml.Node `key:"in"`
	BothRules yaml.Node `key:"both"`
}

// sameBridge reports whether two bridges differ at most in their places in the file.
func sameBridge(a, b Bridge) bool {
	a.At = b.At
	a.Secrets = secret.Place{}
	b.Secrets = secret.Place{}
	return reflect.DeepEqual(a, b)
}

// bridgeReader parses the configuration section `bridges`.
type bridgeReader struct {
	file    string
	getenv  func(string) string
	bridges []Bridge
	faults  fault.Faults
}

func readBridges(file string, list *yaml.Node, getenv func(string) string) (any, fault.Faults) {
	l := bridgeReader{file: file, getenv: getenv}
	l.read(list)
	return &l.bridges, l.faults
}

func (l *bridgeReader) at(n *yaml.Node) fault.Fault { return fault.Fault{Where: l.file, Line: n.Line} }

func (l *bridgeReader) add(faults fault.Faults) { l.faults = append(l.faults, faults...) }

func (l *bridgeReader) fault(n *yaml.Node, what, hint string) {
	l.faults = append(l.faults, l.at(n).With(what, hint))
}

func (l *bridgeReader) read(list *yaml.Node) {
	if yamlfile.IsNull(list) {
		return
	}
	if list.Kind != yaml.SequenceNode {
		l.fault(list, "bridges: expected a list, got "+yamlfile.Describe(list), "begin each bridge with `- name:`")
		return
	}
	var filler yamlfile.Filler
	for _, n := range list.Content {
		var x bridgeEntry
		setting.SetDefaults(setting.Keys(reflect.TypeOf(x)), &x)
		before := len(l.faults)
		l.add(filler.Fill(l.file, n, &x))
		x.Out = l.readRules(&filler, "out", &x.OutRules)
		x.In = l.readRules(&filler, "in", &x.InRules)
		x.Both = l.readRules(&filler, "both", &x.BothRules)
		x.At = l.at(n)
		x.Secrets = secret.Place{Folder: filepath.Dir(l.file), Getenv: l.getenv}
		for i := 1; i < len(n.Content); i += 2 {
			if n.Content[i-1].Value == "except" {
				l.findEmptyRules("except", n.Content[i])
			}
		}
		if len(l.faults) == before {
			faults := x.Check()
			_ = yamlfile.Place(l.file, n, faults) // it changes them in place
			l.add(faults)
		}
		l.bridges = append(l.bridges, x.Bridge)
		if l.faults.Enough() {
			return
		}
	}
}

// items returns the items of a YAML list. It treats a single value as a list of one item.
func items(n *yaml.Node) []*yaml.Node {
	if n = cmp.Or(n.Alias, n); n.Kind == yaml.SequenceNode || n.IsZero() {
		return n.Content
	}
	return []*yaml.Node{n}
}

func (l *bridgeReader) findEmptyRules(key string, list *yaml.Node) {
	for _, n := range items(list) {
		if yamlfile.IsNull(n) {
			l.fault(n, key+": the rule is empty", bridge.EmptyRule)
		}
	}
}

// readRules reads a bridge's list of rules. Each rule is a topic filter, or a mapping with the key `local`, `remote` or
// both.
func (l *bridgeReader) readRules(filler *yamlfile.Filler, key string, list *yaml.Node) (rules []bridge.Rule) {
	l.findEmptyRules(key, list)
	for _, n := range items(list) {
		var r bridge.Rule
		switch n = cmp.Or(n.Alias, n); n.Kind {
		case yaml.ScalarNode:
			r.Local = n.Value
		case yaml.MappingNode:
			l.add(filler.Fill(l.file, n, &r))
			for i := 1; i < len(n.Content); i += 2 {
				if name := n.Content[i-1].Value; (name == "local" || name == "remote") && strings.TrimSpace(n.Content[i].Value) == "" {
					l.fault(n.Content[i-1], fmt.Sprintf("%s: the filter %s is empty", key, name), bridge.EmptyRule)
				}
			}
		default:
			l.fault(n, key+": expected a filter, got "+yamlfile.Describe(n), `write "a/#", or {local: "a/#", remote: "site/a/#"}`)
		}
		r.Local = cmp.Or(r.Local, r.Remote)
		r.Remote = cmp.Or(r.Remote, r.Local)
		rules = append(rules, r)
	}
	return rules
}
