// Package monitor connects the monitor to the program: it provides the commands, API operations and metrics, and runs
// the monitor alone or inside a broker. Probing and alerting are implemented in internal/monitor.
package monitor
