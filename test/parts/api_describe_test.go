package parts_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
	"github.com/myelin-mqtt/myelin/test/parts"
)

const openAPIFile = "../../internal/server/api/openapi.json"

var rewrite = flag.Bool("rewrite", false, "write openapi.json and the references of the API and the metrics anew; read the diff")

// TestDocsOfAPI: the description that is served, and the list in docs/reference/api.md, are what the code does, each
// operation, parameter and field.
func TestDocsOfAPI(t *testing.T) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", " ")
	if err := e.Encode(description()); err != nil {
		t.Fatal(err)
	}
	same(t, openAPIFile, b.String())
	const docs, mark = "../../docs/reference/api.md", "<!-- What follows is written by internal/server/api from " +
		"its table of operations: run make docs. -->\n"
	text, err := os.ReadFile(docs)
	if err != nil {
		t.Fatal(err)
	}
	head, _, ok := strings.Cut(string(text), mark)
	if !ok {
		t.Fatalf("%s has no line %s", docs, mark)
	}
	same(t, docs, head+mark+reference())
}

func same(t *testing.T, file, want string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is not what the code does: run make docs and read the difference (%v)", file, err)
	}
}

type object = map[string]any

// description is the API in OpenAPI 3.1.
func description() object {
	schemas := object{}
	paths := object{}
	schemaOf(reflect.TypeFor[api.Problem](), schemas)
	for _, o := range parts.Operations() {
		answer := func(about string, content string, t reflect.Type) object {
			return object{"description": about, "content": object{content: object{"schema": schemaOf(t, schemas)}}}
		}
		text := object{"schema": object{"type": "string"}}
		good := object{"description": "Done.", "content": object{"text/csv": text, "application/jsonl": text}}
		switch {
		case !o.Streams():
			good = answer("Done.", "application/json", o.Out)
		case o.Name == "tap":
			good["content"] = object{"text/plain": text, "application/jsonl": text, "application/x-pcapng": object{}}
		case o.Name == "trace":
			good["content"] = object{"text/plain": text, "application/jsonl": text}
		case o.Name == "access-export":
			good["content"] = object{"application/jsonl": object{"schema": object{"type": "object"}}} // of each line
		case o.Name == "stream":
			good["content"] = object{"text/event-stream": text}
		}
		x := object{
			"operationId": o.Name, "summary": o.Doc, "description": "Role: " + o.Need.String() + ".",
			"responses": object{
				"200": good, "default": answer("Not done, and why.", "application/problem+json", reflect.TypeFor[api.Problem]()),
			},
		}
		var params []any
		body := object{}
		required := []string{}
		for _, p := range o.Params {
			s := schemaOf(p.Kind, schemas)
			if p.Values != nil {
				s["enum"] = p.Values
			}
			if p.Default != "" {
				s["default"] = json.RawMessage(p.Default)
				if s["type"] == "string" {
					s["default"] = p.Default
				}
			}
			if p.In != "body" {
				params = append(params, object{"name": p.Name, "in": p.In, "description": p.Doc, "required": p.Required, "schema": s})
				continue
			}
			s["description"] = p.Doc
			body[p.Name] = s
			if p.Required {
				required = append(required, p.Name)
			}
		}
		if params != nil {
			x["parameters"] = params
		}
		if o.HasBody() {
			s := object{"type": "object", "additionalProperties": false, "properties": body, "required": required}
			x["requestBody"] = object{"required": len(required) > 0, "content": object{"application/json": object{"schema": s}}}
		}
		path, _ := paths[o.Path].(object)
		if path == nil {
			path = object{}
			paths[o.Path] = path
		}
		path[strings.ToLower(o.Method)] = x
	}
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Myelin", "version": "1",
			"description": "Look into a running MQTT broker, and act on it. `myelin ctl` does the same from the command line.",
		},
		"servers": []any{object{"url": api.Prefix}}, "security": []any{object{"token": []any{}}}, "paths": paths,
		"components": object{"schemas": schemas, "securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}}},
	}
}

// schemaOf is the schema of a type; a struct's goes into named, and is referred to.
func schemaOf(t reflect.Type, named object) object {
	if t == reflect.TypeFor[api.FileParam]() {
		text := object{"type": "string"}
		return object{"oneOf": []object{text, {"type": "object", "required": []string{"base64"}, "properties": object{"base64": text}}}}
	}
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[time.Duration]():
		return object{"type": "string", "pattern": `^([0-9]+d|([0-9.]+(ms|s|m|h))+)$`}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Int, reflect.Int64:
		return object{"type": "integer"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Uint8, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Pointer:
		return schemaOf(t.Elem(), named)
	case reflect.Slice:
		return object{"type": "array", "items": schemaOf(t.Elem(), named)}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": schemaOf(t.Elem(), named)}
	}
	name := apitest.SchemaName(t)
	if named[name] == nil {
		properties := object{}
		required := []string{}
		named[name] = object{"type": "object", "additionalProperties": false, "properties": properties, "required": &required}
		for _, f := range reflect.VisibleFields(t) {
			if f.Anonymous || !f.IsExported() {
				continue
			}
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			s := schemaOf(f.Type, named)
			if doc := f.Tag.Get("doc"); doc != "" {
				s["description"] = doc
			}
			if f.Type.Kind() == reflect.Pointer && options == "" && s["type"] != nil {
				s["type"] = []any{s["type"], "null"}
			}
			properties[name] = s
			if options == "" {
				required = append(required, name)
			}
		}
	}
	return object{"$ref": "#/components/schemas/" + name}
}

// reference is the list of operations for people.
func reference() string {
	var b strings.Builder
	for _, o := range parts.Operations() {
		fmt.Fprintf(&b, "\n### %s\n\n`%s %s%s`, role %s\n\n%s\n", o.Name, o.Method, api.Prefix, o.Path, o.Need, o.Doc)
		if len(o.Params) == 0 {
			continue
		}
		b.WriteString("\n| parameter | in | description |\n| --- | --- | --- |\n")
		for _, p := range o.Params {
			doc := p.Doc
			if p.Values != nil {
				doc += " One of `" + strings.Join(p.Values, "`, `") + "`."
			}
			if p.Default != "" {
				doc += " Default: `" + p.Default + "`."
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", p.Name, p.In, doc)
		}
	}
	return b.String()
}

// TestDescriptionIsServed: to everybody on loopback, as the file has it.
func TestDescriptionIsServed(t *testing.T) {
	want, err := os.ReadFile(openAPIFile)
	if err != nil {
		t.Fatal(err)
	}
	a, body := apitest.Ask(t, http.MethodGet, "http://"+newWorld(t).URL+api.Prefix+"/openapi.json")
	if a.StatusCode != http.StatusOK || body != string(want) || !strings.Contains(a.Header.Get("Content-Type"), "json") {
		t.Errorf("got %s with %d bytes of %q, want 200 with the JSON document of %d bytes",
			a.Status, len(body), a.Header.Get("Content-Type"), len(want))
	}
}
