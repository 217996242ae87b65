package monitor

import (
	"cmp"
	"context"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/internal/monitor/remote"
)

// agents is the "agents" section of the configuration, which tells a hub how to receive results.
type agents struct {
	remote.Link
	Locations []string `key:"locations"`
}

// link describes a connection to the broker through which agents and their hub communicate.
type link struct {
	where   fault.Fault // location of the setting, for errors
	section string
	options client.Options
}

// fault converts err to a fault that points to where the link was configured. If that is the file rather than a flag,
// the message starts with the name of the file's section.
func (l *link) fault(err error, hint string) fault.Fault {
	if l.where.Line == 0 {
		return l.where.With(err.Error(), hint)
	}
	return l.where.With(l.section+": "+err.Error(), hint)
}

// links parses the connections between agents and hub.
func (r *reader) links(s *sections) {
	if r.o.Hub != "" || s.ToHub.Kind != 0 {
		var hub remote.Link
		r.fill(&s.ToHub, &hub)
		hub.URL = cmp.Or(r.o.Hub, hub.URL)
		l := r.link(&s.ToHub, "hub", hub)
		r.c.Hub = &l.options
		if err := remote.CheckLocation(r.c.Location); err != nil {
			const hint = "the hub identifies the agent by its location: add a line such as `location: cellar`, or use --location"
			r.faults = append(r.faults, l.fault(err, hint))
		}
	}
	if s.FromAgents.Kind != 0 {
		var a agents
		r.fill(&s.FromAgents, &a)
		r.c.Agents = &r.link(&s.FromAgents, "agents", a.Link).options
		r.c.Locations = a.Locations
	}
}

// link adds a connection to the broker that agents and hub share. n is the link's section in the file, and is absent if
// the link was given by a flag.
func (r *reader) link(n *yaml.Node, section string, settings remote.Link) *link {
	o, err := settings.Options(r.place())
	l := link{where: fault.Fault{Where: r.name, Line: n.Line}, section: section, options: o}
	if n.Kind == 0 {
		l.where.Where = "--" + section
	}
	if err != nil {
		r.faults = append(r.faults, l.fault(err, "for example `url: mqtts://hub.example`"))
	}
	r.c.links = append(r.c.links, l)
	return &l
}

// linkTestTimeout is the timeout for each test connection that Reach makes.
const linkTestTimeout = 10 * time.Second

// Reach tests the configured agent and hub connections. A failed test need not prevent the start, because a monitor
// stores its results until the connection works.
func (c *Config) Reach(ctx context.Context) error {
	var faults fault.Faults
	for _, l := range c.links {
		ctx, cancel := context.WithTimeout(ctx, linkTestTimeout)
		o := l.options
		o.RetryConnect = false
		o.NoReconnect = true
		x, err := client.New(o)
		if err == nil {
			err = x.Connect(ctx)
		}
		if err != nil {
			hint := cmp.Or(dial.Hint(err), "check the broker's log; `username` and `password` are set next to `url`")
			faults = append(faults, l.fault(err, hint))
		} else {
			_ = x.Disconnect(ctx) // only a test
		}
		cancel()
	}
	return faults.Err()
}
