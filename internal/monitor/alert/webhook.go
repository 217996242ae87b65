package alert

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"text/template"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// Webhook posts messages to a URL, as JSON or in the format of a template.
type Webhook struct {
	URL secret.Value `key:"url"`
	// Secret, if set, signs the body: the header X-Myelin-Signature contains sha256= and the HMAC-SHA256 in
	// hexadecimal.
	Secret secret.Value      `key:"secret"`
	Header map[string]string `key:"header"`
	// Template is a Go text/template with the fields .Title, .Text and .Messages and the function json. ContentType
	// is the type of its output.
	Template    string `key:"template"`
	ContentType string `key:"content_type"`

	template *template.Template
	accepted bodySet // the parts that arrived before the last attempt stopped
}

// bodySet holds the hashes of request bodies.
type bodySet map[[sha256.Size]byte]bool

// Open validates the settings and reads the secrets.
func (w Webhook) Open(p secret.Place) (Notifier, error) {
	if err := errors.Join(resolveURL(p, &w.URL), p.Resolve("secret", &w.Secret)); err != nil {
		return nil, err
	}
	w.ContentType = cmp.Or(w.ContentType, "application/json")
	if w.Template != "" {
		var err error
		w.template, err = template.New("webhook").Funcs(template.FuncMap{"json": func(v any) (string, error) {
			b, err := json.Marshal(v)
			return string(b), err
		}}).Parse(w.Template)
		if err != nil {
			return nil, fmt.Errorf("template: %w", err)
		}
	}
	return &w, nil
}

// payload is the JSON sent by Webhook and Command, and the data for templates.
type payload struct {
	Title    string    `json:"title"`
	Text     string    `json:"text"`
	Messages []Message `json:"messages"`
}

// payloadsOf returns the parts of a notification. See inParts.
func payloadsOf(ms []Message, size int) (all []payload) {
	p := payload{Title: Title(ms), Text: Body(ms)}
	for _, part := range inParts(withOpenings(ms...), size) {
		p.Messages = part
		all = append(all, p)
	}
	return all
}

// Send implements Notifier. A receiver that rejects the older matches still gets the alerts.
func (w *Webhook) Send(ctx context.Context, ms []Message) error {
	earlier := w.accepted
	w.accepted = nil
	parts := payloadsOf(ms, matchesPerPart)
	short := parts[0]
	short.Messages = nil
	for _, m := range parts[0].Messages {
		short.Messages = append(short.Messages, m.short())
	}
	shortBody, err := w.body(short)
	if err != nil {
		return err
	}
	first, err := w.body(parts[0])
	if err != nil {
		return err
	}
	if bytes.Equal(first, shortBody) { // people read all spells, or the template lists none, as for a chat
		return w.post(ctx, first)
	}
	accepted, err := w.postParts(ctx, parts, earlier)
	if err == nil {
		return nil
	}
	if _, never := errors.AsType[permanent](err); !never {
		w.accepted = accepted
		return err
	}
	if len(accepted) == 0 {
		if err := w.post(ctx, shortBody); err != nil {
			return err
		}
	}
	return Partly(fmt.Errorf("the alerts arrived, but not all matches: %w", err), len(ms))
}

// postParts returns the parts that have arrived. It posts no body twice, and none that has arrived earlier.
func (w *Webhook) postParts(ctx context.Context, parts []payload, earlier bodySet) (bodySet, error) {
	accepted := bodySet{}
	for i, part := range parts {
		if i > 0 && hazardWaits(ctx) {
			return accepted, postponed{until: time.Now().Add(usualWait)} // the hazard is due first, even in another group
		}
		body, err := w.body(part)
		if err != nil {
			return accepted, err
		}
		sum := sha256.Sum256(body)
		if !earlier[sum] && !accepted[sum] {
			if err := w.post(ctx, body); err != nil {
				return accepted, err
			}
		}
		accepted[sum] = true
		confirm(ctx, part.Messages...)
	}
	return accepted, nil
}

func (w *Webhook) body(p payload) ([]byte, error) {
	if w.template == nil {
		body, err := json.Marshal(p)
		if err != nil {
			return nil, Permanent(err)
		}
		return body, nil
	}
	var b bytes.Buffer
	if err := w.template.Execute(&b, p); err != nil {
		return nil, Permanent(fmt.Errorf("execute the template: %w", err))
	}
	return b.Bytes(), nil
}

func (w *Webhook) post(ctx context.Context, body []byte) error {
	header := map[string]string{}
	maps.Copy(header, w.Header)
	if w.Secret.Text != "" {
		h := hmac.New(sha256.New, []byte(w.Secret.Text))
		h.Write(body)
		header["X-Myelin-Signature"] = "sha256=" + hex.EncodeToString(h.Sum(nil))
	}
	return post(ctx, w.URL.Text, w.ContentType, body, header)
}
