package certs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
)

// maxAuthorization is the number of bytes of a response that are searched for failed challenges.
const maxAuthorization = 64 << 10

// challengeTypes are the challenges that an autocert.Manager tries, in its order.
var challengeTypes = []string{"tls-alpn-01", "http-01"}

// challengeErrors is a RoundTripper that records why the CA failed a challenge. An autocert.Manager drops the reason.
type challengeErrors struct {
	http.RoundTripper
	domains []string
	reasons sync.Map // from challengeKey to string
}

type challengeKey struct{ domain, kind string }

// authorization has the parts of an authorization object that explain a failure (RFC 8555, section 7.1.4).
type authorization struct {
	Identifier struct{ Value string }
	Challenges []struct {
		Type  string
		Error *struct{ Type, Detail string }
	}
}

func (c *challengeErrors) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := c.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	var head bytes.Buffer
	var a authorization
	err = json.NewDecoder(io.TeeReader(io.LimitReader(response.Body, maxAuthorization), &head)).Decode(&a)
	if err == nil && slices.Contains(c.domains, a.Identifier.Value) {
		c.record(a)
	}
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&head, response.Body), response.Body}
	return response, nil
}

func (c *challengeErrors) record(a authorization) {
	for _, x := range a.Challenges {
		if x.Error != nil && slices.Contains(challengeTypes, x.Type) {
			c.reasons.Store(challengeKey{a.Identifier.Value, x.Type}, fmt.Sprintf("%s: %s: %s", x.Type, x.Error.Type, x.Error.Detail))
		}
	}
}

// drain returns the reasons that were recorded for a domain since the last call, or "".
func (c *challengeErrors) drain(domain string) string {
	var all []string
	for _, kind := range challengeTypes {
		if reason, ok := c.reasons.LoadAndDelete(challengeKey{domain, kind}); ok {
			all = append(all, fmt.Sprint(reason))
		}
	}
	return strings.Join(all, "; ")
}
