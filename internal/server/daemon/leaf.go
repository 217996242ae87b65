package daemon

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/forward/bridge"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// checkLeaf finds what a leaf would refuse.
func checkLeaf(c config.Config) error {
	switch joins := len(c.Leaf.Addresses()) > 0; {
	case !joins && len(c.Leaf.Out)+len(c.Leaf.In) > 0:
		return fault.New("leaf.out and leaf.in need leaf.join", "name the cluster with --leaf-join mqtts://host")
	case !joins:
		return nil
	case c.Cluster.Listen != "":
		return fault.New("a node of a cluster cannot be a leaf", "remove leaf.join or cluster.listen")
	}
	o, err := leafOptions(c)
	if err != nil {
		return err
	}
	if t, found := withoutTLS(o.Join); found && c.Leaf.CA+c.Leaf.Cert != "" {
		return fault.WithHint(fmt.Errorf("leaf.join: %s does not use TLS, but leaf.ca or leaf.cert is set", t), "write mqtts://")
	}
	_, _, err = leafCredentials(c.Leaf)
	return errors.Join(o.Check(), err)
}

func leafOptions(c config.Config) (o bridge.Leaf, err error) {
	l := c.Leaf
	o = bridge.Leaf{
		Join: l.Addresses(), Name: l.Name, Username: l.User, Out: l.Out, In: l.In, Prefix: l.Prefix, StateTopic: l.StateTopic,
		KeepAlive: l.KeepAlive,
	}
	if o.Name == "" {
		if o.Name, err = os.Hostname(); err != nil {
			return o, fault.WithHint(err, "name the leaf with --leaf-name")
		}
	}
	if len(o.Out)+len(o.In) == 0 {
		o.Out = []string{"#"}
	}
	switch strings.ToLower(o.StateTopic) {
	case "":
		o.StateTopic = o.Prefix + "leaf/" + o.Name + "/state"
	case "off":
		o.StateTopic = ""
	}
	return o, nil
}

func leafCredentials(l config.Leaf) (password []byte, t *tls.Config, err error) {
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

// onePassword returns the password in a text.
func onePassword(text []byte) ([]byte, error) {
	switch text = bytes.TrimRight(text, "\r\n"); {
	case len(text) == 0 || len(text) > 65535:
		return nil, errors.New("must contain a password of 1 to 65,535 bytes")
	case bytes.ContainsAny(text, "\r\n"):
		return nil, errors.New("has more than one line; it must contain only the password")
	}
	return text, nil
}

// leafSpecs returns the forward of the section leaf. That section changes only with a restart.
func leafSpecs(d *daemon, c config.Config) ([]forward.Spec, error) {
	if d == nil {
		return nil, checkLeaf(c)
	}
	if c = d.started; len(c.Leaf.Addresses()) == 0 {
		return nil, nil
	}
	if d.leaf == nil {
		o, err := leafOptions(c)
		if err != nil {
			return nil, err
		}
		d.leaf = o.Link(bridgeEnvironment(d, c, func() ([]byte, *tls.Config, error) { return leafCredentials(c.Leaf) }))
	}
	return []forward.Spec{d.leaf.Spec()}, nil
}
