// Package visits remembers the last connection of each client, also after its session has ended and across restarts.
//
// Start reading at Start, then at Table.Note.
package visits
