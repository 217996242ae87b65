// Package probe runs a single synthetic check of an MQTT service from a user's perspective. It reports the duration
// of each phase, or what failed and where. Schedules and history are in package monitor. The kinds that
// remember devices between their runs are in packages rule and watch; see stateful.go.
//
// A Check (check.go) is the configuration of a probe. Compile (compile.go) validates it and returns a Probe, whose
// Run method (run.go) returns a Result (result.go). Each kind of probe is a function in the table in kinds.go, with
// its own file; begin with roundtrip.go. Kinds use the steps in steps.go and the connections in line.go. failure.go
// classifies errors, and assert.go evaluates assertions.
//
// Rules for correct measurements: A run uses only one address and does not retry. All times come from one monotonic
// clock and are taken when a read returns. A message counts only if it contains the nonce of the run, and retained
// copies never count. Everything that a run leaves on the server is removed, even after a failure. All messages are
// marked with the topic prefix myelin-probe/ or, in MQTT 5.0, the user property myelin-probe.
package probe
