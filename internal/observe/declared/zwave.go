package declared

import (
	"regexp"
	"strconv"
)

// Z-Wave JS UI publishes the status of a node and the time of its last message beside the values that it declares.

// ZWaveIDPrefix begins the identifiers of the devices of Z-Wave JS UI.
const ZWaveIDPrefix = "zwavejs2mqtt_"

var (
	nodeStatus     = regexp.MustCompile(`"status": ?"(Unknown|Alive|Dead|Asleep|Awake)"`) // Unknown after each start
	nodeLastActive = regexp.MustCompile(`(?:^|"value": ?)(\d{10})\d{3}\b`)
)

// ZWaveNode is what Z-Wave JS UI says about a node.
type ZWaveNode struct {
	Sleeps     bool
	LastActive int64 // in Unix seconds; 0 if it is unknown
}

// ReadZWaveNode reads the payloads on the topics status and lastActive of a device. isNode is false if neither has the
// format of Z-Wave JS UI.
func ReadZWaveNode(status, lastActive []byte) (n ZWaveNode, isNode bool) {
	if found := nodeStatus.FindSubmatch(status); found != nil {
		n.Sleeps = string(found[1]) == "Asleep" || string(found[1]) == "Awake"
		isNode = true
	}
	if found := nodeLastActive.FindSubmatch(lastActive); found != nil {
		n.LastActive, _ = strconv.ParseInt(string(found[1]), 10, 64) // it has only digits
		isNode = true
	}
	return n, isNode
}
