package sink

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/monitor/alert"
)

// certificates are the files for TLS, with the keys that probes have.
type certificates struct {
	CA   string `key:"ca"`
	Cert string `key:"cert"`
	Key  string `key:"key"`
}

type webTLS struct {
	certificates
	ServerName string `key:"server_name"`
	Insecure   bool   `key:"insecure"`
}

// webURL parses the URL of a web server. Its errors do not quote it.
func webURL(text string) (*url.URL, error) {
	switch u, err := url.Parse(text); {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("expected a URL with http:// or https:// and a fixed host")
	case u.User != nil:
		return nil, errors.New("it has a user or a password")
	default:
		return u, nil
	}
}

// poster sends HTTP requests, and decides whose fault a failure is.
type poster struct {
	client  *http.Client
	header  map[string]string
	hints   map[int]string // by status
	secrets secrets
}

// newPoster returns a poster whose errors have neither the values of the headers nor the other secrets.
func newPoster(p alert.Place, c webTLS, header map[string]string, hints map[int]string, others ...string) (*poster, error) {
	for name, value := range header {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fault.New("a header has a line break, or another character that it cannot have", "a secret has one line")
		}
	}
	files := dial.TLSFiles{Cert: p.Path(c.Cert), Key: p.Path(c.Key), ServerName: c.ServerName, Insecure: c.Insecure}
	if c.CA != "" {
		files.CAs = []string{p.Path(c.CA)}
	}
	config, err := dial.LoadTLS(files)
	if err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = config
	client := &http.Client{Transport: transport, CheckRedirect: alert.CheckRedirect}
	return &poster{client, header, hints, newSecrets(append(slices.Collect(maps.Values(header)), others...)...)}, nil
}

func (p *poster) close() { p.client.CloseIdleConnections() }

// post sends a request. key is its Idempotency-Key, or "". Errors have the host of the URL, and no more of it.
func (p *poster) post(ctx context.Context, to, contentType, key string, body []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return reject("the URL for this message is invalid")
	}
	r.Header.Set("Content-Type", contentType)
	r.Header.Set("User-Agent", "myelin")
	for name, value := range p.header {
		r.Header.Set(name, value)
	}
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	a, err := p.client.Do(r)
	if e, ok := errors.AsType[*url.Error](err); ok {
		return fault.New("post to "+r.URL.Host+": "+p.secrets.hide(e.Err.Error()), networkHint(e.Err))
	} else if err != nil {
		return err
	}
	defer a.Body.Close()                                     //nolint:errcheck // it was only read
	answer, _ := io.ReadAll(io.LimitReader(a.Body, 128<<10)) // twice the longest secret, so that none is cut early
	if a.StatusCode/100 == 2 {
		return nil
	}
	text := phrase.Shorten(strings.Join(strings.Fields(p.secrets.hide(string(answer))), " "), 300)
	text = fmt.Sprintf("%s answered %d %s: %s", r.URL.Host, a.StatusCode, http.StatusText(a.StatusCode), phrase.Printable(text))
	err = fault.New(strings.TrimSuffix(text, ": "), p.hints[a.StatusCode])
	switch a.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity:
		if r.URL.Scheme == "http" && bytes.Contains(answer, []byte("HTTPS")) { // the answers of Go and nginx
			return fault.New(text, "this port uses TLS: write https://")
		}
		return forward.Rejection(err)
	}
	return forward.RetryAfter(err, alert.ParseRetryAfter(a.Header.Get("Retry-After"), time.Now()))
}

// networkHint suggests what to do about an error of a connection. The hints of package dial speak of MQTT brokers.
func networkHint(err error) string {
	_, certificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, name := errors.AsType[*net.DNSError](err)
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case certificate:
		return "`ca` names the file of the server's authority; the certificate must be valid today, and for the host in url"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "this port does not use TLS: write http://"
	case name:
		return dial.Hint(err)
	case op != nil && op.Op == "remote error":
		return "the server refuses this TLS connection: does it need `cert` and `key`, and does it trust that certificate?"
	case op != nil && op.Op == "dial", errors.Is(err, context.DeadlineExceeded):
		return "is the server running, are host and port in url correct, and does a firewall block the connection?"
	}
	return ""
}

// secrets are texts that an error must not have, the longest first.
type secrets []string

// newSecrets also covers the longer parts of the texts, because a server may quote only the token of "Bearer TOKEN" or
// a piece of a path, and may escape the signs between them.
func newSecrets(texts ...string) (all secrets) {
	for _, text := range texts {
		all = append(all, text, url.QueryEscape(text))
		for _, part := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(` /?&=:+%"\<>{}`, r) }) {
			if len(part) >= 6 {
				all = append(all, part)
			}
		}
		if _, credentials, ok := strings.Cut(text, " "); ok {
			all = append(all, credentials)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return slices.DeleteFunc(all, func(s string) bool { return s == "" || s == "/" || s == "%2F" })
}

func (all secrets) hide(text string) string {
	var pairs []string
	for _, s := range all {
		pairs = append(pairs, s, "(hidden)")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
