package probe

import (
	"context"
	"maps"
	"slices"
)

// kind is a kind of probe.
type kind struct {
	about  string
	run    func(context.Context, *Run) error // nil if a Stateful implements the kind
	phases []Phase                           // in addition to connecting, DISCONNECT and the total
	names  []string                          // additional variables for assertions
	// needsSettings is true if a Check of this kind needs settings that are specific to the kind.
	needsSettings bool
}

// messageNames returns the variables that are set by a received message.
func messageNames() []string {
	return []string{"payload", "text", "topic", "size", "user", "granted_qos"}
}

// kinds returns the table of all kinds.
func kinds() map[string]kind {
	counts := []string{"granted_qos", "sent", "received", "lost", "duplicated", "disordered"}
	return map[string]kind{
		"roundtrip": {
			about:  "subscribe, publish a message and receive it",
			run:    roundtrip,
			phases: []Phase{Subscribe, Publish, Delivery},
			names:  messageNames(),
		},
		"connect": {
			about: "connect and disconnect",
			run:   connect,
		},
		"publish": {
			about:  "publish a message and wait for its acknowledgement",
			run:    publish,
			phases: []Phase{Publish},
		},
		"subscribe": {
			about:  "wait for a message from a device, or receive a retained message",
			run:    subscribe,
			phases: []Phase{Subscribe, Response},
			names:  messageNames(),
		},
		"request": {
			about:  "send a command to a device and wait for the response",
			run:    request,
			phases: []Phase{Subscribe, Publish, Response},
			names:  messageNames(),
		},
		"qos": {
			about: "send a series of numbered messages and detect loss, duplicates and reordering; " +
				"--cut interrupts the connection halfway",
			run:    runQoS,
			phases: []Phase{Subscribe, Publish, Delivery},
			names:  counts,
		},
		"retained": {
			about:  "publish and replace a retained message, and receive it with a new subscription",
			run:    retained,
			phases: []Phase{Subscribe, Publish, Delivery},
			names:  messageNames(),
		},
		"will": {
			about:  "check that a client's last will is published when its connection drops",
			run:    will,
			phases: []Phase{Subscribe, Delivery},
			names:  messageNames(),
		},
		"session": {
			about:  "check that messages are queued for an offline client",
			run:    session,
			phases: []Phase{Subscribe, Publish, Delivery},
			names:  counts,
		},
		"shared": {
			about:  "check that two members of a shared subscription receive each message once",
			run:    shared,
			phases: []Phase{Subscribe, Publish, Delivery},
			names:  counts,
		},
		"tls": {
			about: "check only TLS: certificates, their expiry, and versions",
			run:   runTLS,
		},
		"http": {
			about:         "send the message to an HTTP endpoint, for comparison",
			run:           runHTTP,
			phases:        []Phase{Response},
			names:         []string{"payload", "text", "size", "user", "status"},
			needsSettings: true,
		},
		"silence": {
			about:         "check that each device under a wildcard sends messages in time",
			phases:        []Phase{Subscribe},
			names:         []string{"devices", "granted_qos"},
			needsSettings: true,
		},
		KindValue: {
			about:         "alert when a device's value crosses a limit, has a certain state, or is not updated",
			phases:        []Phase{Subscribe},
			names:         []string{"granted_qos"},
			needsSettings: true,
		},
		"online": {
			about:         "check that each device's retained state message reports it as online",
			phases:        []Phase{Subscribe},
			names:         []string{"devices", "granted_qos"},
			needsSettings: true,
		},
	}
}

// Kinds returns the names of all kinds, sorted.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds())) }

// About returns a short description of a kind.
func About(kind string) string { return kinds()[kind].about }

// NeedsSettings reports whether a Check of this kind needs settings that are specific to the kind.
func NeedsSettings(kind string) bool { return kinds()[kind].needsSettings }

// has reports whether runs of this kind provide a variable for assertions.
func (k kind) has(name string) bool {
	var p Phase
	if p.UnmarshalText([]byte(name)) == nil {
		return p <= Connect || p >= Disconnect || slices.Contains(k.phases, p)
	}
	return slices.Contains(append(k.names, "certificate_days", "tls_version", "values"), name)
}
