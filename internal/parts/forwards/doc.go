// Package forwards connects bridges, sinks and leaves to the server's configuration, API and metrics. Package
// internal/forward does the forwarding itself.
package forwards
