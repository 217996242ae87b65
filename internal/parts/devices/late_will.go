package devices

import "time"

// A client that restarts with a new client ID leaves its old connection open until the keep-alive expires. Only then
// does the broker publish that connection's will, although the client has long been back:
//
//	10:00:00  the gateway loses power, and its connection stays open
//	10:00:20  it connects again with a new client ID, and publishes "online"
//	10:01:30  the old connection expires, and its will replaces "online" with "offline"
//	10:02:00  the gateway publishes a value, but does not repeat "online"
//
// Such a late will looks like the "offline" of a connected gateway whose radio has failed. This file has the rules that
// tell them apart, one for each place that reads an availability. They differ because a mistake has a different cost in
// each place.

// lateWillLimit is how long after a new connection has begun the broker may still publish the will of the old one.
const lateWillLimit = 20 * time.Minute

// willEvidence is what is known about the last message on an availability topic of a connected client. Times are in
// Unix seconds.
type willEvidence struct {
	connectedAt int64 // when the client's current connection began
	at          int64 // when the message arrived
	lastValue   int64 // when the last value of the client's devices arrived, or 0

	isOffline    bool // the message says "offline"
	changedState bool // it is not a repeat of the message before it
	isRetained   bool // it is known only as a retained message, which an unretained one may have replaced
	isWill       bool // the broker has published it, as it does with a will

	hasSender    bool // a client is known to publish on the topic
	isFromClient bool // that client has the ID of the current connection

	hasWill       bool // the current connection has a will
	isOnWillTopic bool // that will has the topic of the message
}

// isLateWill reports whether the devices behind a gateway count as online although the message says "offline". A
// mistake would hide a dead detector, so the message must have every sign of a late will, and a value must follow it.
func (x willEvidence) isLateWill() bool {
	isOwnWill := x.isWill && x.isOnWillTopic && x.isFromClient
	replacesOnline := x.isOffline && x.changedState
	isSoonAfterConnect := x.at >= x.connectedAt && x.at-x.connectedAt < int64(lateWillLimit.Seconds())
	return isOwnWill && replacesOnline && isSoonAfterConnect && x.lastValue > x.at
}

// mayBeOldWill reports whether an "offline" that the devices of a gateway share may stem from an earlier connection.
// The gateway itself then stays online. Calling it offline by mistake would send a false urgent alert, so a doubt is
// enough.
func (x willEvidence) mayBeOldWill() bool {
	if x.hasWill && !x.isOnWillTopic { // such as the state of a Z-Wave stick
		return false
	}
	if x.at > x.connectedAt && x.hasSender {
		return x.isWill || !x.isFromClient
	}
	return x.lastValue > x.at || (x.isRetained && x.at < x.connectedAt)
}

// isOutdated reports whether the message is ignored for a client that is a device itself: it is only a retained message
// from before the connection, or it says "offline" and the connection has sent a value since.
func (x willEvidence) isOutdated() bool {
	if x.isRetained && x.at < x.connectedAt {
		return true
	}
	return x.isOffline && x.lastValue > x.at && x.lastValue > x.connectedAt
}

// zigbeeEvidence is what is known about a zigbee2mqtt that shares its user.
type zigbeeEvidence struct {
	isConnected bool
	saysOffline bool // its state topic does
}

// isOffline reports whether the state topic counts. While zigbee2mqtt is connected, its "offline" may be a late will.
func (x zigbeeEvidence) isOffline() bool { return x.saysOffline && !x.isConnected }
