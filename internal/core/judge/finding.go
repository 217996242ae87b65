// Package judge decides whether a device works and, if not, why. Its functions are pure: they take facts as arguments,
// and read neither a broker nor a clock. The device list, `trouble`, `why` and the alerts all show the results.
//
// Start with Connections, which finds clients with connection problems, and then read Device.
package judge

import (
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
)

// Trouble is the kind of a Finding. The API shows these names.
type Trouble string

// The kinds of findings.
const (
	LosesMessages Trouble = "lost"     // messages to it were dropped
	IsRefused     Trouble = "refused"  // it cannot connect
	IsUnstable    Trouble = "unstable" // its connections break again and again
	IsRejected    Trouble = "rejected" // messages from it were not accepted
)

// Finding describes one problem of one client. Cluster nodes exchange it as JSON.
type Finding struct {
	Trouble                 Trouble
	ClientID, User, Address string
	Connected               bool
	Series                  bool `json:",omitempty"` // each connection had another identifier, and ClientID is the last

	Count       uint64 // messages or connections
	AtLeast     bool   // Count is a lower bound, because the broker may have forgotten earlier events
	Since, Last time.Time

	Cause   cause.Cause      // of the last connection
	Pattern cause.Words      `json:",omitzero"` // what the ends of an unstable client have in common, see patternOf
	Detail  string           // of a refusal, see recent.Failure
	Drop    event.DropReason // of the messages
	Topic   string           // of the last message
}

// IsDenial reports whether the access rules have denied messages of the client.
func (f *Finding) IsDenial() bool { return f.Trouble == IsRejected && f.Drop == event.DropDenied }

// IsAboutMessages reports whether the finding concerns messages rather than connections. If so, the fields Drop and
// Topic describe it; otherwise Cause does.
func (f *Finding) IsAboutMessages() bool {
	return f.Trouble == LosesMessages || f.Trouble == IsRejected
}

// Reason returns the name of the drop reason for a finding about messages, and otherwise the name of the MQTT reason
// code.
func (f *Finding) Reason() string {
	if f.IsAboutMessages() {
		return f.Drop.String()
	}
	return f.Cause.Code.String()
}

// Add merges an earlier finding into f. It adds up the counts and keeps the earlier start time.
func (f *Finding) Add(earlier *Finding) {
	f.Count += earlier.Count
	f.AtLeast = f.AtLeast || earlier.AtLeast
	if earlier.Since.Before(f.Since) {
		f.Since = earlier.Since
	}
}

// A refused client needs attention once it has made refusalsToNotice attempts, and until RefusalLasts has passed since
// its last attempt.
const (
	refusalsToNotice = 3
	RefusalLasts     = 10 * time.Minute
)

// Attention returns how much attention the finding needs now.
func (f *Finding) Attention(now time.Time) Attention {
	switch {
	case f.IsDenial():
		return Denied
	case f.IsAboutMessages():
		return Lost
	case f.Trouble == IsUnstable:
		return Unstable
	case f.Count >= refusalsToNotice && now.Sub(f.Last) <= RefusalLasts && !f.Cause.Kind.Harmless():
		return CannotConnect
	}
	return Fine
}

// Words returns what the broker saw, and what usually causes that.
func (f *Finding) Words() cause.Words {
	switch {
	case f.IsDenial():
		return cause.Words{Seen: "denied: " + f.Counted("message")}
	case f.Trouble == IsRejected:
		return cause.Words{Seen: "the broker did not accept " + f.Counted("message") + " from it: " + f.Reason()}
	case f.Trouble == LosesMessages:
		return cause.Words{Seen: "it has lost " + f.Counted("message") + ": " + f.Reason()}
	}
	words := f.Cause.Words()
	broke := "its connection broke " + f.Counted("time")
	if f.Series {
		broke = f.Counted("connection") + " from " + cause.Host(f.Address) + " broke one after another, each with a new client identifier"
	}
	switch {
	case f.Trouble == IsRefused:
	case f.Cause.Rival.Address != "":
		hosts := []string{cause.Host(f.Address), cause.Host(f.Cause.Rival.Address)}
		words.Seen = "connections from " + min(hosts[0], hosts[1]) + " and " + max(hosts[0], hosts[1]) +
			" have the same client identifier, and have replaced each other " + f.Counted("time")
		words.Usually = "" // the fact is the cause
	case f.Pattern.Seen != "":
		words.Seen = broke + ", " + f.Pattern.Seen + "; the last time: " + words.Seen
		words.Usually = f.Pattern.Usually
	default:
		words.Seen = broke + "; the last time: " + words.Seen
	}
	return words
}

// Counted returns the count with a noun, such as "at least 3 times".
func (f *Finding) Counted(noun string) string {
	if f.AtLeast {
		return "at least " + phrase.Count(f.Count, noun)
	}
	return phrase.Count(f.Count, noun)
}
