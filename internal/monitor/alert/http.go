package alert

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// post sends an HTTP POST request. Rejections that a retry cannot solve are marked with Permanent, and a
// Retry-After header with RetryAfter. Errors never contain the path of the URL, which may be a secret.
func post(ctx context.Context, to, kind string, body []byte, header map[string]string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return Permanent(errors.New("the URL is invalid"))
	}
	r.Header.Set("Content-Type", kind)
	r.Header.Set("User-Agent", "myelin-monitor")
	for k, v := range header {
		r.Header.Set(k, v)
	}
	discreet, _ := ctx.Value(discreetKey{}).(bool)
	a, err := (&http.Client{CheckRedirect: CheckRedirect}).Do(r)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err
		}
		if discreet && strings.Contains(err.Error(), "malformed") { // net/http quotes the answer
			err = errors.New("the answer is not HTTP")
		}
		return fmt.Errorf("post to %s: %w", r.URL.Host, err)
	}
	defer a.Body.Close() //nolint:errcheck // it was only read
	text, _ := io.ReadAll(io.LimitReader(a.Body, 300))
	if a.StatusCode/100 == 2 {
		return nil
	}
	if discreet {
		a.Status, text = fmt.Sprint(a.StatusCode, " ", http.StatusText(a.StatusCode)), nil
	}
	answer := append([]string{a.Status + ":"}, strings.Fields(string(text))...)
	err = fmt.Errorf("%s answered %s", r.URL.Host, strings.TrimSuffix(strings.Join(answer, " "), ":"))
	passing := []int{http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests}
	if a.StatusCode/100 == 4 && !slices.Contains(passing, a.StatusCode) {
		return Permanent(err)
	}
	if rest := ParseRetryAfter(a.Header.Get("Retry-After"), time.Now()); rest > 0 {
		return RetryAfter(err, rest)
	}
	return err
}

// ParseRetryAfter returns the delay requested by a Retry-After header, which is a number of seconds or a date, or 0
// if it is invalid.
func ParseRetryAfter(s string, now time.Time) time.Duration {
	if n, err := strconv.Atoi(s); err == nil {
		return time.Duration(min(max(n, 0), int(giveUp/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(s); err == nil {
		return min(max(at.Sub(now), 0), giveUp)
	}
	return 0
}

// maxRedirects is the maximum number of redirects for a request.
const maxRedirects = 5

// CheckRedirect allows a redirect only if the message and its secrets are safe: the status must preserve method and
// body, the host must be the same, and HTTPS must not change to HTTP.
func CheckRedirect(next *http.Request, via []*http.Request) error {
	from, to := via[len(via)-1].URL, next.URL
	var why string
	switch status := next.Response.StatusCode; {
	case status != http.StatusTemporaryRedirect && status != http.StatusPermanentRedirect:
		why = "which would lose the message"
	case from.Scheme == "https" && to.Scheme != "https":
		why = "which would send secrets without TLS"
	case !sameServer(from, to):
		why = "which is another server"
	case len(via) > maxRedirects:
		why = fmt.Sprintf("after %d other redirects", maxRedirects)
	default:
		return nil
	}
	return fmt.Errorf("it answered %s and redirects to %s://%s, %s: change url to the new address", next.Response.Status,
		to.Scheme, to.Host, why)
}

// sameServer reports whether two URLs have the same host and port. A change from HTTP to HTTPS may also change the
// port.
func sameServer(a, b *url.URL) bool {
	port := func(u *url.URL) string {
		return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	return strings.EqualFold(a.Hostname(), b.Hostname()) && (port(a) == port(b) || a.Scheme == "http" && b.Scheme == "https")
}

// postJSON posts a value as JSON.
func postJSON(ctx context.Context, to string, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return Permanent(err)
	}
	return post(ctx, to, "application/json", body, nil)
}

// resolveURL is like resolve for the setting url, and validates it.
func (p Place) resolveURL(s *Secret) error {
	if err := p.resolve("url", s); err != nil {
		return err
	}
	u, err := url.Parse(s.Text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return errors.New("url: use http:// or https://")
	}
	return nil
}
