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
	"time"

	"github.com/myelin-mqtt/myelin/web"
)

// forwarded is a request that a node has authorized, for the node that runs the monitor or a forward. The answer is a
// line with a forwardedHead, and then the body. Both travel as JSON, so the names of their fields must stay.
type forwarded struct {
	Method, URL  string
	Header       http.Header
	Body         []byte
	Who, Address string
	Role         Role
}

type forwardedHead struct {
	Status int
	Header http.Header
}

// viaKey is the context key for the node that has forwarded a request.
type viaKey struct{}

// runner returns the node to which a request for the monitor goes, or "" if this one answers.
func (s *Server) runner(ctx context.Context) string {
	if s.o.Cluster == nil {
		return ""
	}
	return s.otherNode(ctx, s.o.Cluster.Monitor.Elsewhere())
}

// HandleAtMonitor is Handle for GET requests that, in a cluster, the node with the monitor answers.
func (s *Server) HandleAtMonitor(pattern string, need Role, h http.Handler) {
	s.forNodes.Handle(pattern, permit(need, h))
	s.Handle(pattern, need, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if node := s.runner(r.Context()); node == "" {
			h.ServeHTTP(w, r)
		} else if err := s.forward(node, w, r, nil); err != nil {
			refuseForwarded(w, err)
		}
	}))
}

// forwardOperation lets another node run an operation. Both write the line for the audit.
func (s *Server) forwardOperation(node string, o Operation, w http.ResponseWriter, r *http.Request) {
	var body bytes.Buffer
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(io.TeeReader(r.Body, &body))
	in := reflect.New(o.in)
	err := cmp.Or(o.read(r, in), checkCredential(r.Context()))
	if err == nil {
		err = s.forward(node, w, r, body.Bytes())
	}
	if o.Method != http.MethodGet {
		s.audit(r, o, in.Elem(), problemOf(err))
	}
	if err != nil {
		refuseForwarded(w, err)
	}
}

var errIncomplete = errors.New("the answer of the other node is incomplete")

func refuseForwarded(w http.ResponseWriter, err error) {
	if errors.Is(err, errIncomplete) {
		panic(http.ErrAbortHandler) // so that the client notices
	}
	refuse(w, problemOf(err))
}

// forward passes a request to a node, and its answer to w. After any error but errIncomplete, w is untouched.
func (s *Server) forward(node string, w http.ResponseWriter, r *http.Request, body []byte) error {
	who, header := callerOf(r.Context()), r.Header.Clone()
	header.Del("Authorization")
	header.Del("Cookie")
	question, err := json.Marshal(forwarded{r.Method, r.URL.RequestURI(), header, body, who.name, r.RemoteAddr, who.role})
	if err != nil {
		return err
	}
	call := s.o.Cluster.Monitor.Call(r.Context(), node, question)
	defer call.Close() //nolint:errcheck // the other node ends an abandoned call
	answer := bufio.NewReader(call)
	var head forwardedHead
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
			Status: http.StatusServiceUnavailable, Detail: "cannot ask the node " + node + ", which runs it: " + err.Error(),
			Hint: "try again in some seconds; a change may have been made",
		}
	case head.Status >= http.StatusBadRequest && json.Unmarshal(whole, &p) == nil:
		return p
	}
	maps.Copy(w.Header(), head.Header)
	w.WriteHeader(head.Status)
	if _, inMemory := w.(*captured); inMemory || whole != nil {
		_, _ = w.Write(whole) // fails only if the client is gone
	} else if _, err := io.Copy(streamWriter{r.Context(), w, kind == jsonLines}, answer); err != nil {
		return errIncomplete
	}
	return nil
}

// askNode gets a path from a node into answer, and reports whether it has.
func (s *Server) askNode(ctx context.Context, node, path string, wait time.Duration, answer any) bool {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	got := captured{header: http.Header{}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody)
	return err == nil && s.forward(node, &got, r, nil) == nil && json.Unmarshal(got.body.Bytes(), answer) == nil
}

// serveNode answers a request that another node has forwarded.
func (s *Server) serveNode(ctx context.Context, from string, question []byte, answer io.Writer) (err error) {
	var f forwarded
	if err := json.Unmarshal(question, &f); err != nil {
		return err
	}
	ctx = context.WithValue(context.WithValue(ctx, viaKey{}, from), callerKey{}, caller{name: f.Who, role: f.Role})
	r, err := http.NewRequestWithContext(ctx, f.Method, f.URL, bytes.NewReader(f.Body))
	if err != nil {
		return err
	}
	r.Header, r.RemoteAddr = f.Header, f.Address
	defer func() { // as in net/http, a panic ends only its request
		if why := recover(); why != nil {
			err = fmt.Errorf("the answer broke off: %v", why)
		}
	}()
	w := &nodeWriter{to: answer, head: forwardedHead{Header: http.Header{}}}
	s.forNodes.ServeHTTP(w, r)
	w.WriteHeader(http.StatusOK)
	return nil
}

// nodeWriter is the http.ResponseWriter for a forwarded request. It has no buffer, and the call has its own deadline.
type nodeWriter struct {
	to   io.Writer
	head forwardedHead
}

func (w *nodeWriter) Header() http.Header              { return w.head.Header }
func (w *nodeWriter) Flush()                           {}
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

// statusFrom fetches the data of the status page. Each node renders and caches it, so visitors cause no traffic between
// nodes.
func (s *Server) statusFrom(ctx context.Context, node string) (page web.StatusPage, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, StatusPath, http.NoBody)
	if err != nil {
		return page, err
	}
	got := captured{header: http.Header{}}
	if err := s.forward(node, &got, r, nil); err != nil {
		s.o.Logger.Warn("cannot get the status page", "node", node, "err", err)
		return page, errNoRunner // the public does not learn the names of nodes
	}
	err = json.Unmarshal(got.body.Bytes(), &page)
	return page, err
}

func (s *Server) serveStatusData(w http.ResponseWriter, r *http.Request) {
	page, err := s.publicStatus(r.Context(), time.Now())
	if err != nil {
		refuse(w, problemOf(err))
		return
	}
	sendJSON(w, r, page)
}
