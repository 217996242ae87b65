package bridge

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/dial"
	"github.com/myelin-mqtt/myelin/topic"
)

// The names under which a leaf runs as a forward. They are stored, so they must not change.
const (
	leafName  = "leaf"
	leafID    = "$leaf"
	leafNotes = "$SYS/leaf/v1/"
)

// Leaf holds the settings of the configuration section `leaf`. A leaf is a bridge with preset options;
// docs/reference/bridges.md lists the differences.
type Leaf struct {
	Join       []string // URLs of the cluster's nodes
	Name       string   // client identifier in the cluster
	Username   string
	Out, In    []string // topic filters, without Prefix
	Prefix     string   // precedes the topics in the cluster
	StateTopic string   // in the cluster; empty: none
	KeepAlive  time.Duration
	MaxQueued  int64
	// DefaultName says that the owner has not chosen Name, so the leaf may take a substitute if Name is in use.
	DefaultName bool
	// DefaultStateTopic says that StateTopic follows the name.
	DefaultStateTopic bool
}

// StateTopicOf returns the default state topic for a name.
func (o *Leaf) StateTopicOf(name string) string { return o.Prefix + "leaf/" + name + "/state" }

// Check returns all errors in the options, with the names of their settings.
func (o *Leaf) Check() error {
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
		bad("leaf.prefix: %q must end with a slash, and must not contain wildcards or start with $", o.Prefix)
	}
	if err := topic.CheckName(o.StateTopic); err != nil && o.StateTopic != "" {
		bad("leaf.state_topic: %q: %w", o.StateTopic, err)
	}
	checkFilters := func(key string, filters []string) {
		for _, filter := range filters {
			switch f, err := topic.ParseFilter(filter); {
			case strings.Contains(filter, ","): // commas separate the addresses of leaf.join, so this is probably a list
				bad("%s: %q contains a comma; write a list or repeat the flag, and use + for a level with a comma", key, filter)
			case err != nil:
				bad("%s: %q: %w", key, filter, err)
			case f.Share != "" || strings.HasPrefix(filter, "$SYS/"):
				bad("%s: %q: a leaf forwards neither shared subscriptions nor $SYS", key, filter)
			}
		}
	}
	checkFilters("leaf.out", o.Out)
	checkFilters("leaf.in", o.In)
	if a, b := partlyOverlapping(subscriptions(o.rules(o.In), 2)); a != "" {
		bad("leaf.in: %q and %q partly overlap, so a broker may send a message twice; use one filter for both", a, b)
	}
	return errors.Join(faults...)
}

func (o *Leaf) rules(filters []string) (all []Rule) {
	for _, f := range filters {
		all = append(all, Rule{Local: f, Remote: o.Prefix + f})
	}
	return all
}

// Link returns the bridge of a leaf that has passed its Check.
func (o Leaf) Link(env Environment) *Link {
	l := New(Settings{
		Name: leafName, URLs: o.Join, ClientID: o.Name, Username: o.Username, KeepAlive: o.KeepAlive,
		Out: o.rules(o.Out), In: o.rules(o.In), Retain: true, StateTopic: o.StateTopic, Will: true, MaxQueued: o.MaxQueued,
	}, env)
	l.leaf = &o
	l.steps = []step{withProperty}
	l.farEnd = "the cluster"
	l.states = [2]string{"offline", "online"}
	return l
}
