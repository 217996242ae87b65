package api

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Prefix is the path of all operations.
const Prefix = "/api/v1"

// Operation is one thing that the API can do. The server, openapi.json and the commands of `myelin ctl` are all
// created from the table of operations (operations.go).
type Operation struct {
	Name         string // of the command, and the operationId
	Method, Path string // below Prefix
	Need         Role
	Doc          string // one or more sentences
	Params       []Param
	Out          reflect.Type // of the answer

	in  reflect.Type
	run func(ctx context.Context, s *Server, in any) (any, error)
}

// Param is a parameter of an operation.
type Param struct {
	Name, Doc string
	In        string // path, query or body
	Kind      reflect.Type
	Default   string
	Values    []string // allowed values; nil: any
	Required  bool
	Arg       bool // the command has an argument for it, not a flag
	Size      bool // a number of bytes
	Secret    bool // a command reads it from a file

	index []int
}

// op makes an operation of a function. In is a struct whose fields have the tags
//
//	path, query or json  the name of the parameter; json: in the body
//	doc                  what it does
//	def, enum            its default, and the words it may be
//	use                  required; arg: an argument of the command; argreq: both
func op[In, Out any](
	name, method, path string, need Role, doc string, f func(ctx context.Context, s *Server, in *In) (Out, error),
) Operation {
	o := Operation{
		Name: name, Method: method, Path: path, Need: need, Doc: doc, Out: reflect.TypeFor[Out](), in: reflect.TypeFor[In](),
		run: func(ctx context.Context, s *Server, in any) (any, error) { return f(ctx, s, in.(*In)) },
	}
	for _, x := range reflect.VisibleFields(o.in) {
		if x.Anonymous {
			continue
		}
		p := Param{Doc: x.Tag.Get("doc"), Kind: x.Type, Default: x.Tag.Get("def"), Size: x.Tag.Get("unit") == "bytes", index: x.Index}
		p.Secret = x.Type == reflect.TypeFor[secret]()
		for _, in := range []string{"path", "query", "json"} {
			if n := x.Tag.Get(in); n != "" && n != "-" {
				p.Name, p.In = strings.TrimSuffix(n, ",omitempty"), in
			}
		}
		if p.In == "json" {
			p.In = "body"
		}
		if v := x.Tag.Get("enum"); v != "" {
			p.Values = strings.Split(v, ",")
		}
		use := x.Tag.Get("use")
		p.Required = p.In == "path" || strings.HasSuffix(use, "req")
		p.Arg = p.In == "path" || strings.HasPrefix(use, "arg")
		o.Params = append(o.Params, p)
	}
	return o
}

// HasBody reports whether the operation takes a JSON object.
func (o Operation) HasBody() bool {
	return slices.ContainsFunc(o.Params, func(p Param) bool { return p.In == "body" })
}

// Monitors reports whether the operation works without a broker: it is about the monitor, or about the API itself.
func (o Operation) Monitors() bool { return ofMonitor(o.Path) }

// needsMonitor reports whether only the program that runs the monitor can answer.
func (o Operation) needsMonitor() bool { return strings.HasPrefix(o.Path, "/monitor/") }

func ofMonitor(path string) bool {
	return strings.HasPrefix(path, "/monitor/") || strings.HasPrefix(path, "/session") || path == "/stream"
}

// monitorsOnly removes all other operations from a description.
func monitorsOnly(text []byte) []byte {
	var all map[string]any
	if json.Unmarshal(text, &all) != nil {
		return text // a test parses it
	}
	paths, _ := all["paths"].(map[string]any)
	maps.DeleteFunc(paths, func(path string, _ any) bool { return !ofMonitor(path) })
	if b, err := json.Marshal(all); err == nil {
		text = b
	}
	return text
}

// Taps reports whether the operation shows what clients send, while they do, until the caller has seen enough.
func (o Operation) Taps() bool { return o.Streams() && o.Need == Admin }

// Streams reports whether the answer is a Stream.
func (o Operation) Streams() bool { return o.Out == reflect.TypeFor[Stream]() }

// Items returns the type of the items of a paged list, or nil if the answer is not a list.
func (o Operation) Items() reflect.Type {
	if f, ok := o.Out.FieldByName("Items"); ok {
		return f.Type.Elem()
	}
	return nil
}

// Page is one page of a list.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty" doc:"The cursor of the next page. Absent: this is the last."`
}

// Paging contains the parameters that every list has.
type Paging struct {
	Limit  int    `query:"limit" def:"100" doc:"Maximum number, 1 to 1000."`
	Cursor string `query:"cursor" doc:"Start of the page: the value of next in the previous page."`
}

func (p Paging) check() error {
	if p.Limit < 1 || p.Limit > 1000 {
		return badRequest("limit: must be 1 to 1000", "use the cursor for more")
	}
	return nil
}

// seconds returns a time in seconds, or the zero time for 0.
func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// Command returns the words of the operation's command after `myelin ctl`.
func (o Operation) Command() string { return strings.Replace(o.Name, "cluster-", "cluster ", 1) }
