// Package show formats a received message: with a format of mosquitto_sub, as a line of JSON, or as a hex dump. It also
// makes text safe for a terminal and measures its width. It writes only to buffers.
//
// Start with Printer in printer.go, then Format in format.go, JSON in json.go, and Clean in clean.go.
package show
