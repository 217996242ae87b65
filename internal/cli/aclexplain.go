package cli

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/packet"
)

func aclCommand(Process) *cobra.Command {
	c := &cobra.Command{
		Use:   "acl",
		Short: "Test ACL rules",
	}
	return Parent(c, explainCommand())
}

// explanation is the JSON output of `acl explain`.
type explanation struct {
	Allowed bool `json:"allowed"`
	// QoS is the granted QoS if the query is about a subscription.
	QoS    int        `json:"qos"`
	Rule   string     `json:"rule"`
	Before []acl.Step `json:"before"`
}

func explainCommand() *cobra.Command {
	var policy, format string
	var q acl.Query
	var qos int
	var asJSON bool
	c := &cobra.Command{
		Use:   "explain --policy FILE [flags] publish|subscribe TOPIC",
		Short: "Explain why the ACL allows or denies an action",
		Long: "Print the decision, the deciding rule, and why earlier rules do not match.\n" +
			"Exit code 0: allowed; 1: denied; 2: invalid arguments or file.",
		Example: "  myelin acl explain --policy rules.yaml -u ada -i c1 subscribe 'sensors/#'",
		RunE: func(c *cobra.Command, args []string) error {
			hasActionAndTopic := len(args) == 2 && (args[0] == "publish" || args[0] == "subscribe")
			validQoS := qos >= 0 && qos <= 2
			if !hasActionAndTopic || policy == "" || !validQoS {
				return Usage("acl explain needs --policy FILE, publish or subscribe, and a topic; --qos is 0, 1 or 2",
					"see `myelin acl explain --help`")
			}
			p, faults := acl.Load(policy, format)
			if len(faults) > 0 {
				return withCode(exitUsage, faults, "")
			}
			q.QoS = packet.QoS(qos)
			q.Publish = args[0] == "publish"
			q.Topic = args[1]
			WarnIgnored(c, !q.Publish, "on a subscription", "retain")
			q.TLS = acl.Encrypted(q.Listener)
			if err := q.CheckTopic(); err != nil {
				return Usage(err.Error(), "")
			}
			d, before := p.Explain(&q)
			e := explanation{Allowed: d.Allow, QoS: int(d.QoS), Rule: d.Rule, Before: before}
			if err := e.print(c, asJSON); err != nil {
				return err
			}
			if !d.Allow {
				return withHint(fmt.Errorf("denied by %s", d.Rule), "")
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&policy, "policy", "", "ACL `file`")
	f.StringVar(&format, "format", acl.Auto, "file format: auto, yaml or mosquitto")
	f.StringVarP(&q.User, "user", "u", "", "user `name`; omit for an anonymous client")
	f.StringVarP(&q.Client, "client", "i", "", "client `identifier`")
	f.StringVar(&q.Address, "address", "", "`address` of the client, for conditions")
	f.StringVar(&q.Listener, "listener", "", "`URL` of the listener, for conditions; tls:// and wss:// are encrypted")
	f.IntVarP(&qos, "qos", "q", 0, "quality of service")
	f.BoolVarP(&q.Retain, "retain", "r", false, "treat the message as retained")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func (e *explanation) print(c *cobra.Command, asJSON bool) error {
	w := c.OutOrStdout()
	if asJSON {
		return json.NewEncoder(w).Encode(e)
	}
	for _, s := range e.Before {
		if _, err := fmt.Fprintf(w, "%s: no match: %s\n", s.Rule, s.Why); err != nil {
			return err
		}
	}
	verdict := "denied"
	if e.Allowed {
		verdict = fmt.Sprintf("allowed, QoS %d", e.QoS)
	}
	_, err := fmt.Fprintf(w, "%s: %s\n", e.Rule, verdict)
	return err
}
