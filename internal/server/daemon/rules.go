package daemon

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

// settingsInForce returns the settings with the rules of the cluster, and the values of this node that they overrule.
func (d *daemon) settingsInForce() (all, overruled []api.Setting) {
	all = d.settings()
	if d.node == nil {
		return all, nil
	}
	inForce, overruled := differences(d.node.Rules())
	for _, s := range inForce {
		all[slices.IndexFunc(all, func(x api.Setting) bool { return x.Key == s.Key })] = s
	}
	return all, overruled
}

// differences returns the settings in which two sets of rules differ, with the values of each.
func differences(a, b store.Rules) (ofA, ofB []api.Setting) {
	if a == b {
		return nil, nil
	}
	x, y := configOf(a), configOf(b)
	for _, k := range config.Keys() {
		if one, other := k.Shown(x), k.Shown(y); one != other {
			ofA, ofB = append(ofA, api.Setting{Key: k.Name, Value: one}), append(ofB, api.Setting{Key: k.Name, Value: other})
		}
	}
	return ofA, ofB
}

func configOf(r store.Rules) (c config.Config) {
	c.Broker.Queue = broker.QueueOptions{
		MaxMessages: r.Queue.Messages, MaxBytes: r.Queue.Bytes, Policy: broker.QueuePolicy(r.Queue.Policy), QoS0: r.QueueQoS0,
		TotalMessages: int(r.Queue.TotalMessages), TotalBytes: int(r.Queue.TotalBytes),
	}
	c.Broker.Retain = broker.RetainOptions{MaxMessages: r.MaxRetained, MaxBytes: r.MaxRetainedBytes}
	c.Retain.Enabled, c.Broker.Shared = !r.NoRetain, broker.Strategy(r.Shared)
	return c
}

// logRules logs when the rules of the cluster change, and how they differ from the settings of this node.
func (d *daemon) logRules(ctx context.Context) {
	for rules, own := d.node.Rules(); ; {
		if inForce, overruled := differences(rules, own); len(inForce) > 0 {
			d.log.Warn("the cluster keeps its rules until all nodes have the same new values",
				"in_force", api.JoinSettings(inForce), "this_node", api.JoinSettings(overruled))
		}
		before := rules
		for ; rules == before; rules, _ = d.node.Rules() {
			if clock.Sleep(ctx, time.Second) != nil {
				return
			}
		}
		now, was := differences(rules, before)
		d.log.Info("the rules of the cluster have changed", "from", api.JoinSettings(was), "to", api.JoinSettings(now))
	}
}
