// Package monitor runs probes on a schedule, stores their results and passes them to listeners.
//
// Read in config.go parses the configuration. Start with Monitor in monitor.go. One goroutine starts runs when they
// are due (schedule.go), each run has its own goroutine, and another one collects the results.
//
// kinds.go joins package probe with the kinds in packages rule and watch, and devices.go keeps their files.
package monitor
