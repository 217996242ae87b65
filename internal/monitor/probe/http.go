package probe

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial/raw"
)

// runHTTP runs a probe of the kind "http", which gives a baseline to compare MQTT with. It posts the probe's message to
// an HTTP endpoint, and treats the response as the received message. Without a message it sends a GET request. It does
// not follow redirects.
func runHTTP(ctx context.Context, r *Run) error {
	q, err := r.newRequest(ctx)
	if err != nil {
		return fmt.Errorf("create the request: %w", err)
	}
	c, err := establish(ctx, r, r.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	r.Enter(Response)
	begin := time.Now()
	_ = c.SetDeadline(begin.Add(r.Limit(Response))) // cannot fail for a new connection
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	a, body, err := exchangeHTTP(c, q)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		return &raw.FaultError{Text: fmt.Sprintf("the answer did not arrive within %v", r.Limit(Response)), Late: true}
	}
	if err != nil {
		return fmt.Errorf("HTTP: %w", err)
	}
	r.span(Response, begin, time.Now())
	r.noteBody(body)
	r.facts.Status = a.StatusCode
	r.facts.User = map[string]string{}
	for k := range a.Header {
		r.facts.User[k] = a.Header.Get(k)
	}
	r.Result.Values["status"] = float64(a.StatusCode)
	if a.StatusCode >= http.StatusMultipleChoices && !r.asserts("status") {
		return r.fail(FailRefused, "the server answered HTTP %s", a.Status)
	}
	return nil
}

// newRequest creates the request.
func (r *Run) newRequest(ctx context.Context) (*http.Request, error) {
	method := http.MethodGet
	payload := []byte(nil)
	if r.text != "" || r.fixed != nil || r.Size > 0 {
		method = http.MethodPost
		payload = r.payload()
	}
	q, err := http.NewRequestWithContext(ctx, method, r.Target, bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	r.Result.PublishBytes = len(payload)
	for _, p := range r.marks() {
		q.Header.Set(p.Key, p.Value)
	}
	if r.username != "" {
		q.SetBasicAuth(r.username, string(r.password))
	}
	q.Close = true
	return q, nil
}

// exchangeHTTP sends the request and reads the complete response.
func exchangeHTTP(c net.Conn, q *http.Request) (*http.Response, []byte, error) {
	if err := q.Write(c); err != nil {
		return nil, nil, err
	}
	a, err := http.ReadResponse(bufio.NewReader(c), q)
	if err != nil {
		return nil, nil, err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(io.LimitReader(a.Body, maxPayload))
	return a, b, err
}
