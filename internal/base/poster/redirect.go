package poster

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// The functions of this file are the choices for http.Client.CheckRedirect.

// The numbers of redirects that a request may follow.
const (
	maxSafeRedirects = 5  // with SameServer
	maxRedirects     = 10 // with KeepPost
)

// NoRedirect follows no redirect, so that a request goes only to its own URL.
func NoRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// KeepPost is a redirect policy that follows redirects to any server, unless they would turn the POST into a GET and
// drop its body.
func KeepPost(next *http.Request, via []*http.Request) error {
	if next.Method != http.MethodPost || len(via) >= maxRedirects {
		return http.ErrUseLastResponse
	}
	return nil
}

// SameServer allows a redirect only if the message and its secrets are safe: the status must preserve method and
// body, the host must be the same, and HTTPS must not change to HTTP.
func SameServer(next *http.Request, via []*http.Request) error {
	from := via[len(via)-1].URL
	to := next.URL
	var why string
	switch status := next.Response.StatusCode; {
	case status != http.StatusTemporaryRedirect && status != http.StatusPermanentRedirect:
		why = "which would lose the message"
	case from.Scheme == "https" && to.Scheme != "https":
		why = "which would send secrets without TLS"
	case !sameHost(from, to):
		why = "which is another server"
	case len(via) > maxSafeRedirects:
		why = fmt.Sprintf("after %d other redirects", maxSafeRedirects)
	default:
		return nil
	}
	place := to.Scheme + "://" + to.Host // the path may be a secret
	if to.Scheme == from.Scheme && to.Host == from.Host {
		place = "another path of " + place
	}
	return fmt.Errorf("it answered %s and redirects to %s, %s: change url to the new address", next.Response.Status, place, why)
}

// sameHost reports whether two URLs have the same host and port. A change from HTTP to HTTPS may also change the
// port.
func sameHost(a, b *url.URL) bool {
	port := func(u *url.URL) string {
		return cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	}
	return strings.EqualFold(a.Hostname(), b.Hostname()) && (port(a) == port(b) || (a.Scheme == "http" && b.Scheme == "https"))
}
