package config

import (
	"maps"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/access/auth"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/base/yamlfile"
)

// The keys of section auth_http that only the file can set. Each has a type of its own for Of.
type (
	loginBody     auth.Template
	topicBody     auth.Template
	serviceHeader map[string]secret.Value
)

// AuthService returns the whole section auth_http.
func (c Config) AuthService() auth.ServiceOptions {
	o := c.Authentication.Service
	o.Body = auth.Template(Of[loginBody](c))
	o.TopicBody = auth.Template(Of[topicBody](c))
	o.Header = Of[serviceHeader](c)
	return o
}

func serviceLists() []List {
	const flat = `a body cannot be nested; write a field such as username: "${username}"`
	return []List{
		mapping[loginBody]("auth_http.body", flat, readBodyField),
		mapping[topicBody]("auth_http.topic_body", flat, readBodyField),
		mapping[serviceHeader]("auth_http.header", "write a string, {file: NAME} or {env: NAME}", readHeaderField),
	}
}

// mapping returns a List of names with values. Its errors never quote a value, which may be a secret.
func mapping[M ~map[string]V, V comparable](name, hint string, read func(*yaml.Node, secret.Place) (V, bool)) List {
	return List{
		Name:  name,
		Equal: func(a, b Config) bool { return maps.Equal(Of[M](a), Of[M](b)) },
		Read: func(file string, n *yaml.Node, getenv func(string) string) (any, Faults) {
			all := M{}
			if n.Kind != yaml.MappingNode {
				return &all, Faults{{Where: file, Line: n.Line, What: name + ": expected name-value pairs", Hint: "write {name: value}"}}
			}
			var invalid Faults
			faults := yamlfile.Pairs(file, n, name, func(key, val *yaml.Node) {
				value, ok := read(val, secret.Place{Getenv: getenv, Folder: filepath.Dir(file)})
				if !ok || yamlfile.IsNull(val) {
					field, _, _ := strings.Cut(key.Value, ":") // without a space, the value is part of the key
					what := name + ": " + fault.Quote(field) + " needs a text"
					invalid = append(invalid, Fault{Where: file, Line: key.Line, What: what, Hint: hint})
				}
				all[key.Value] = value
			})
			return &all, append(faults, invalid...)
		},
	}
}

func readBodyField(n *yaml.Node, _ secret.Place) (string, bool) {
	return n.Value, n.Kind == yaml.ScalarNode
}

func readHeaderField(n *yaml.Node, p secret.Place) (v secret.Value, ok bool) {
	err := v.UnmarshalYAML(n)
	v.File = p.Path(v.File)
	if v.Env != "" {
		v.Text = p.Getenv(v.Env)
	}
	return v, err == nil
}
