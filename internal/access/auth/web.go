package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"sync"
	"time"
)

// httpRequests sends requests to other servers. Each runs in a goroutine of its own.
type httpRequests struct {
	client *http.Client
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	mu     sync.Mutex // held while a goroutine starts, and for cancel
}

func newHTTPRequests() *httpRequests {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.IdleConnTimeout, t.MaxIdleConnsPerHost = 30*time.Second, 16
	w := &httpRequests{client: &http.Client{
		Transport: t,
		// Requests may contain a password, so they go only to the configured URL.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// warnUnencrypted logs a warning if a URL leads to another machine without encryption.
func warnUnencrypted(to, what string, log *slog.Logger) {
	u, err := url.Parse(to)
	if err != nil || u.Scheme != "http" || u.Hostname() == "localhost" {
		return
	}
	if a, err := netip.ParseAddr(u.Hostname()); err != nil || !a.IsLoopback() {
		log.Warn(what, "host", u.Host)
	}
}

// run starts a goroutine. It returns false, without calling f, if web is closed.
func (w *httpRequests) run(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		return false
	}
	w.wg.Go(f)
	return true
}

// do sends a request and returns the body of the answer, which may have at most the given number of bytes.
func (w *httpRequests) do(r *http.Request, most int64, limit time.Duration) (text []byte, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, limit)
	defer cancel()
	defer func() {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no answer within %s", limit)
		}
	}()
	a, err := w.client.Do(r.WithContext(ctx))
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok { // contains the URL, which may contain a secret
			err = u.Err
		}
		return nil, err
	}
	defer a.Body.Close() //nolint:errcheck // it was only read
	text, err = io.ReadAll(io.LimitReader(a.Body, most+1))
	switch {
	case a.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the answer is %s", clip(a.Status))
	case err != nil:
		return nil, err
	case int64(len(text)) > most:
		return nil, fmt.Errorf("the answer is longer than %d bytes", most)
	}
	return text, nil
}

// close cancels the running requests, and waits for their goroutines.
func (w *httpRequests) close() {
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.wg.Wait()
	w.client.CloseIdleConnections()
}
