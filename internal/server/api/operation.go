package api

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
)

// Prefix is the path of all operations.
const Prefix = "/api/v1"

// Operation describes one endpoint of the API. The server's routes, openapi.json and the commands of `myelin ctl` are
// all generated from the table of operations; see Table.
type Operation struct {
	Name         string // the operationId
	Method, Path string // below Prefix
	Need         Role
	Doc          string // one or more sentences
	Params       []Param
	Out          reflect.Type // of the answer
	Traits       Trait

	// Node returns the name of the node to relay a request to, or "" to answer it here. If Node is nil, the operation
	// is not offered to other nodes either.
	Node func(*Server, *http.Request) string
	// MaxBody returns how many bytes a body may have. nil: 1 MiB.
	MaxBody func() int64
	// Errors maps errors that are specific to this operation to statuses and hints.
	Errors []KnownError

	in  reflect.Type
	run func(ctx context.Context, s *Server, in any) (any, error)
}

// Verdict is implemented by answers that report the result of a test. If Fails returns true, the command that started
// the test fails too. This does not apply to GET operations, which start no test.
type Verdict interface{ Fails() bool }

// Trait is a set of flags for operations that need special handling.
type Trait uint8

// Traits.
const (
	Standalone Trait = 1 << iota // it works in a program without a broker
	Early                        // it works before the broker is there; see Hooks.Waiting
	Slow                         // it may take an hour
	Tapping                      // it streams live traffic until the caller disconnects
	Unlogged                     // it only reads, although its method is not GET
	Strict                       // it refuses an empty parameter or the number 0, because leaving one out removes more
	ForUsers                     // a token with the role User may call it too
)

// With returns the operation with further traits.
func (o Operation) With(t Trait) Operation {
	o.Traits |= t
	return o
}

// Is reports whether the operation has a trait.
func (o Operation) Is(t Trait) bool { return o.Traits&t != 0 }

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

	index    []int
	unlogged bool // the log must not have its value
}

// Op makes an operation of a function. In is a struct whose fields have the tags
//
//	path, query or json  the name of the parameter; json: in the body
//	doc                  what it does
//	def, enum            its default, and the words it may be
//	use                  required; arg: an argument of the command; argreq: both
//	log                  hidden: the value may contain a secret, such as a token in an expression
//
// If In has a method Check, as Paging has, f is called only with parameters that pass it.
func Op[In, Out any](
	name, method, path string, need Role, doc string, f func(ctx context.Context, s *Server, in *In) (Out, error),
) Operation {
	o := Operation{
		Name: name, Method: method, Path: path, Need: need, Doc: doc, Out: reflect.TypeFor[Out](), in: reflect.TypeFor[In](),
	}
	o.run = func(ctx context.Context, s *Server, in any) (any, error) {
		if params, ok := in.(interface{ Check() error }); ok {
			if err := params.Check(); err != nil {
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
		p.Secret = x.Type == reflect.TypeFor[SecretParam]()
		p.File = x.Type == reflect.TypeFor[FileParam]()
		for _, in := range []string{"path", "query", "json"} {
			if n := x.Tag.Get(in); n != "" && n != "-" {
				p.Name = strings.TrimSuffix(n, ",omitempty")
				p.In = in
			}
		}
		if p.In == "json" {
			p.In = "body"
		}
		if v := x.Tag.Get("enum"); v != "" {
			p.Values = strings.Split(v, ",")
		}
		p.unlogged = x.Tag.Get("log") == "hidden"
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

// describeOnly filters an OpenAPI document, keeping only the paths in the given set.
func describeOnly(text []byte, offered map[string]bool) []byte {
	var all map[string]any
	if json.Unmarshal(text, &all) != nil {
		return text // a test parses it
	}
	paths, _ := all["paths"].(map[string]any)
	before := len(paths)
	maps.DeleteFunc(paths, func(path string, _ any) bool { return !offered[path] })
	if len(paths) == before {
		return text
	}
	if b, err := json.Marshal(all); err == nil {
		text = b
	}
	return text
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

// SecretParam is a parameter that is not logged. A command reads it from a file.
type SecretParam string

// String hides the value.
func (SecretParam) String() string { return "..." }

// None is the input type of an operation that has no parameters.
type None struct{}
