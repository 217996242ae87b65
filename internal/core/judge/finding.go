// Package judge decides whether a device works and, if not, why. Its functions are pure: they take facts as arguments,
// and read neither a broker nor a clock. The device list, `trouble`, `why` and the alerts all show the results.
//
// Start with Findings, which turns the evidence of brokers into findings. Then read Device and words.go.
package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/cause"
	"github.com/myelin-mqtt/myelin/internal/core/event"
	"github.com/myelin-mqtt/myelin/internal/core/recent"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/packet"
)

// Trouble is the kind of a Finding.
type Trouble string

// The kinds of findings.
const (
	LosesMessages   Trouble = "lost"         // messages to it were dropped
	IsRefused       Trouble = "refused"      // it cannot connect
	IsUnstable      Trouble = "unstable"     // its connections break again and again
	IsRejected      Trouble = "rejected"     // messages from it were not accepted
	CannotSubscribe Trouble = "unsubscribed" // it lacks a subscription that was refused
	IsStalled       Trouble = "stalled"      // it has stopped acknowledging, or is falling behind
	IsFilling       Trouble = "filling"      // its stored queue is nearly full
	HasAlarm        Trouble = "alarm"        // a detector reports a hazard
	MatchesRule     Trouble = "value"        // a value matches a rule
	IsMissing       Trouble = "alert"        // a watch or a probe misses it, or it is a gateway and offline
)

// Finding describes one problem of one client or device. Cluster nodes exchange it as JSON.
type Finding struct {
	Trouble                 Trouble
	ClientID, User, Address string
	Connected               bool
	Series                  bool     `json:",omitempty"` // each connection had another identifier, and ClientID is the last
	Departed                bool     `json:",omitempty"` // the client has left no session
	App                     bool     `json:",omitempty"` // its connections break as those of an app do, see isClosedApp
	Others                  []string `json:",omitempty"` // further identifiers of the client, see Add
	Device                  string   `json:",omitempty"` // its id in the list of devices, if it is listed

	Count       uint64 // messages or connections
	AtLeast     bool   // Count is a lower bound, because the broker may have forgotten earlier events
	Since, Last time.Time

	Cause   cause.Cause      // of the last connection
	Pattern cause.Words      `json:",omitzero"` // what the ends of an unstable client have in common, see patternOf
	Detail  string           // of a refusal, see recent.Failure
	Drop    event.DropReason // of the messages
	Topic   string           // of the last message, or the refused filter

	// Attempts has the latest denied messages or refused filters, until their node has checked them against its rules.
	Attempts []recent.Attempt `json:"-"`
	// AllowedNow is set if the rules allow the refused filters by now, but the client has not subscribed again.
	AllowedNow bool `json:",omitempty"`

	NeverAcknowledged bool `json:",omitempty"` // the stall is not that of a full window
	DefaultWindow     int  `json:",omitempty"` // the client's window, if limits.default_inflight has set it

	// These fields are set if a stalled subscriber still acknowledges, but is falling behind.
	Waiting    int           `json:",omitempty"` // the messages behind its window
	WaitingFor time.Duration `json:",omitempty"` // the age of the oldest one
	Window     Window        `json:",omitzero"`

	QueueQuota string `json:",omitempty"` // describes the quota that limits the client's queue

	// These fields count the messages of a queue that is nearly full.
	Queued   int   `json:",omitempty"`
	Capacity int64 `json:",omitempty"`

	// These fields describe what a device reports, or what a probe has found.
	Hazard    string      `json:",omitempty"` // such as "a leak"
	Detected  string      `json:",omitempty"` // the word for Hazard in texts
	Value     string      `json:",omitempty"` // the value of a detector with its name
	Probe     string      `json:",omitempty"`
	Condition string      `json:",omitempty"` // of a rule
	Warning   bool        `json:",omitempty"` // the rule is not critical
	Found     cause.Words `json:",omitzero"`  // by the probe

	GatewayDown bool `json:",omitempty"` // see Facts
	Detectors   int  `json:",omitempty"`
}

// FallsBehind reports whether the finding is about a client that acknowledges messages more slowly than they arrive.
func (f *Finding) FallsBehind() bool { return f.Waiting > 0 }

// IsDenial reports whether the access rules have denied messages or a subscription of the client.
func (f *Finding) IsDenial() bool {
	return (f.Trouble == IsRejected && f.Drop == event.DropDenied) || (f.Trouble == CannotSubscribe && f.Cause.Code == packet.NotAuthorized)
}

// ShownTo returns the finding as a caller may see it. Only an administrator learns which topics the access rules deny,
// and whether a user exists.
func (f Finding) ShownTo(admin bool) Finding {
	if admin {
		return f
	}
	f.Detail = ""
	if f.IsDenial() {
		f.Topic = ""
	}
	if f.Cause.Kind == cause.WillDenied {
		f.Cause = cause.Cause{Kind: f.Cause.Kind, Code: f.Cause.Code}
	}
	return f
}

// Concerns reports whether the finding is about a client identifier.
func (f *Finding) Concerns(clientID string) bool {
	return f.ClientID == clientID || slices.Contains(f.Others, clientID)
}

// IsOfIdentifier reports whether the finding is about the connections or the session of one client identifier, and not
// about a device, which may change its identifier.
func (f *Finding) IsOfIdentifier() bool {
	switch f.Trouble {
	case IsUnstable:
		return !f.Series
	case LosesMessages, IsRejected, CannotSubscribe, IsStalled, IsFilling:
		return true
	}
	return false
}

// IsAboutMessages reports whether the finding concerns messages rather than connections. If so, the fields Drop and
// Topic describe it; otherwise Cause does.
func (f *Finding) IsAboutMessages() bool {
	return f.Trouble == LosesMessages || f.Trouble == IsRejected
}

// Reason returns what tells findings of one kind apart, such as the name of a drop reason or of an MQTT reason code.
func (f *Finding) Reason() string {
	switch f.Trouble {
	case LosesMessages, IsRejected:
		return f.Drop.String()
	case IsStalled:
		return "unacknowledged"
	case IsFilling:
		return "queue nearly full"
	case HasAlarm, MatchesRule:
		return cmp.Or(f.Condition, f.Hazard)
	}
	if f.Trouble == IsMissing && f.Count == 0 { // it is not refused
		return ""
	}
	return f.Cause.Code.String()
}

// Add merges an earlier finding into f. It adds up the counts and keeps the earlier start time.
func (f *Finding) Add(earlier *Finding) {
	if !f.Concerns(earlier.ClientID) {
		f.Others = append(slices.Clip(f.Others), earlier.ClientID)
	}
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
	case f.Trouble == HasAlarm:
		return Alarmed
	case f.Trouble == MatchesRule:
		return Matched
	case f.Trouble == IsMissing:
		return Alerted
	case f.Trouble == IsStalled:
		return Stalled
	case f.Trouble == IsFilling:
		return Filling
	case f.IsDenial() || f.Trouble == CannotSubscribe:
		return Denied
	case f.IsAboutMessages():
		return Lost
	case f.App:
		return Fine
	case f.Trouble == IsUnstable:
		// The breaks have stopped after a pause that is long, also compared with those between them.
		if pause := now.Sub(f.Last); pause > RefusalLasts && pause*time.Duration(f.Count) > 4*f.Last.Sub(f.Since) {
			return Fine
		}
		return Unstable
	case f.Count >= refusalsToNotice && now.Sub(f.Last) <= RefusalLasts && !f.Cause.Kind.Harmless():
		return CannotConnect
	}
	return Fine
}

// IsCritical reports whether the finding is shown in red.
func (f *Finding) IsCritical() bool {
	return f.Hazard != "" || f.Trouble == IsMissing || (f.Trouble == MatchesRule && !f.Warning)
}

// Gravity ranks findings. A hazard is the gravest, and a warning is the least that needs attention.
func (f *Finding) Gravity(now time.Time) int {
	switch {
	case f.Hazard == reading.Leak:
		return 2 * int(Alarmed)
	case f.Hazard != "": // it endangers lives
		return 2*int(Alarmed) + 1
	case f.GatewayDown:
		return 2*int(Alerted) + 1
	case f.Warning:
		return 1
	case f.Trouble == IsRefused && f.Cause.Kind.Harmless():
		return -1
	}
	return 2 * int(f.Attention(now))
}

// Sort puts findings into the order of all views: the gravest first, and then the latest.
func Sort(all []Finding, now time.Time) {
	slices.SortStableFunc(all, func(a, b Finding) int {
		return cmp.Or(b.Gravity(now)-a.Gravity(now), b.Last.Compare(a.Last), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Value, b.Value))
	})
}
