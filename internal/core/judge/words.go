package judge

import (
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// This file has the only wording of findings.

// Words returns what the broker saw, and what usually causes that. Each view begins with Seen.
func (f *Finding) Words() cause.Words {
	switch f.Trouble {
	case HasAlarm:
		return cause.Words{Seen: "it reports " + f.Detected + ": " + f.Value}
	case MatchesRule, IsMissing:
		return f.Found
	case IsStalled:
		return f.stallWords()
	case IsFilling:
		return f.fillingWords()
	case CannotSubscribe:
		if f.Topic == "" {
			return cause.Words{Seen: "the broker refused a subscription: " + f.Reason()}
		}
		if f.AllowedNow {
			return cause.Words{Seen: "the ACL now allows the subscription to " + f.Topic + ", and most clients retry when they reconnect"}
		}
		return cause.Words{Seen: "the broker refused the subscription to " + f.Topic + ": " + f.Reason()}
	case IsRejected:
		if f.IsDenial() {
			return cause.Words{Seen: "denied: " + f.Counted("message")}
		}
		return cause.Words{Seen: "the broker did not accept " + f.Counted("message") + " from it: " + f.Reason(), Usually: f.usualDrop()}
	case LosesMessages:
		if f.Drop == event.DropRejected {
			return cause.Words{Seen: "the client answered " + f.Counted("message") + " with an error code", Usually: f.usualDrop()}
		}
		return cause.Words{Seen: "the client lost " + f.Counted("message") + ": " + f.Reason(), Usually: f.usualDrop()}
	}
	return f.connectionWords()
}

func (f *Finding) stallWords() cause.Words {
	switch {
	case f.FallsBehind():
		return cause.Words{
			Seen: "it is falling behind: " + phrase.Plural(f.Waiting, "message is", "messages are") +
				" waiting, and the oldest is " + f.WaitingFor.String() + " old",
			Usually: f.Window.Cause(),
		}
	case f.NeverAcknowledged:
		return cause.Words{
			Seen:    "the client has not acknowledged any message on this connection",
			Usually: "the client does not read or acknowledge messages, or its buffer is smaller than a message",
		}
	}
	return cause.Words{
		Seen:    "the client has stopped acknowledging messages, so new messages are queued",
		Usually: "the client is blocked, or its buffer is smaller than a message" + WindowHint(f.DefaultWindow),
	}
}

func (f *Finding) fillingWords() cause.Words {
	words := cause.Words{Seen: "its queue holds " + phrase.Count(f.Queued, "message") + ", and has room for " + f.roomLeft()}
	switch {
	case f.IsOfOwnClient():
	case f.Connected:
		words.Usually = "the client reads too slowly" + f.quotaHint()
	default:
		words.Usually = "the client has been offline for a long time" + f.quotaHint() + "; if it will not return, remove its session"
	}
	return words
}

// quotaHint returns the part of a hint that names the quota of the client's queue, or "".
func (f *Finding) quotaHint() string {
	if f.QueueQuota == "" {
		return ""
	}
	return "; " + f.QueueQuota
}

func (f *Finding) roomLeft() string {
	if left := f.Capacity - int64(f.Queued); left > 0 {
		return "about " + phrase.Count(left, "more message")
	}
	return "no more"
}

// WindowAdvice says when a larger window helps. It does not help a client whose handler is slow.
const WindowAdvice = "raise it if the network has high latency, or if the client acknowledges in batches"

// WindowHint returns the end of a hint about a full window. The argument is the window that limits.default_inflight has
// set. If it is 0, the setting does not limit the client, and the result is empty.
func WindowHint(defaultWindow int) string {
	if defaultWindow == 0 {
		return ""
	}
	return "; limits.default_inflight allows " + phrase.Plural(defaultWindow, "unacknowledged message", "unacknowledged messages") +
		": " + WindowAdvice
}

// usualDrop explains the drop reasons whose names do not.
func (f *Finding) usualDrop() string {
	switch {
	case f.Drop == event.DropQueueFull && !f.Connected:
		return "the client stayed offline until its queue filled up" + f.quotaHint()
	case f.Drop == event.DropQueueFull:
		return "the client reads too slowly" + f.quotaHint() + WindowHint(f.DefaultWindow)
	case f.Drop == event.DropSlow:
		return "the client reads too slowly"
	case f.Drop == event.DropRefused:
		return "a queue is full, or the store or the auth service has failed" + f.quotaHint()
	case f.Drop == event.DropNoMember:
		return "no member of its shared subscription could accept the messages"
	case f.Drop == event.DropRejected:
		return "the client's application does not accept the payload or the topic; the broker's log has the code"
	case f.Drop == event.DropOutcomesFull:
		return "too many tracked messages wait for offline clients; withdraw them, let them expire, or raise outcomes.max_size"
	}
	return ""
}

func (f *Finding) connectionWords() cause.Words {
	words := f.Cause.Words()
	broke := "the connection dropped " + f.Counted("time")
	if f.Series {
		broke = f.Counted("connection") + " from " + cause.Host(f.Address) + " dropped in a row, each with a new client ID"
	}
	switch {
	case f.Trouble == IsRefused:
	case f.Cause.Rival.Address != "":
		hosts := []string{cause.Host(f.Address), cause.Host(f.Cause.Rival.Address)}
		words.Seen = "connections from " + min(hosts[0], hosts[1]) + " and " + max(hosts[0], hosts[1]) +
			" use the same client ID and have replaced each other " + f.Counted("time")
		words.Usually = "" // the fact is the cause
	case f.Pattern.Seen != "":
		words.Seen = broke + ", " + f.Pattern.Seen + "; most recently: " + words.Seen
		words.Usually = f.Pattern.Usually
	default:
		words.Seen = broke + "; most recently: " + words.Seen
	}
	return words
}

// Particulars returns the sentence that follows Seen, or "".
func (f *Finding) Particulars() string {
	quote := func(text string) string { return strconv.Quote(phrase.Shorten(text, 200)) }
	switch {
	case f.Cause.Invalid != "":
		return "the last invalid message had the topic " + quote(f.Cause.Invalid)
	case f.Cause.Preceding != "":
		return "the preceding recorded message had the topic " + quote(f.Cause.Preceding) + " and may have had the wrong length"
	case f.IsAboutMessages() && f.Topic != "":
		return "the last topic was " + quote(f.Topic)
	case f.Trouble == HasAlarm || f.Trouble == MatchesRule:
		return "the topic is " + quote(f.Topic)
	case f.Trouble == IsStalled && !f.FallsBehind():
		return phrase.Plural(int(f.Count), "message is", "messages are") + " not acknowledged"
	case f.User != "" && !strings.Contains(f.Cause.Text, f.Detail):
		return "the client sent the user name " + quote(f.User) + ": " + f.Detail
	case f.GatewayDown && f.Detectors > 0:
		return phrase.Count(f.Detectors, "detector") + " cannot report"
	}
	return ""
}

// Title returns the words that follow the name of one device, or a number of devices.
func (f *Finding) Title(devices int) string {
	choose := func(one, several string) string {
		if devices == 1 {
			return one
		}
		return several
	}
	switch {
	case f.Hazard != "":
		return choose("reports ", "report ") + f.Detected
	case f.Trouble == MatchesRule:
		return choose("matches", "match") + " a rule"
	case f.GatewayDown:
		return choose("is", "are") + " offline"
	case f.Trouble == IsMissing:
		return choose("is", "are") + " missing"
	case f.FallsBehind():
		return choose("is", "are") + " falling behind"
	case f.Trouble == IsStalled:
		return choose("does", "do") + " not acknowledge messages"
	case f.Trouble == IsFilling:
		return choose("has a queue that is", "have queues that are") + " nearly full"
	case f.AllowedNow:
		return "must subscribe again"
	case f.Trouble == CannotSubscribe:
		return "cannot subscribe"
	case f.Trouble == IsUnstable:
		return choose("disconnects", "disconnect") + " frequently"
	case f.Trouble == LosesMessages && f.Drop == event.DropRejected:
		return choose("rejects", "reject") + " messages"
	case f.Trouble == LosesMessages:
		return choose("has", "have") + " lost messages"
	case f.IsDenial():
		return choose("sends", "send") + " messages that are denied"
	case f.Trouble == IsRejected:
		return choose("sends", "send") + " messages that are not accepted"
	}
	return "cannot connect"
}

// Counted returns the count with a noun, such as "at least 3 times".
func (f *Finding) Counted(noun string) string {
	if f.AtLeast {
		return "at least " + phrase.Count(f.Count, noun)
	}
	return phrase.Count(f.Count, noun)
}
