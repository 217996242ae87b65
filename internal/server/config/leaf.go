package config

import (
	"strings"
	"time"
)

// Leaf joins a single broker to a cluster or another broker, over a line that may fail.
type Leaf struct {
	// URLs at which the cluster accepts clients, such as `mqtts://node1.example.org`, see docs/leaf.md. Commas separate
	// them. Empty: the broker is not a leaf.
	Join []string `key:"join"`
	// Client identifier of this leaf in the cluster. It must be unique there. Empty: the name of the machine.
	Name string `key:"name"`
	// Topic filters of the messages that go to the cluster. If `out` and `in` are both empty, all messages do.
	Out []string `key:"out"`
	// Topic filters of the messages that come from the cluster, without `prefix`.
	In []string `key:"in"`
	// What precedes the topics of both directions in the cluster, such as `sites/oslo/`.
	Prefix string `key:"prefix"`
	// Topic in the cluster with the retained message `online` or `offline`. Empty: `leaf/NAME/state` after `prefix`.
	// `off`: none.
	StateTopic string `key:"state_topic"`
	// User name in the cluster.
	User string `key:"user"`
	// File with that user's password. Like the following files, it is read again for each connection.
	PasswordFile string `key:"password_file,file"`
	// PEM file with the authority of the cluster's certificates. Empty: the system's authorities.
	CA string `key:"ca,file"`
	// PEM file with this leaf's client certificate.
	Cert string `key:"cert,file"`
	// PEM file with the key of that certificate.
	Key string `key:"key,file"`
	// Keep alive interval. The line counts as down when it has been silent for one and a half of them.
	KeepAlive time.Duration `key:"keep_alive,seconds" default:"30s" range:"1s..1h"`
}

// Addresses returns the URLs in Join.
func (l Leaf) Addresses() []string { return splitAddresses(strings.Join(l.Join, ",")) }
