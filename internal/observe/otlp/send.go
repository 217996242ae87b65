package otlp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/base/poster"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
)

const (
	firstPause = time.Second // between attempts; it doubles each time
	retryFor   = 2 * time.Minute
	maxAnswer  = 64 << 10 // bytes
)

// temporary is an error that OTLP/HTTP allows to be retried. wait is the minimum delay before the retry.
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
	for failures := 0; ; failures++ {
		answer, err := e.post(context.WithoutCancel(ctx), text)
		if err == nil {
			return rejected(answer, len(batch))
		}
		t, again := errors.AsType[temporary](err)
		pause := retry.Pause(firstPause, retryFor, failures)
		wait := max(t.wait, pause/2+rand.N(pause))
		if !again || wait > time.Until(end) || clock.Sleep(ctx, wait) != nil {
			return len(batch), err
		}
	}
}

// post makes one attempt, and returns the body of a successful answer.
func (e *Exporter) post(ctx context.Context, text []byte) ([]byte, error) {
	a, err := poster.Send(ctx, &e.client, poster.Request{URL: e.url, ContentType: "application/json", Body: text, MaxAnswer: maxAnswer})
	switch {
	case errors.Is(err, poster.ErrURL):
		return nil, err
	case err != nil:
		return nil, temporary{error: fmt.Errorf("post to %s: %w", a.Host, err)}
	case a.OK():
		return a.Body, nil
	}
	err = fmt.Errorf("the collector returned %s", a.Status)
	switch a.Code {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		err = temporary{err, a.RetryAfter}
	}
	return nil, err
}

// rejected parses the body of a successful response, in which the collector may still reject part of the batch. It
// returns the number of rejected spans and the collector's reason. Rejected spans must not be sent again. The parameter
// sent is the size of the batch.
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
	return int(min(n, int64(sent))), fmt.Errorf("the collector rejected spans: %.200q", x.PartialSuccess.ErrorMessage)
}
