package acl

import (
	"fmt"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// test is a test case in a policy file.
type test struct {
	line  int
	q     Query
	allow bool
	grant *qos   // QoS granted to a subscription; nil: any
	rule  string // name of the rule that decides; "": any
}

// Run runs the tests of the file and returns the failures.
func (p *Policy) Run() fault.Faults { return p.run(p.Decide) }

func (p *Policy) run(decide func(*Query) Decision) fault.Faults {
	var faults fault.Faults
	for i := range p.tests {
		t := &p.tests[i]
		d := decide(new(t.q))
		var what string
		switch {
		case d.Allow != t.allow:
			what = fmt.Sprintf("%s by %s, expected %s", verdict(d.Allow), d.Rule, verdict(t.allow))
		case t.rule != "" && !strings.HasPrefix(d.Rule, t.rule+" ("):
			what = fmt.Sprintf("decided by %s, expected %s", d.Rule, t.rule)
		case d.Allow && !t.q.Publish && t.grant != nil && qos(d.QoS) != *t.grant:
			what = fmt.Sprintf("granted at QoS %d by %s, expected %d", d.QoS, d.Rule, *t.grant)
		default:
			continue
		}
		faults = append(faults, fault.Fault{
			Where: p.Name, Line: t.line, What: "test fails: " + what,
			Hint: "`myelin acl explain` explains the decision rule by rule",
		})
	}
	return faults
}

func verdict(allow bool) string {
	if allow {
		return "allowed"
	}
	return "denied"
}
