// Package watch reports devices that are missing. It implements the probe kinds silence (silence.go) and online
// (online.go), which subscribe to a filter. A probe of either kind can instead be the watch of a single device, which
// asks the broker in this process (sighting.go). Begin with watcher.go.
package watch
