package api

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// schema is a part of openapi.json, as far as the test looks at it.
type schema struct {
	Ref        string             `json:"$ref"`
	Properties map[string]*schema `json:"properties"`
	Items      *schema            `json:"items"`
}

type media map[string]struct{ Schema *schema }

type specification struct {
	Paths map[string]map[string]struct {
		Parameters []struct{ Name string }
		Responses  map[string]struct{ Content media }
	}
	Components struct{ Schemas map[string]*schema }
}

// lines writes each route, parameter and field of an answer in a line.
func (d *specification) lines() (all []string) {
	var fields func(s *schema, path string, within []string)
	fields = func(s *schema, path string, within []string) {
		if s == nil || (slices.Contains(within, s.Ref) && s.Ref != "") {
			return
		}
		if s.Ref != "" {
			fields(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], path, append(within, s.Ref))
			return
		}
		fields(s.Items, path, within)
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			all = append(all, path+"."+name)
			fields(s.Properties[name], path+"."+name, within)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(d.Paths[path])) {
			route := strings.ToUpper(method) + " " + path
			o := d.Paths[path][method]
			all = append(all, route)
			for _, p := range o.Parameters {
				all = append(all, route+" ?"+p.Name)
			}
			for _, code := range slices.Sorted(maps.Keys(o.Responses)) {
				for _, kind := range slices.Sorted(maps.Keys(o.Responses[code].Content)) {
					fields(o.Responses[code].Content[kind].Schema, route+" "+code+" ", nil)
				}
			}
		}
	}
	return all
}

// TestReleased checks that each route, parameter and field of the releases is there.
func TestReleased(t *testing.T) {
	text, err := os.ReadFile("openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var d specification
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	now := d.lines()
	list, err := os.ReadFile("../../../test/released/testdata/api.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		if x := strings.TrimSuffix(line, "\n"); !slices.Contains(now, x) {
			t.Errorf("%s is gone", x)
		}
	}
}
