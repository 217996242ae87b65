// Package rule implements the probe kind "value", which reports devices whose values cross a limit, have a certain
// state, or are not updated.
//
// Begin with rule.go, which has a run. settings.go judges one value, value.go follows it over time in an entry
// (entry.go), and finding.go reports it. fleet.go selects devices by their stored users, elements.go reads lists and
// times from payloads, and excursion.go measures by those times. past.go and declared.go use what the broker in this
// process knows.
package rule
