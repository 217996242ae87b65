package api

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"
)

// Nodes connects the servers of several nodes.
type Nodes struct {
	Name string // of this node
	// Others lists the names of all nodes except this one.
	Others func() []string
	// Reachable lists those of them that can be reached now.
	Reachable func() []string
	// Call sends a question to a node, and returns its answer.
	Call func(ctx context.Context, node string, question []byte) io.ReadCloser
	// Answer sets the function that answers the calls of other nodes.
	Answer func(func(ctx context.Context, from string, question []byte, answer io.Writer) error)
}

// relayed is a request that one node has authorized and passes to another node. The response is a line with a
// relayedHead, followed by the body. Both types are sent as JSON, so their field names must not change.
type relayed struct {
	Method, URL  string
	Header       http.Header
	Body         []byte
	Who, Address string
	Role         Role
	User         string `json:",omitempty"`
}

type relayedHead struct {
	Status int
	Header http.Header
}

// viaKey is the context key for the node that has relayed a request.
type viaKey struct{}

// OwnRequest returns a context for a request that the program makes on its own behalf, as the given sender. The request
// may be relayed to another node, even if ctx belongs to a request that was itself relayed.
func OwnRequest(ctx context.Context, as Sender) context.Context {
	return context.WithValue(context.WithValue(ctx, viaKey{}, nil), callerKey{}, as)
}

// OtherNodes returns the names of the other nodes.
func (s *Server) OtherNodes() []string {
	if s.o.Nodes == nil {
		return nil
	}
	return s.o.Nodes.Others()
}

// HandleForNodes adds a handler for the requests of other nodes. Call it from Hooks.Routes.
func (s *Server) HandleForNodes(pattern string, need Role, h http.Handler) {
	s.forNodes.Handle(pattern, permit(need, h))
}

// HandleAt adds a handler for GET requests that another node may have to answer. The callback chooses the node for each
// request. If it returns a node's name, the request is relayed to that node. If it returns "", h serves the request
// locally.
func (s *Server) HandleAt(pattern string, need Role, at func(*Server, *http.Request) string, h http.Handler) {
	s.HandleForNodes(pattern, need, h)
	s.Handle(pattern, need, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if node := at(s, r); node == "" {
			h.ServeHTTP(w, r)
		} else if err := s.relay(node, w, r, nil); err != nil {
			refuseRelayed(w, err)
		}
	}))
}

// relayOperation runs an operation on another node. Both nodes write an audit line to their logs.
func (s *Server) relayOperation(node string, o Operation, w http.ResponseWriter, r *http.Request) {
	var body bytes.Buffer
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(io.TeeReader(r.Body, &body))
	in := reflect.New(o.in)
	err := cmp.Or(o.read(r, in), checkCredential(r.Context()))
	if err == nil {
		err = s.relay(node, w, r, body.Bytes())
	}
	if o.Method != http.MethodGet {
		s.audit(r, o, in.Elem(), ProblemOf(err))
	}
	if err != nil {
		refuseRelayed(w, err)
	}
}

var errIncomplete = errors.New("the response from the other node is incomplete")

func refuseRelayed(w http.ResponseWriter, err error) {
	if errors.Is(err, errIncomplete) {
		panic(http.ErrAbortHandler) // so that the client notices
	}
	Refuse(w, ProblemOf(err))
}

// relay passes a request to a node, and its answer to w. After any error but errIncomplete, w is untouched.
func (s *Server) relay(node string, w http.ResponseWriter, r *http.Request, body []byte) error {
	who := SenderOf(r.Context())
	header := r.Header.Clone()
	header.Del("Authorization")
	header.Del(pageLogin)
	header.Del("Cookie")
	question, err := json.Marshal(relayed{r.Method, r.URL.RequestURI(), header, body, who.Name, r.RemoteAddr, who.Role, who.User})
	if err != nil {
		return err
	}
	call := s.o.Nodes.Call(r.Context(), node, question)
	defer call.Close() //nolint:errcheck // the other node ends an abandoned call
	answer := bufio.NewReader(call)
	var head relayedHead
	line, err := answer.ReadSlice('\n')
	if err == nil {
		err = json.Unmarshal(line, &head)
	}
	kind := head.Header.Get("Content-Type")
	var whole []byte
	if err == nil && strings.HasSuffix(kind, "json") { // the other node had it in memory, too
		whole, err = io.ReadAll(answer)
	}
	var p Problem
	switch {
	case err != nil:
		return Problem{
			Status: http.StatusServiceUnavailable, Detail: "cannot forward the request to node " + node + ": " + err.Error(),
			Hint: "try again in a few seconds; a change may already have been made",
		}
	case head.Status >= http.StatusBadRequest && json.Unmarshal(whole, &p) == nil:
		return p
	}
	maps.Copy(w.Header(), head.Header)
	w.WriteHeader(head.Status)
	if _, inMemory := w.(*captured); inMemory || whole != nil {
		_, _ = w.Write(whole) // fails only if the client is gone
	} else if _, err := io.Copy(&streamWriter{request: r.Context(), to: w, live: kind == JSONLines}, answer); err != nil {
		return errIncomplete
	}
	return nil
}

// AskNode sends a GET request for path to another node, and decodes the JSON response into answer. The parameter wait
// is the timeout.
func (s *Server) AskNode(ctx context.Context, node, path string, wait time.Duration, answer any) error {
	if ctx.Value(callerKey{}) == nil { // the program itself asks, as for a watch
		ctx = context.WithValue(ctx, callerKey{}, Sender{Role: Read})
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	got := captured{header: http.Header{}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	if err != nil {
		return err
	}
	if err := s.relay(node, &got, r, nil); err != nil {
		return err
	}
	return json.Unmarshal(got.body.Bytes(), answer)
}

// AskNodes calls AskNode for several nodes at once. It returns the answers in the order of the nodes, and the nodes
// that have given none.
func AskNodes[T any](ctx context.Context, s *Server, nodes []string, path string, wait time.Duration) (answers []T, silent []string) {
	all := make([]T, len(nodes))
	failures := make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { failures[i] = s.AskNode(ctx, node, path, wait, &all[i]) })
	}
	asking.Wait()
	for i, node := range nodes {
		if failures[i] == nil {
			answers = append(answers, all[i])
		} else {
			silent = append(silent, node)
		}
	}
	return answers, silent
}

// serveNode answers a request that another node has relayed.
func (s *Server) serveNode(ctx context.Context, from string, question []byte, answer io.Writer) (err error) {
	var f relayed
	if err := json.Unmarshal(question, &f); err != nil {
		return err
	}
	who := Sender{Name: f.Who, Role: f.Role, User: f.User, Address: f.Address}
	ctx = context.WithValue(context.WithValue(ctx, viaKey{}, from), callerKey{}, who)
	r, err := http.NewRequestWithContext(ctx, f.Method, f.URL, bytes.NewReader(f.Body))
	if err != nil {
		return err
	}
	r.Header = f.Header
	r.RemoteAddr = f.Address
	defer func() { // as in net/http, a panic ends only its request
		if why := recover(); why != nil {
			err = fmt.Errorf("the response was interrupted: %v", why)
		}
	}()
	w := &nodeWriter{to: answer, head: relayedHead{Header: http.Header{}}}
	s.forNodes.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK)
	return nil
}

// nodeWriter is the http.ResponseWriter for a request that another node has relayed. It needs no flushing, because it
// is unbuffered. It needs no deadline either, because the call between the nodes has one.
type nodeWriter struct {
	to   io.Writer
	head relayedHead
}

func (w *nodeWriter) Header() http.Header { return w.head.Header }

func (w *nodeWriter) Flush() {}

func (w *nodeWriter) SetWriteDeadline(time.Time) error { return nil }

func (w *nodeWriter) WriteHeader(status int) {
	if w.head.Status == 0 {
		w.head.Status = status
		_ = json.NewEncoder(w.to).Encode(w.head) // fails only if the caller is gone
	}
}

func (w *nodeWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.to.Write(p)
}

// OtherNode returns node if the request with ctx can be relayed to it. It returns "" if there is no cluster, if node is
// this node, or if the request was already relayed.
func (s *Server) OtherNode(ctx context.Context, node string) string {
	if s.o.Nodes == nil || ctx.Value(viaKey{}) != nil || node == s.o.Nodes.Name {
		return ""
	}
	return node
}
