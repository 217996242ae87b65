package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/clock"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/config"
)

// settingsInForce returns the effective settings, in which the cluster's rules override this node's configuration.
// overruled lists the local values that are overridden.
func (s *Service) settingsInForce() (all, overruled []api.Setting) {
	all = s.Settings()
	inForce, overruled := differences(s.Node.Rules())
	for _, setting := range inForce {
		all[slices.IndexFunc(all, func(x api.Setting) bool { return x.Key == setting.Key })].Value = setting.Value
	}
	return all, overruled
}

// differences returns the settings in which two sets of rules differ, with the values of each.
func differences(a, b store.Rules) (ofA, ofB []api.Setting) {
	if a == b {
		return nil, nil
	}
	x := configOf(a)
	y := configOf(b)
	for _, k := range config.Keys() {
		one := k.Shown(x)
		other := k.Shown(y)
		if one == other { // they still differ if only one is the default
			one += growthOf(a, k.Name)
			other += growthOf(b, k.Name)
		}
		if one != other {
			ofA = append(ofA, api.Setting{Key: k.Name, Value: one})
			ofB = append(ofB, api.Setting{Key: k.Name, Value: other})
		}
	}
	return ofA, ofB
}

// growthOf returns the suffix " (more in a burst)" if the named setting is a queue limit that may be exceeded during a
// burst. Otherwise it returns "".
func growthOf(r store.Rules, setting string) string {
	if (setting == "queue.max_messages" && r.Queue.Growth.Messages) || (setting == "queue.max_bytes" && r.Queue.Growth.Bytes) {
		return " (more in a burst)"
	}
	return ""
}

func configOf(r store.Rules) (c config.Config) {
	c.Broker.Queue = broker.QueueOptions{
		MaxMessages: r.Queue.Messages, MaxBytes: r.Queue.Bytes, Policy: broker.QueuePolicy(r.Queue.Policy), QoS0: r.QueueQoS0,
		TotalMessages: int(r.Queue.TotalMessages), TotalBytes: int(r.Queue.TotalBytes),
	}
	c.Broker.Retain = broker.RetainOptions{MaxMessages: r.MaxRetained, MaxBytes: r.MaxRetainedBytes}
	c.Retain.Enabled = !r.NoRetain
	c.Broker.Shared = broker.Strategy(r.Shared)
	return c
}

// logRules logs when the rules of the cluster change, and how they differ from the settings of this node.
func (s *Service) logRules(ctx context.Context) {
	for rules, own := s.Node.Rules(); ; {
		if inForce, overruled := differences(rules, own); len(inForce) > 0 {
			s.Log.Warn("the cluster keeps its rules until all nodes have the same new values",
				"in_force", api.JoinSettings(inForce), "this_node", api.JoinSettings(overruled))
		}
		before := rules
		for ; rules == before; rules, _ = s.Node.Rules() {
			if clock.Sleep(ctx, time.Second) != nil {
				return
			}
		}
		now, was := differences(rules, before)
		s.Log.Info("the rules of the cluster have changed", "from", api.JoinSettings(was), "to", api.JoinSettings(now))
	}
}
