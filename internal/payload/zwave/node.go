// Package zwave reads what Z-Wave JS UI publishes: the status of a node, the time of its last message, and the names of
// the values that report a hazard.
//
// Start reading at ReadNode.
package zwave

import "github.com/myelin-mqtt/myelin/internal/payload/reading"

// IDPrefix begins the identifiers of the devices in the gateway's discovery messages.
const IDPrefix = "zwavejs2mqtt_"

// Node is what the gateway says about a node, beside the node's values.
type Node struct {
	Sleeps     bool
	LastActive int64 // in Unix seconds; 0 if it is unknown
}

// ReadNode reads the payloads on the topics status and lastActive of a device. isNode is false if neither has the
// format of Z-Wave JS UI.
func ReadNode(status, lastActive []byte) (n Node, isNode bool) {
	n.LastActive = readTime(lastActive)
	var fields struct {
		Status string `json:"status"`
	}
	_ = reading.Unmarshal(status, &fields) // another payload leaves the status empty
	switch fields.Status {
	case "Asleep", "Awake":
		n.Sleeps = true
		return n, true
	case "Alive", "Dead", "Unknown": // it is unknown after each start of the gateway
		return n, true
	}
	return n, n.LastActive != 0
}

// readTime returns the Unix seconds in a payload, or 0. The gateway sends milliseconds, alone or in an object.
func readTime(payload []byte) int64 {
	var millis struct {
		Value float64 `json:"value"`
	}
	if reading.Unmarshal(payload, &millis) != nil {
		_ = reading.Unmarshal(payload, &millis.Value) // another payload leaves it at 0
	}
	if millis.Value < 1e12 || millis.Value >= 1e13 { // not between the years 2001 and 2286
		return 0
	}
	return int64(millis.Value) / 1000
}
