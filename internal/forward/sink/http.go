package sink

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
	"github.com/myelin-mqtt/myelin/internal/forward"
)

type httpSettings struct {
	// URL is the request URL, treated as a secret. Its path and query can contain placeholders such as `{device}` or
	// `{payload.id}`, whose values are URL-encoded. A message is rejected if a value is null, or if a value in the path
	// is empty or has a `.` or `..` segment.
	URL secret.Value `key:"url"`
	// Header is a map of header names to secrets, such as `{Authorization: {file: hook-token}}`.
	Header map[string]secret.Value `key:"header"`
	// JSON is a map of field names to expressions. The sink posts the resulting object instead of the payload.
	JSON map[string]string `key:"json"`
	// Batch posts arrays of up to 1,000 messages. The URL cannot contain placeholders in this case.
	Batch bool `key:"batch"`
	webTLS
}

func newHTTP(s *sink) destination {
	c := s.HTTP
	hook := webhook{object: s.mapping("http.json", c.JSON), batch: c.Batch, unfinished: map[forward.Mark]*progress{}}
	d := destination{name: "the URL in " + cmp.Or(c.URL.Env, c.URL.File)}
	if c.URL.Env == "" && c.URL.File == "" {
		var err error
		if hook.to, err = s.address(c.URL.Text); err != nil {
			s.wrong("http.url", err.Error(), fault.Of(err)[0].Hint)
		}
		d.name = hook.to.server // the path may be a secret
	}
	if !c.Batch {
		d.batch.Messages = 1
	}
	d.preview = func(r *record) (string, error) {
		text := "POST " + d.name
		if hook.to.server != "" {
			if _, err := hook.to.of(r); err != nil {
				return "", err
			}
			for i, e := range hook.to.values {
				v, _ := e.of(r)
				value, _ := asText(v)
				text += fmt.Sprintf(", {%s} is %s", hook.to.sources[i], hook.to.encode(i, value))
			}
		}
		_, body, err := hook.body([]*record{r})
		return text + ": " + string(body), err
	}
	d.open = func(p secret.Place) (writer, error) {
		w := hook
		header := map[string]string{}
		text, err := p.Find(c.URL)
		if err != nil {
			return nil, err
		}
		if w.to, err = s.address(text); err != nil {
			return nil, fmt.Errorf("url: %w", err)
		}
		for _, name := range slices.Sorted(maps.Keys(c.Header)) {
			if header[name], err = p.Find(c.Header[name]); err != nil {
				return nil, err
			}
		}
		const access = "check the credentials in header or url"
		w.webClient, err = newWebClient(p, c.webTLS, header, map[int]string{
			http.StatusUnauthorized: access, http.StatusForbidden: access, http.StatusNotFound: "check the path in url",
			http.StatusMethodNotAllowed: "the address in url must accept POST",
		}, w.to.texts...)
		return &w, err
	}
	return d
}

// address is a URL with placeholders.
type address struct {
	server   string // scheme and host
	template        // path and query
}

// address parses a URL that may contain placeholders. Errors never quote the URL, because it may be a secret.
func (s *sink) address(text string) (a address, _ error) {
	const hint = "placeholders such as {room} can fill the path and the query; credentials belong in header"
	scheme, rest, _ := strings.Cut(text, "://")
	end := strings.IndexAny(rest+"/", "/?")
	server := scheme + "://" + rest[:end]
	if _, err := webURL(server); err != nil {
		return a, fault.WithHint(err, hint)
	}
	quiet := sink{names: s.names}
	quiet.Each = s.Each
	a.template = quiet.template("http.url", rest[end:])
	_, err := url.Parse(server + strings.Join(a.texts, "x"))
	switch {
	case quiet.faults != nil:
		return a, fault.New(s.wrongPlaceholder(a.template), quiet.faults[0].Hint)
	case err != nil || strings.ContainsAny(server+strings.Join(a.texts, ""), "# "):
		return a, fault.New("contains a character that must be encoded", "write a space as %20, # as %23 and % as %25")
	case s.HTTP.Batch && len(a.values) > 0:
		return a, fault.New("contains a placeholder, but the messages in a batch share one URL", "put the value into json")
	}
	a.server = server
	return a, nil
}

var plainName = regexp.MustCompile(`^[A-Za-z_.]{1,24}$`)

// wrongPlaceholder describes the first invalid placeholder in a URL template. The description quotes the placeholder
// only if it is a simple name and the URL is written directly in the configuration file. Any other text might be part
// of a secret.
func (s *sink) wrongPlaceholder(t template) string {
	switch i := slices.Index(t.values, nil); {
	case i < 0:
		return "a { has no }"
	case s.HTTP.URL.Text != "" && plainName.MatchString(t.sources[i]):
		return "the placeholder {" + t.sources[i] + "} is not defined"
	default:
		return fmt.Sprintf("placeholder number %d is not a valid expression", i+1)
	}
}

// encode escapes the value of placeholder i for the URL's path or query, depending on where the placeholder is.
func (a address) encode(i int, value string) string {
	if strings.Contains(strings.Join(a.texts[:i+1], ""), "?") {
		return url.QueryEscape(value)
	}
	return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") // PathEscape leaves signs that some servers interpret
}

// maxURL is the length that web servers usually accept.
const maxURL = 8000

// of returns the URL for a message. It rejects values such as "..", which could lead to another path on the server.
func (a address) of(r *record) (string, error) {
	astray := false
	rest, err := a.fill(r, func(i int, value string) string {
		if !strings.Contains(strings.Join(a.texts[:i+1], ""), "?") { // some servers decode %2F before they resolve the dots
			parts := strings.FieldsFunc(value, func(r rune) bool { return r == '/' || r == '\\' })
			astray = astray || len(parts) == 0 || slices.Contains(parts, ".") || slices.Contains(parts, "..")
		}
		return a.encode(i, value)
	})
	if err == nil && (astray || len(rest) > maxURL) {
		err = reject("http.url: a value in the path is empty, . or .., or the URL has over %d bytes", maxURL)
	}
	return a.server + rest, err
}

type webhook struct {
	*webClient
	to         address
	object     mapping
	batch      bool
	unfinished map[forward.Mark]*progress // of messages with several records; the writers share it
}

// maxUnfinished limits the size of webhook.unfinished. If an entry is evicted, its records are posted again.
const maxUnfinished = 10_000

// progress tracks which records of a message have been posted, across attempts.
type progress struct {
	refusals int
	posted   big.Int // a bit for each record
	next     int     // the record with which the next attempt begins
}

func (w *webhook) write(ctx context.Context, q *forward.Queue, all []*record) error {
	switch {
	case len(all) == 0:
		return nil
	case len(all) == 1, !ofOneMessage(all):
		return w.request(ctx, q, all)
	}
	mark := all[0].Mark
	p := cmp.Or(w.unfinished[mark], new(progress))
	delete(w.unfinished, mark)
	var err error
	whole := w.batch && p.refusals < 2
	if whole {
		err = w.request(ctx, q, all)
	}
	if !whole || (p.refusals == 1 && mayContinueAfter(ctx, q, err)) {
		err = w.requestEach(ctx, q, all, p)
	}
	if err == nil || forward.IsRejection(err) {
		return err
	}
	limitsAll := forward.IsRateLimit(err) && len(w.to.values) == 0
	if forward.IsRefusal(err) && !q.WaitsAfter(err) && !limitsAll {
		p.refusals++
	}
	if len(w.unfinished) >= maxUnfinished {
		clear(w.unfinished)
	}
	w.unfinished[mark] = p
	return err
}

// requestEach posts the records of a message that have not been posted yet, one per request. The first attempt stops at
// the first refused record, so that a short outage does not change the order. Later attempts continue past refused
// records, so that the acceptable records are delivered before the message is set aside.
func (w *webhook) requestEach(ctx context.Context, q *forward.Queue, all []*record, p *progress) error {
	var refusal, rejection error
	limited := map[uint64]bool{} // the targets that have answered with a rate limit
	for n := range all {
		i := (p.next + n) % len(all)
		if p.posted.Bit(i) == 1 || (len(limited) > 0 && limited[w.target(all[i:i+1])]) {
			continue
		}
		switch err := w.request(ctx, q, all[i:i+1]); {
		case err == nil:
			p.posted.SetBit(&p.posted, i, 1)
		case forward.IsRejection(err):
			rejection = cmp.Or(rejection, err)
		case p.refusals > 0 && mayContinueAfter(ctx, q, err):
			refusal = cmp.Or(refusal, err)
			limited[w.target(all[i:i+1])] = forward.IsRateLimit(err)
		default:
			if ctx.Err() != nil { // the server may keep silent about this one each time
				p.next = i + 1
			}
			return err
		}
	}
	return cmp.Or(refusal, rejection)
}

// mayContinueAfter reports whether err is a refusal that may concern only this request, so that the next request can
// follow at once.
func mayContinueAfter(ctx context.Context, q *forward.Queue, err error) bool {
	hasRetryAfter := retry.Requested(err) > overloadPause
	return forward.IsRefusal(err) && !q.WaitsAfter(err) && !hasRetryAfter && ctx.Err() == nil
}

// target returns a hash of the URLs of the records, or 0 if the URL has no placeholder.
func (w *webhook) target(all []*record) uint64 {
	if len(w.to.values) == 0 {
		return 0
	}
	urls := map[string]bool{}
	for _, r := range all {
		to, _ := w.to.of(r) // the write reports the error
		urls[to] = true
	}
	hash := fnv.New64a()
	fmt.Fprint(hash, slices.Sorted(maps.Keys(urls)))
	return hash.Sum64()
}

func (w *webhook) request(ctx context.Context, q *forward.Queue, all []*record) error {
	to, err := w.to.of(all[0])
	if err != nil {
		return err
	}
	contentType, body, err := w.body(all)
	if err != nil {
		return err
	}
	first := all[0].Mark
	key := fmt.Sprintf("%s-%d-%d", q.Incarnation(), first.Millis, first.Position)
	if len(all) > 1 {
		key += fmt.Sprintf("-%d-%d", all[len(all)-1].Mark.Position, len(all))
	} else if all[0].index > 0 {
		key += fmt.Sprint("-", all[0].index)
	}
	_, err = w.post(ctx, to, contentType, key, body)
	return err
}

func (w *webhook) body(all []*record) (contentType string, _ []byte, _ error) {
	items := make([][]byte, len(all))
	size := 0
	for i, r := range all {
		values, err := w.object.of(r)
		switch text := utf8.Valid(r.Payload); {
		case err != nil:
		case len(values) > 0:
			object := map[string]any{}
			for k, name := range w.object.names {
				object[name] = values[k]
			}
			items[i], err = asJSON(object)
		case text && json.Valid(r.Payload):
			items[i] = r.Payload
		case text && w.batch:
			items[i], err = asJSON(string(r.Payload))
		case text:
			return "text/plain; charset=utf-8", r.Payload, nil
		case w.batch:
			err = forward.Rejection(fault.New("the payload is no text, so a JSON array cannot hold it", "use json with toBase64(text)"))
		default:
			return "application/octet-stream", r.Payload, nil
		}
		if err != nil {
			return "", nil, err
		}
		size += len(items[i])
		if size > maxOutput && r.index > 0 {
			return "", nil, errTooMuch
		}
	}
	if w.batch {
		array := append(make([]byte, 0, size+len(items)+1), '[')
		for _, item := range items {
			array = append(append(array, item...), ',')
		}
		items[0] = append(array[:len(array)-1], ']')
	}
	return "application/json", items[0], nil
}
