package daemon

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/background"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/base/readable"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/server/config"
	"github.com/myelin-mqtt/myelin/internal/server/leaf"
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
	for _, url := range o.Join {
		if t, err := dial.Parse(url); err == nil && c.Leaf.CA+c.Leaf.Cert != "" && t.Scheme != "tls" && t.Scheme != "wss" {
			return fault.WithHint(fmt.Errorf("leaf.join: %s does not use TLS, but leaf.ca or leaf.cert is set", t), "write mqtts://")
		}
	}
	_, _, err = o.Credentials()
	return errors.Join(o.Check(), err)
}

func leafOptions(c config.Config) (o leaf.Options, err error) {
	l := c.Leaf
	o = leaf.Options{
		Join: l.Addresses(), Name: l.Name, Username: l.User, Out: l.Out, In: l.In, Prefix: l.Prefix, StateTopic: l.StateTopic,
		KeepAlive: l.KeepAlive, MaxPacket: c.Broker.MaxPacketSize,
		Credentials: func() ([]byte, *tls.Config, error) { return leafCredentials(l) },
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
		if password = bytes.TrimRight(password, "\r\n"); len(password) == 0 || len(password) > 65535 {
			return nil, nil, fmt.Errorf("leaf.password_file: %s must contain a password of 1 to 65,535 bytes", l.PasswordFile)
		}
		if bytes.ContainsAny(password, "\r\n") {
			return nil, nil, fmt.Errorf("leaf.password_file: %s has more than one line; it must contain only the password", l.PasswordFile)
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

// openLeaf runs before the listeners open, so that the leaf keeps the very first message.
func (d *daemon) openLeaf(ctx context.Context) (stop func(), err error) {
	switch {
	case d.node != nil:
		return func() {}, nil
	case len(d.started.Leaf.Addresses()) == 0:
		return func() {}, leaf.Retire(ctx, d.broker, d.log)
	}
	o, err := leafOptions(d.started)
	if err != nil {
		return nil, err
	}
	o.Logger = d.log
	if d.leaf, err = leaf.Open(ctx, d.broker, o); err != nil {
		return nil, err
	}
	return background.Start(ctx, d.leaf.Run), nil // the line ends as soon as the shutdown begins
}
