package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/core/ownclient"
	"github.com/myelin-mqtt/myelin/internal/server/api"
)

// ctlClients returns `myelin ctl pub` and `sub`.
func ctlClients(p Process) []*cobra.Command {
	return []*cobra.Command{
		throughCtl(newPublisher(p).clientFlags, "  myelin ctl pub -t home/kitchen -m 21.5\n  myelin ctl pub -t home/kitchen -n -r"),
		throughCtl(newSubscriber(p), "  myelin ctl sub -t 'home/#' -v\n  myelin ctl sub -t 'home/#' --watch"),
	}
}

// throughCtl turns pub or sub into a subcommand of ctl. It replaces the MQTT connection flags with the flags that
// locate the broker.
func throughCtl(f *clientFlags, example string) *cobra.Command {
	c := f.command
	c.GroupID = everydayGroup
	c.Example = example
	c.Short += " (no credentials needed)"
	c.Long = fmt.Sprintf("Run `myelin %s` against the broker that ctl manages, with access to all topics and no user, password or "+
		"certificate.\nWith --url, the token needs the operate role.", c.Name())
	all := c.Flags()
	c.ResetFlags()
	all.SortFlags = false
	all.VisitAll(func(x *pflag.Flag) {
		if x.Annotations[annotShared] == nil || x.Name == "debug" {
			c.Flags().AddFlag(x)
		}
	})
	c.Flags().Lookup("help").Usage = "this help"
	f.ctl = new(brokerLocator)
	f.ctl.with(c, f.process)
	return c
}

// setTunnel makes `ctl pub` and `ctl sub` tunnel their MQTT connection through the API.
func (f *clientFlags) setTunnel(o *client.Options) error {
	if f.ctl == nil {
		return nil
	}
	caller, err := f.ctl.caller(f.command.Context(), api.Operation{})
	if err != nil {
		return err
	}
	o.Servers = []string{"unix:///ctl"}
	o.ClientID = ownclient.NewCtl()
	o.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
		conn, err := caller.DialMQTT(ctx)
		return conn, CtlFailed(err)
	}
	return nil
}

// refusedByAPI reports whether err means that the API rejected the token (HTTP 401 or 403).
func refusedByAPI(err error) bool {
	p, _ := errors.AsType[api.Problem](err)
	return p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden
}

// whyNotConnected adds a hint to the error from the first connection attempt. If the server refused the credentials,
// the hint suggests `myelin ctl pub` or `myelin ctl sub`, which work without an MQTT login.
func (f *clientFlags) whyNotConnected(err error) error {
	if fromAPI, ok := errors.AsType[*hinted](err); ok && f.ctl != nil {
		return fromAPI
	}
	name := f.command.Name()
	if code, hint := classify(err); code == exitNotAuthorized && f.ctl == nil && slices.Contains([]string{"pub", "sub"}, name) {
		return withCode(code, err, fmt.Sprintf("%s; if it is your own Myelin, `myelin ctl %s` needs neither", hint, name))
	}
	return withConnectHint(err)
}
