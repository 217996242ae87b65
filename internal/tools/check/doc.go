// Package check tests which features an MQTT server supports, and whether it follows the standard and its own CONNACK.
// Each check uses its own sessions and topics, and cleans up afterwards. The package generates no load, prints nothing
// and does not depend on Myelin's broker.
//
// A check is a function with a row in table.go. It is a sequence of steps, and the first step that fails decides the
// finding.
//
// Start with Run in check.go, then table.go. trial.go explains steps, conn.go has the steps that use a connection, and
// each group of checks has one file.
package check
