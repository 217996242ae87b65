// Package track has what the probes need that follow devices for months: a lasting connection (connection.go), a table
// of entries (table.go), a clock that runs only while the probe listens (clock.go), and the file that takes all this
// across a restart (file.go).
//
// It does not judge devices. Packages rule and watch do that. Each embeds a Table with an entry of its own, and the
// monitor uses both as a Tracker.
package track
