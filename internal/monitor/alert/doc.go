// Package alert evaluates rules on the results of probes and sends notifications.
//
// A Rule (rule.go) has a condition on the latest runs and the history of a probe (facts.go). alertStates
// (states.go) tracks the state of each alert: pending, firing or resolved. An Engine (engine.go) evaluates the
// rules and passes messages to one sender for each receiver (sender.go), so that a slow one delays neither the
// probes nor other receivers. plan.go replaces the configuration. Messages are grouped as configured (route.go).
// receipts.go knows what has arrived, and changes.go when a cause is new. state.go stores the state across restarts,
// and silence.go mutes alerts. Each receiver has its own file, such as slack.go; http.go contains what those based on
// HTTP share.
package alert
