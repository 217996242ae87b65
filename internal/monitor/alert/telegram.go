package alert

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/myelin-mqtt/myelin/internal/base/retry"
	"github.com/myelin-mqtt/myelin/internal/base/secret"
)

// maxTelegram is the maximum length of a message. Telegram may count an emoji twice, as UTF-16 does.
const maxTelegram = 4096

// generalTopic is the ID of the first topic in a Telegram group. Telegram rejects this ID in a request. To post to that
// topic, a request must omit the ID.
const generalTopic = "1"

var (
	botToken = regexp.MustCompile(`^\d+:[\w-]+$`)
	chatID   = regexp.MustCompile(`^(-?\d+|@\w+)(/[1-9]\d{0,9})?$`)
)

// Telegram sends messages to a chat, as a bot.
type Telegram struct {
	Token secret.Value `key:"token"` // of the bot
	Chat  string       `key:"chat"`  // its number, or the @name of a channel; /NUMBER adds a topic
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
		return nil, errors.New("chat: use the chat ID, such as -1001234567, or the @name of a channel; append /7 for topic 7")
	}
	return &t, resolveURL(p, &secret.Value{Text: t.URL})
}

// Send implements Notifier. It sets no parse mode, so Telegram does not interpret markup in the text.
func (t *Telegram) Send(ctx context.Context, ms []Message) error {
	size := func(s string) int { return len(utf16.Encode([]rune(s))) }
	n := newNotice(ms, time.Now())
	title := ""
	if len(n.items) > 0 || len(latest(ms)) > 1 { // the text of one probe's alert begins with its title
		title = shorten(n.title, 250) + "\n\n"
	}
	chat, thread, _ := strings.Cut(t.Chat, "/")
	body := map[string]any{
		"chat_id":              chat,
		"text":                 title + n.bodyWithLink(maxTelegram-size(title), size),
		"link_preview_options": map[string]bool{"is_disabled": true},
	}
	if thread != "" && thread != generalTopic {
		body["message_thread_id"] = json.Number(thread)
	}
	to := strings.TrimSuffix(t.URL, "/") + "/bot" + t.Token.Text + "/sendMessage"
	ctx = context.WithValue(ctx, discreetKey{}, true) // an answer may repeat the path
	err := postJSON(ctx, to, body, nil)
	if moved := adviceOf(err).Chat; moved != 0 {
		body["chat_id"] = strconv.FormatInt(moved, 10)
		err = postJSON(ctx, to, body, nil)
	}
	return explainTelegram(t.addReason(err))
}

// addReason appends the description in Telegram's error response to err, with the bot token redacted. A response in any
// other format is not quoted.
func (t *Telegram) addReason(err error) error {
	var body struct {
		Code   int    `json:"error_code"`
		Reason string `json:"description"`
	}
	answer, _ := errors.AsType[rejection](err)
	if json.Unmarshal(answer.body, &body) != nil || body.Code != answer.code {
		return err
	}
	reason := strings.TrimLeft(strings.TrimPrefix(body.Reason, http.StatusText(answer.code)), ": ")
	if reason == "" {
		return err
	}
	_, key, _ := strings.Cut(t.Token.Text, ":")
	return fmt.Errorf("%w (%s)", err, oneLine(strings.ReplaceAll(reason, key, "...")))
}

// telegramAdvice is the part of a Telegram error response that says how to resend the rejected message.
type telegramAdvice struct {
	Seconds int32 `json:"retry_after"`
	Chat    int64 `json:"migrate_to_chat_id"` // of a group that has become a supergroup
}

func adviceOf(err error) telegramAdvice {
	var body struct {
		Parameters telegramAdvice `json:"parameters"`
	}
	answer, _ := errors.AsType[rejection](err)
	_ = json.Unmarshal(answer.body, &body) // other answers have no advice
	return body.Parameters
}

// explainTelegram adds a hint for the HTTP status to err, or marks err with the retry delay that Telegram requested.
func explainTelegram(err error) error {
	answer, _ := errors.AsType[rejection](err)
	switch answer.code {
	case http.StatusUnauthorized, http.StatusNotFound:
		return fmt.Errorf("%w: check the bot token", err)
	case http.StatusBadRequest, http.StatusForbidden:
		return fmt.Errorf("%w: check the chat, and start the bot or add it to the group", err)
	}
	if wait := time.Duration(adviceOf(err).Seconds) * time.Second; wait > 0 {
		return retry.After(err, min(wait, giveUpAfter))
	}
	return err
}
