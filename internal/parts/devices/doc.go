// Package devices is the part that gives each device one row and one page. It joins what the broker, the stored users,
// zigbee2mqtt, the monitor and the history know, when a request asks for it. It stores only when each client was last
// connected, and the changes of alarms.
//
// Start reading at API.join, then at API.list. feed.go fills the table of current values, and findings.go has the list
// of findings.
package devices
