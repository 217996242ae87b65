package alert

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// maxHomeAssistant is the maximum length of a message text, encoded as JSON. A whole push notification is limited to
// 4096 bytes.
const maxHomeAssistant = 2500

// HomeAssistant calls a notify action of Home Assistant, or triggers one of its webhooks.
type HomeAssistant struct {
	URL   secret.Value `key:"url"`   // ends in /api/services/notify/NAME or /api/webhook/ID
	Token secret.Value `key:"token"` // long-lived access token; a webhook needs none
}

// Open validates the settings and reads the secrets.
func (a HomeAssistant) Open(p secret.Place) (Notifier, error) {
	err := errors.Join(resolveURL(p, &a.URL), p.Resolve("token", &a.Token))
	switch {
	case err != nil:
		return nil, err
	case strings.Contains(a.URL.Text, "/api/webhook/"):
	case !strings.Contains(a.URL.Text, "/api/services/"):
		return nil, errors.New("url: add the path of an action or a webhook, such as /api/services/notify/notify or /api/webhook/ID")
	case a.Token.Text == "":
		return nil, errors.New("token: an action needs a long-lived access token, from your profile in Home Assistant")
	}
	return &a, nil
}

var (
	htmlTag = regexp.MustCompile(`<([A-Za-z/!])`)
	// phoneAction matches the actions that reach the companion app. Other actions refuse its data, or misread it.
	phoneAction = regexp.MustCompile(`/api/services/notify/(notify|mobile_app_[^/?]*)/?(\?|$)`)
)

// wakeUpData returns the data that makes the companion app show a critical alert on a resting phone, or nil. A
// hazard also sounds while the phone is muted.
func wakeUpData(ms []Message) (data map[string]any) {
	for _, m := range latest(ms) {
		if m.over() || m.State == Standing || m.Severity != "critical" {
			continue
		}
		data = map[string]any{"priority": "high", "ttl": 0}
		if m.rank() == rankHazard {
			sound := map[string]any{"name": "default", "critical": 1, "volume": 1.0}
			data["push"] = map[string]any{"interruption-level": "critical", "sound": sound} // iOS
			data["channel"] = "alarm_stream"                                                // Android
			break
		}
	}
	return data
}

// Send implements Notifier. A notify action rejects unknown keys, so the link is a part of the message.
//
// Send inserts spaces into anything that looks like markup: older versions of Home Assistant evaluate the text as a
// template, its built-in notifications render Markdown, and Android notifications render HTML.
func (a *HomeAssistant) Send(ctx context.Context, ms []Message) error {
	apart := strings.NewReplacer("{{", "{ { ", "{%", "{ %", "{#", "{ #", "![", "! [", "](", "] (")
	plain := func(s string) string { return htmlTag.ReplaceAllString(apart.Replace(s), "< $1") }
	size := func(s string) int {
		b, _ := json.Marshal(plain(s)) // it is a text
		return len(b)
	}
	n := newNotice(ms, time.Now())
	body := map[string]any{"title": plain(shorten(n.title, 200)), "message": plain(n.bodyWithLink(maxHomeAssistant, size))}
	if data := wakeUpData(ms); data != nil && phoneAction.MatchString(a.URL.Text) {
		body["data"] = data
	}
	err := postJSON(ctx, a.URL.Text, body, withToken(map[string]string{}, a.Token))
	// Wrap answer rather than err, so that the error is not Permanent and the message is retried.
	if answer, _ := errors.AsType[rejection](err); answer.code == http.StatusBadRequest {
		return fmt.Errorf("%w: Home Assistant may still be starting; otherwise check the name of the action", answer)
	}
	return err
}
