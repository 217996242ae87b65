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
	File      bool // it is the text of a file

	index []int
}

// op makes an operation of a function. In is a struct whose fields have the tags
//
//	path, query or json  the name of the parameter; json: in the body
//	doc                  what it does
//	def, enum            its default, and the words it may be
//	use                  required; arg: an argument of the command; argreq: both
//
// If In has a method check, as Paging has, f is called only with parameters that pass it.
func op[In, Out any](
	name, method, path string, need Role, doc string, f func(ctx context.Context, s *Server, in *In) (Out, error),
) Operation {
	o := Operation{
		Name: name, Method: method, Path: path, Need: need, Doc: doc, Out: reflect.TypeFor[Out](), in: reflect.TypeFor[In](),
	}
	o.run = func(ctx context.Context, s *Server, in any) (any, error) {
		if params, ok := in.(interface{ check() error }); ok {
			if err := params.check(); err != nil {
				return nil, err
			}
		}
		out, err := f(ctx, s, in.(*In))
		if page, ok := any(&out).(interface{ avoidNull() }); ok {
			page.avoidNull()
		}
		return out, err
	}
	for _, x := range reflect.VisibleFields(o.in) {
		if x.Anonymous {
			continue
		}
		p := Param{Doc: x.Tag.Get("doc"), Kind: x.Type, Default: x.Tag.Get("def"), Size: x.Tag.Get("unit") == "bytes", index: x.Index}
		p.Secret, p.File = x.Type == reflect.TypeFor[secret](), x.Type == reflect.TypeFor[fileText]()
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

// monitorOp is op for a function that needs only the monitor.
func monitorOp[In, Out any](
	name, method, path string, need Role, doc string, f func(ctx context.Context, m Monitoring, in *In) (Out, error),
) Operation {
	return op(name, method, path, need, doc, func(ctx context.Context, s *Server, in *In) (out Out, err error) {
		m, err := s.monitoring()
		if err != nil {
			return out, err
		}
		return f(ctx, m, in)
	})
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
func (o Operation) Taps() bool {
	return o.Streams() && o.Need == Admin && !strings.HasPrefix(o.Path, "/access/")
}

// Streams reports whether the answer is a Stream.
func (o Operation) Streams() bool { return o.Out == reflect.TypeFor[Stream]() }

// Items returns the type of the items of a paged list, or nil if the answer is not a list.
func (o Operation) Items() reflect.Type {
	if f, ok := o.Out.FieldByName("Items"); ok {
		return f.Type.Elem()
	}
	return nil
}

// seconds returns a duration in whole seconds.
func seconds(d time.Duration) int64 { return int64(d / time.Second) }

// commandGroups are the commands of `myelin ctl` that have others below them.
const commandGroups = "cluster user role token access forward"

// Command returns the words of the operation's command after `myelin ctl`.
func (o Operation) Command() string {
	if group, rest, ok := strings.Cut(o.Name, "-"); ok && slices.Contains(strings.Fields(commandGroups), group) {
		return group + " " + rest
	}
	return o.Name
}
