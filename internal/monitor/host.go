package monitor

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/myelin-mqtt/myelin/internal/monitor/probe"
	"github.com/myelin-mqtt/myelin/internal/monitor/series"
)

// Host describes the broker in which a monitor runs.
type Host struct {
	// Broker is the target of every probe in the file that names no target.
	Broker Broker
	// Listeners lists the broker's listeners. Each gets a round-trip probe that runs every Interval.
	Listeners []Listener
	Interval  time.Duration
	// Data is the folder in which the broker keeps the results of the listener probes. It may be empty.
	Data string
	// Claim learns the client identifiers that the file gives to probes. It may be nil.
	Claim probe.Claim
}

// Listener is a listener of a Host. Target is its URL as seen from the same machine.
type Listener struct{ Name, Target string }

// hostLocation is the default location name for results that are stored in Host.Data.
const hostLocation = "this machine"

// In returns a copy of the configuration for running inside the broker h. It rereads the files that the probes refer
// to.
func (c *Config) In(h *Host) (*Config, error) { return c.read(h) }

// chooseData chooses the folder for the results. Normally this is the configured or default folder. A monitor inside a
// broker uses Host.Data instead, if no folder is configured and the default folder has no database yet. This preserves
// the results and alerts that the broker already has.
func (r *reader) chooseData() {
	c := r.c
	named := c.Data != ""
	c.Data = dataFolder(r.name, c.Data)
	if named || c.host == nil || c.host.Data == "" {
		return
	}
	if _, err := os.Stat(filepath.Join(c.Data, series.File)); err != nil {
		c.Data = c.host.Data
		c.Location = cmp.Or(c.Location, hostLocation)
	}
}

// listenerProbes adds a probe for each listener of the host. The defaults of the file do not apply.
func (r *reader) listenerProbes(hasAgents bool) {
	h := r.c.host
	for _, l := range h.Listeners {
		name := "round trip by " + l.Name
		if _, inFile := r.lines[name]; inFile {
			continue
		}
		r.lines[name] = 0
		r.c.together = true
		e := &entry{Check: probe.Check{Name: name}, timing: timing{Interval: h.Interval}, together: true, ofListener: true}
		e.Assert = []string{"certificate_days >= 0"} // the probe accepts any certificate, but devices reject an expired one
		// Agents know only the probes in the file.
		if hasAgents {
			e.Locations = []string{r.c.Location}
		}
		if e = r.compileForHost(&yaml.Node{}, e, l.Target, fmt.Sprint(h.Interval)); e != nil {
			r.c.probes = append(r.c.probes, e)
		}
	}
}

// compileForHost prepares a probe that connects to a listener of the host. A probe without credentials logs in with the
// credentials in Host.Broker.
func (r *reader) compileForHost(n *yaml.Node, e *entry, target, source string) *entry {
	e.Target = target
	e.Insecure = true // the certificate need not name the loopback address
	o := compileOptions{Options: r.c.probeOptions}
	login := r.c.host.Broker
	o.rule.Identify = login.DeviceAt
	o.rule.Users = login.Users
	o.watch.OldWills = login.OldWills
	hasLogin := cmp.Or(e.Username, e.UsernameFile, e.UsernameEnv, e.PasswordFile, e.PasswordEnv) != ""
	if !hasLogin { // another user may have fewer rights
		o.rule.Values = login.Values
		o.rule.Early = login.Early
		o.rule.Declarations = login.Declarations
	}
	if login.Username != "" && !hasLogin {
		e.Username = login.Username
		o.Password = []byte(login.Password)
	}
	return r.compile(n, e, o, source+target)
}
