package leaf

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/topic"
)

// Options configure a Link.
type Options struct {
	Join     []string // URLs of the cluster's nodes
	Name     string   // client identifier in the cluster
	Username string
	// Credentials is called for each connection. Both results may be nil.
	Credentials func() (password []byte, t *tls.Config, err error)
	Out, In     []string // topic filters, without Prefix
	Prefix      string   // precedes the topics in the cluster
	StateTopic  string   // in the cluster; empty: none
	KeepAlive   time.Duration
	MaxPacket   int // size of the largest packet that the leaf accepts
	Logger      *slog.Logger

	pause time.Duration // replaces firstPause in tests
}

// Check returns all errors in the options, with the names of their settings.
func (o *Options) Check() error {
	var faults []error
	bad := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	for _, url := range o.Join {
		if t, err := dial.Parse(url); err != nil {
			bad("leaf.join: %w", err)
		} else if t.User != "" || t.HasPassword {
			bad("leaf.join: the URL of %s contains credentials; use leaf.user and leaf.password_file", t)
		}
	}
	if topic.CheckName(joinedNote+o.Name) != nil {
		bad("leaf.name: %q cannot be part of a topic", o.Name)
	}
	if o.Prefix != "" && (topic.CheckName(o.Prefix) != nil || !strings.HasSuffix(o.Prefix, "/") || o.Prefix[0] == '$') {
		bad("leaf.prefix: %q must end with a slash, and must not have wildcards or begin with $", o.Prefix)
	}
	if err := topic.CheckName(o.StateTopic); err != nil && o.StateTopic != "" {
		bad("leaf.state_topic: %q: %w", o.StateTopic, err)
	}
	checkFilters := func(key string, filters []string) {
		for _, filter := range filters {
			switch f, err := topic.ParseFilter(filter); {
			case strings.Contains(filter, ","): // commas separate the addresses of leaf.join, so this is probably a list
				bad("%s: %q has a comma; write a list or repeat the flag, and use + for a level with a comma", key, filter)
			case err != nil:
				bad("%s: %q: %w", key, filter, err)
			case f.Share != "" || strings.HasPrefix(filter, "$SYS/"):
				bad("%s: %q: a leaf forwards neither shared subscriptions nor $SYS", key, filter)
			}
		}
	}
	checkFilters("leaf.out", o.Out)
	checkFilters("leaf.in", o.In)
	filters := o.remoteFilters()
	for i, a := range filters {
		for _, b := range filters[:i] {
			if overlap, _ := compare(a, b); overlap {
				bad("leaf.in: %q and %q overlap in part, so a broker may send a message twice; use one filter for both", b, a)
			}
		}
	}
	return errors.Join(faults...)
}

// remoteFilters returns the filters to subscribe to in the cluster, without those that another one covers.
func (o *Options) remoteFilters() (filters []string) {
	for _, f := range o.In {
		f = o.Prefix + f
		if !slices.ContainsFunc(filters, func(old string) bool { _, covers := compare(old, f); return covers }) {
			filters = append(slices.DeleteFunc(filters, func(old string) bool { _, covers := compare(f, old); return covers }), f)
		}
	}
	return filters
}

// compare reports whether some topic matches both filters, and whether a matches all topics that b matches.
func compare(a, b string) (overlap, covers bool) {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") {
		return false, false
	}
	x, y := strings.Split(a, "/"), strings.Split(b, "/")
	for covers = true; ; x, y = x[1:], y[1:] {
		switch {
		case len(x) > 0 && x[0] == "#", len(x)+len(y) == 0:
			return true, covers
		case len(y) > 0 && y[0] == "#":
			return true, false
		case len(x) == 0 || len(y) == 0, x[0] != y[0] && x[0] != "+" && y[0] != "+":
			return false, false
		case x[0] != "+" && y[0] == "+":
			covers = false
		}
	}
}

// remoteTopic returns the cluster's name for a topic of the leaf.
func (o *Options) remoteTopic(name string) (_ string, wanted bool) { return o.Prefix + name, true }

// localTopic returns the leaf's name for a topic of the cluster, and whether a filter asks for it.
func (o *Options) localTopic(name string) (_ string, wanted bool) {
	name, ok := strings.CutPrefix(name, o.Prefix)
	return name, ok && slices.ContainsFunc(o.In, func(f string) bool { return topic.Match(f, name) })
}
