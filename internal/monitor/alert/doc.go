// Package alert evaluates rules on the results of probes and sends notifications.
//
// A Rule (rule.go) has a condition on the latest runs and the history of a probe (facts.go). alertStates (states.go)
// tracks the state of each alert: pending, firing or resolved. An Engine (engine.go) evaluates the rules and passes
// messages to one sender for each receiver (sender.go), so that a slow receiver delays neither the probes nor other
// receivers. Messages are grouped as configured (route.go).
//
// plan.go replaces the configuration. receipts.go tracks which messages have been delivered, and changes.go detects
// when the cause of an alert has changed. state.go stores the state across restarts, and silence.go mutes alerts. Each
// kind of receiver has its own file, such as slack.go; the HTTP receivers share the code in http.go.
//
// An alert about devices has one spell for each device in trouble (package spell, spells.go, adopt.go). A notification
// is composed from the spells that its receiver lacks (news.go), at each attempt to deliver it (attempt.go). Programs
// get a fleet in parts (parts.go). A receiver that tracks incidents (tracker.go) gets one for each device
// (incident.go), and ledger.go records which are open.
//
// order.go puts hazards first. text.go words messages in full; items.go and phone.go word them for a phone.
package alert
