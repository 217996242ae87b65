package otlp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
)

const (
	firstPause   = time.Second // between attempts; it doubles each time
	retryFor     = 2 * time.Minute
	maxRedirects = 10
	maxAnswer    = 64 << 10 // bytes
)

// temporary is an error after which OTLP/HTTP asks for another attempt, but not before wait has passed.
type temporary struct {
	error
	wait time.Duration
}

// send sends a batch and returns how many of its spans are lost. After ctx has ended it does not try again.
func (e *Exporter) send(ctx context.Context, batch []Span) (lost int, err error) {
	text, err := json.Marshal(e.request(batch))
	if err != nil {
		return len(batch), err
	}
	end := time.Now().Add(retryFor)
	for pause := firstPause; ; pause *= 2 {
		answer, err := e.post(context.WithoutCancel(ctx), text)
		if err == nil {
			return rejected(answer, len(batch))
		}
		t, again := errors.AsType[temporary](err)
		wait := max(t.wait, pause/2+rand.N(pause))
		if !again || wait > time.Until(end) || clock.Sleep(ctx, wait) != nil {
			return len(batch), err
		}
	}
}

// post makes one attempt, and returns the body of a successful answer.
func (e *Exporter) post(ctx context.Context, text []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	a, err := e.client.Do(r)
	if err != nil {
		return nil, temporary{error: err}
	}
	defer a.Body.Close()                                       //nolint:errcheck // it was only read
	answer, _ := io.ReadAll(io.LimitReader(a.Body, maxAnswer)) // the status decides
	if a.StatusCode/100 == 2 {
		return answer, nil
	}
	err = fmt.Errorf("it answers %s", a.Status)
	switch a.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		err = temporary{err, retryAfter(a.Header.Get("Retry-After"))}
	}
	return nil, err
}

// keepPost stops at a redirect that would turn the POST into a GET, which has no spans.
func keepPost(next *http.Request, before []*http.Request) error {
	if next.Method != http.MethodPost || len(before) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// retryAfter returns the delay in a header Retry-After, which has seconds or a date, or 0.
func retryAfter(header string) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	return 0
}

// rejected returns how many of the sent spans a successful answer rejects, and why. They must not be sent again.
func rejected(answer []byte, sent int) (int, error) {
	var x struct {
		PartialSuccess struct {
			RejectedSpans json.Number // a number or a string
			ErrorMessage  string
		}
	}
	_ = json.Unmarshal(answer, &x) // other answers reject nothing
	n, _ := x.PartialSuccess.RejectedSpans.Int64()
	if n <= 0 {
		return 0, nil
	}
	return int(min(n, int64(sent))), fmt.Errorf("it rejects spans: %.200q", x.PartialSuccess.ErrorMessage)
}
