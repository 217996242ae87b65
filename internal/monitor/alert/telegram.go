package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// maxTelegram is the maximum length of a message. Telegram may count an emoji twice, as UTF-16 does.
const maxTelegram = 4096

var (
	botToken = regexp.MustCompile(`^\d+:[\w-]+$`)
	chatID   = regexp.MustCompile(`^(-?\d+|@\w+)$`)
)

// Telegram sends messages to a chat, as a bot.
type Telegram struct {
	Token secret.Value `key:"token"` // of the bot
	Chat  string       `key:"chat"`  // its number, or the @name of a channel
	URL   string       `key:"url"`   // default: Telegram's Bot API
}

// Open validates the settings and reads the secrets.
func (t Telegram) Open(p secret.Place) (Notifier, error) {
	t.URL = cmp.Or(t.URL, "https://api.telegram.org")
	err := p.Resolve("token", &t.Token)
	switch {
	case err != nil:
		return nil, err
	case !botToken.MatchString(t.Token.Text):
		return nil, errors.New("token: use the token that @BotFather gave you, such as 123456:ABC-def")
	case !chatID.MatchString(t.Chat):
		return nil, errors.New("chat: use the number of the chat, such as -1001234567, or the @name of a channel")
	}
	return &t, resolveURL(p, &secret.Value{Text: t.URL})
}

// Send implements Notifier. The message has no parse mode, so its text stays text.
func (t *Telegram) Send(ctx context.Context, ms []Message) error {
	size := func(s string) int { return len(utf16.Encode([]rune(s))) }
	title := ""
	if len(latest(ms)) > 1 { // the text of one alert begins with its title
		title = shorten(Title(ms), 250) + "\n\n"
	}
	to := strings.TrimSuffix(t.URL, "/") + "/bot" + t.Token.Text + "/sendMessage"
	err := postJSON(context.WithValue(ctx, discreetKey{}, true), to, map[string]any{ // an answer may repeat the path
		"chat_id":              t.Chat,
		"text":                 title + bodyWithin(ms, maxTelegram-size(title), size),
		"link_preview_options": map[string]bool{"is_disabled": true},
	}, nil)
	if answer, ok := errors.AsType[rejection](err); ok {
		return explainTelegram(err, answer)
	}
	return err
}

// explainTelegram adds to an error what the status means at Telegram, or the pause that the answer asks for.
func explainTelegram(err error, answer rejection) error {
	switch answer.code {
	case http.StatusUnauthorized, http.StatusNotFound:
		return fmt.Errorf("%w: check the token of the bot", err)
	case http.StatusBadRequest, http.StatusForbidden:
		return fmt.Errorf("%w: check the chat, and start the bot or add it to the group", err)
	}
	var body struct {
		Parameters struct {
			Seconds int32 `json:"retry_after"`
		} `json:"parameters"`
	}
	_ = json.Unmarshal(answer.body, &body) // other answers ask for no pause
	if wait := time.Duration(body.Parameters.Seconds) * time.Second; wait > 0 {
		return retry.After(err, min(wait, giveUp))
	}
	return err
}
