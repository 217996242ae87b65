// Package devices is the part that gives each device one row and one page. It joins what the broker, the stored users,
// zigbee2mqtt, the monitor and the history know, and does so only while somebody looks. All that it keeps itself is
// when clients have left.
//
// Start reading at API.join, then at API.list.
package devices
