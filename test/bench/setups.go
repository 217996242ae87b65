//go:build linux

package bench

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/myelin-mqtt/myelin/internal/tools/load"
	"github.com/myelin-mqtt/myelin/packet"
)

// This file has the loads on brokers that are set up as people run them: with TLS, users, rules and the history.

// secured returns a load with TLS, a password and roleRules. Myelin stores the user, and publishes presence.
func secured(name, title string, goal float64, plan load.Plan) Load {
	return Load{Name: name, Title: title, Goal: goal, Plan: plan, TLS: true, Users: 1, Rules: true, Trial: tryRules}
}

// generated returns a secured load on the file that `myelin init` writes. It has no goal, because the others keep no
// history.
func generated(name, title string, plan load.Plan) Load {
	l := secured(name, title, 0, plan)
	l.Init = true
	l.Plan.JSON = true
	return l
}

// tryRules delivers messages once the broker knows the user and the rules.
func tryRules(x *trial) error {
	if err := x.storeRole(); err != nil {
		return err
	}
	got, err := delivering(x.ctx, x.load, x.p, Plan{Timing: x.t, Core: x.p.core})
	maps.Copy(x.got, got)
	return err
}

// storeRole stores the users of the load, with roleRules. Other brokers have them in files.
func (x *trial) storeRole() error {
	if x.p.name != myelin {
		return nil
	}
	role := map[string]any{"role": "other", "rules": strings.ReplaceAll(roleRules, "WHOM", "")}
	return errors.Join(x.importUsers(), x.call("role-set", role))
}

// accessFiles writes the users and the rules of a setup in Mosquitto's formats. It returns the lines that name the
// files, whose settings begin with prefix.
func (s *Setup) accessFiles(prefix string) (lines []string, err error) {
	if s.Users == 0 {
		return []string{"allow_anonymous true"}, nil
	}
	file, err := s.passwordFile()
	lines = []string{prefix + "password_file " + file}
	if err != nil || !s.Rules {
		return lines, err
	}
	file = filepath.Join(s.Dir, "rules")
	rules := fmt.Appendf(nil, "pattern readwrite devices/%%u/#\nuser %s\ntopic deny admin/#\ntopic readwrite bench/#\n", user(0))
	return append(lines, prefix+"acl_file "+file), os.WriteFile(file, rules, 0o600)
}

// historyLoads lists what the history of all topics costs.
func historyLoads() []Load {
	paced := func(qos packet.QoS) load.Plan {
		p := pairs(qos, 256, 0)
		p.Rate = 2000
		return p
	}
	one := func(name, title, aim string, plan load.Plan) Load {
		plan.JSON = true
		return Load{
			Name: name, Title: "history of all topics, " + title, Plan: plan, History: true, Alone: true, Once: true, Trial: tryHistory,
			Figures: []Figure{
				{"with", "CPU time of a delivery, µs"},
				{"ratio", "with / without the history"},
			},
			Aims: aims{"ratio": aim},
		}
	}
	return []Load{
		one("history-q0", "QoS 0, 2,000/s", "1.3", paced(0)),
		one("history-q1", "QoS 1, 2,000/s", "2", paced(1)),
		one("history-full", "QoS 1, saturated", "4", pairs(1, 256, 500)),
	}
}

// historyTime is the least time of a run with the history. Two paced ones fill a file.
const historyTime = 4 * time.Second

// tryHistory delivers messages on brokers with and without the history.
func tryHistory(x *trial) error {
	x.load.History = false
	x.t.Measure = max(x.t.Measure, historyTime)
	return x.compare("with", "without", Myelin(x.p.path))
}

// compare delivers messages on the broker of the trial and on another one, and records their CPU times and the ratio.
// Its order cancels a drift of the machine's speed.
func (x *trial) compare(ownKey, otherKey string, b Broker) error {
	other, err := launch(x.ctx, b, x.load, x.p.core, x.p.setup.Dir)
	if err != nil {
		return err
	}
	defer other.stop()
	for _, key := range []string{ownKey, otherKey, otherKey, ownKey} {
		p := map[string]*process{ownKey: x.p, otherKey: other}[key]
		got, err := delivering(x.ctx, x.load, p, Plan{Timing: x.t, Core: p.core})
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		x.got[key] += got["cpu"] / 2
	}
	x.got["ratio"] = x.got[ownKey] / x.got[otherKey]
	return nil
}
