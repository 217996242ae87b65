// Package feed fills the table of current values from the history and the retained messages. It also reads the
// declarations of devices, and stores values, alarms and declarations across restarts.
//
// Start reading at Feed.Start.
package feed
