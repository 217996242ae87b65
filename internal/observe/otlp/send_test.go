package otlp

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// answers is a collector that answers with the next "status header-value body", and without one fails to connect.
type answers struct {
	next     []string
	requests int
}

func (a *answers) RoundTrip(*http.Request) (*http.Response, error) {
	x := append(strings.SplitN(a.next[min(a.requests, len(a.next)-1)], " ", 3), "", "")
	a.requests++
	code, err := strconv.Atoi(x[0])
	if err != nil {
		return nil, io.ErrUnexpectedEOF
	}
	header := http.Header{"Retry-After": {x[1]}, "Location": {x[1]}}
	return &http.Response{StatusCode: code, Header: header, Body: io.NopCloser(strings.NewReader(x[2]))}, nil
}

func TestAnswers(t *testing.T) {
	for _, x := range []struct {
		answers        []string
		requests, lost int // requests 0: several
		least          time.Duration
	}{
		{[]string{"429", "502", "503", "504", "", "200"}, 6, 0, 15 * time.Second},
		{[]string{"503 40", "200"}, 2, 0, 40 * time.Second},
		{[]string{"503 3600", "200"}, 1, 3, 0},
		{[]string{"503"}, 0, 3, 30 * time.Second},
		{[]string{"400", "200"}, 1, 3, 0},
		{[]string{"500", "200"}, 1, 3, 0},
		{[]string{"301 /new", "200"}, 1, 3, 0},
		{[]string{"308 /new", "200"}, 2, 0, 0},
		{[]string{`200 - {"partialSuccess":{"rejectedSpans":"2","errorMessage":"too old"}}`}, 1, 2, 0},
		{[]string{`200 - {"partialSuccess":{"rejectedSpans":99}}`}, 1, 3, 0},
		{[]string{`200 - {"partialSuccess":{}}`}, 1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := New("http://localhost", "")
			collector := &answers{next: x.answers}
			begin := time.Now()
			e.client.Transport = collector
			lost, err := e.send(t.Context(), make([]Span, 3))
			if took := time.Since(begin); lost != x.lost || (err != nil) != (lost > 0) || took < x.least || took > retryFor ||
				(x.requests > 0 && collector.requests != x.requests) {
				t.Errorf("%+v: %d requests in %v, %d spans lost: %v", x, collector.requests, took, lost, err)
			}
		})
	}
}
