package forwards

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// LeafSettings configure a leaf: a standalone broker that connects to a cluster or another broker over an unreliable
// network.
type LeafSettings struct {
	// Comma-separated URLs at which the cluster accepts clients, such as `mqtts://node1.example.org`; see
	// docs/tasks/leaf.md. Empty: the broker is not a leaf.
	Join []string `key:"join"`
	// Client ID of this leaf, which must be unique in the cluster. Empty: the host name, with a suffix if the cluster
	// already has a session of that name.
	Name string `key:"name"`
	// Topic filters for messages sent to the cluster. If `out` and `in` are both empty, all messages are sent.
	Out []string `key:"out"`
	// Topic filters for messages received from the cluster, without `prefix`.
	In []string `key:"in"`
	// Topic prefix in the cluster, for both directions, such as `sites/oslo/`.
	Prefix string `key:"prefix"`
	// Topic in the cluster with the retained message `online` or `offline`. Empty: `leaf/NAME/state` after `prefix`.
	// `off`: none.
	StateTopic string `key:"state_topic"`
	// User name in the cluster.
	User string `key:"user"`
	// File with the user's password. This file and the following ones are reread for each connection.
	PasswordFile string `key:"password_file,file"`
	// PEM file with the CA that signs the cluster's certificates. Empty: the system's CAs.
	CA string `key:"ca,file"`
	// PEM file with this leaf's client certificate.
	Cert string `key:"cert,file"`
	// PEM file with the private key for `cert`.
	Key string `key:"key,file"`
	// Keep-alive interval. The link is considered down after 1.5 intervals of silence.
	KeepAlive time.Duration `key:"keep_alive,seconds" default:"30s" range:"1s..1h"`
	// Size limit of the queue of outgoing messages. 0: the default of all forwards; see docs/reference/forwards.md.
	MaxQueued int64 `key:"max_queued,bytes" range:"0..1048576GiB"`
}

// Addresses returns the URLs in Join.
func (l LeafSettings) Addresses() []string { return config.SplitAddresses(l.Join...) }

// checkLeaf validates the configuration section `leaf`.
func checkLeaf(c config.Config) error {
	l := config.Of[LeafSettings](c)
	switch joins := len(l.Addresses()) > 0; {
	case !joins && len(l.Out)+len(l.In) > 0:
		return fault.New("leaf.out and leaf.in need leaf.join", "specify the cluster with --leaf-join mqtts://host")
	case !joins:
		return nil
	case c.Node != "":
		return fault.New("a cluster node cannot be a leaf", "remove leaf.join or cluster.listen")
	}
	o, err := leafOptions(l)
	if err != nil {
		return err
	}
	if t, found := bridge.WithoutTLS(o.Join); found && l.CA+l.Cert != "" {
		return fault.WithHint(fmt.Errorf("leaf.join: %s does not use TLS, but leaf.ca or leaf.cert is set", t), "write mqtts://")
	}
	_, _, err = leafCredentials(l)
	return errors.Join(o.Check(), err)
}

func leafOptions(l LeafSettings) (o bridge.Leaf, err error) {
	o = bridge.Leaf{
		Join: l.Addresses(), Name: l.Name, Username: l.User, Out: l.Out, In: l.In, Prefix: l.Prefix, StateTopic: l.StateTopic,
		KeepAlive: l.KeepAlive, MaxQueued: l.MaxQueued, DefaultName: l.Name == "", DefaultStateTopic: l.StateTopic == "",
	}
	if o.Name == "" {
		if o.Name, err = os.Hostname(); err != nil {
			return o, fault.WithHint(err, "set the leaf's name with --leaf-name")
		}
	}
	if len(o.Out)+len(o.In) == 0 {
		o.Out = []string{"#"}
	}
	switch strings.ToLower(o.StateTopic) {
	case "":
		o.StateTopic = o.StateTopicOf(o.Name)
	case "off":
		o.StateTopic = ""
	}
	return o, nil
}

func leafCredentials(l LeafSettings) (password []byte, t *tls.Config, err error) {
	if l.PasswordFile != "" {
		if password, err = readable.File(l.PasswordFile, 1<<20); err == nil {
			password, err = readable.Text(password)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("leaf.password_file: read %s: %w", l.PasswordFile, readable.Cause(err))
		}
		if password, err = onePassword(password); err != nil {
			return nil, nil, fmt.Errorf("leaf.password_file: %s %w", l.PasswordFile, err)
		}
	}
	files := dial.TLSFiles{Cert: l.Cert, Key: l.Key}
	if l.CA != "" {
		files.CAs = []string{l.CA}
	}
	if t, err = dial.LoadTLS(files); err != nil {
		return nil, nil, fmt.Errorf("leaf: %w", err)
	}
	return password, t, nil
}

// onePassword removes trailing line breaks from text, and checks that the rest is a password on a single line.
func onePassword(text []byte) ([]byte, error) {
	switch text = bytes.TrimRight(text, "\r\n"); {
	case len(text) == 0 || len(text) > 65535:
		return nil, errors.New("must contain a password of 1 to 65,535 bytes")
	case bytes.ContainsAny(text, "\r\n"):
		return nil, errors.New("has more than one line; it must contain only the password")
	}
	return text, nil
}

// leafSpecs returns the forward for the configuration section `leaf`, if any. Changes to that section need a restart.
func leafSpecs(s *Service, c config.Config) ([]forward.Spec, error) {
	if s == nil {
		return nil, checkLeaf(c)
	}
	c = s.Started
	l := config.Of[LeafSettings](c)
	if len(l.Addresses()) == 0 {
		return nil, nil
	}
	if s.Leaf == nil {
		o, err := leafOptions(l)
		if err != nil {
			return nil, err
		}
		s.Leaf = o.Link(bridgeEnvironment(s, c, func() ([]byte, *tls.Config, error) { return leafCredentials(l) }))
	}
	return []forward.Spec{s.Leaf.Spec()}, nil
}
