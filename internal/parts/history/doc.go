// Package history connects the message history to the server's configuration, API and commands. Package
// internal/forward/history stores the messages.
package history
