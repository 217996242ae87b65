package devices

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/core/store"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/internal/server/part"
	"github.com/myelin-mqtt/myelin/internal/tools/prompt"
)

// DeviceRemoval lists what the removal of a device deletes and keeps.
type DeviceRemoval struct {
	Device string `json:"device" doc:"The device's id."`
	DryRun bool   `json:"dry_run" doc:"Nothing was changed."`
	Digest string `json:"digest" doc:"For the parameter expect."`

	User      string   `json:"user,omitempty" doc:"The stored user that is deleted."`
	LoseLogin []string `json:"lose_login,omitempty" doc:"If several clients share that user: their client IDs."`
	Devices   []string `json:"devices,omitempty" doc:"The ids of the devices behind it, which are removed too."`
	Sessions  []string `json:"sessions,omitempty" doc:"The clients whose sessions end. Their wills are not published."`
	Watches   []string `json:"watches,omitempty"`
	Rules     []string `json:"rules,omitempty"`
	Public    []string `json:"public,omitempty" doc:"The titles of those watches and rules on the status page."`
	Values    int      `json:"values,omitempty" doc:"Number of current values."`
	Retained  []string `json:"retained,omitempty" doc:"Topics whose retained messages are deleted. Subscribers receive nothing."`
	Discovery []string `json:"discovery,omitempty" doc:"Discovery topics that get an empty message, so that Home Assistant forgets the device."`

	KeptUser   string   `json:"kept_user,omitempty" doc:"The user stays, because it is shared or not stored."`
	KeptRules  []string `json:"kept_rules,omitempty" doc:"The stored rules that cover other devices too."`
	KeptTopics []string `json:"kept_topics,omitempty" doc:"The topics and discovery messages that other devices use too."`
	Note       string   `json:"note,omitempty" doc:"What would bring the device back."`
}

// RemovalStep is the step that removes a device.
type RemovalStep struct {
	Text     string   `json:"text"`
	Commands []string `json:"commands,omitempty" doc:"For a POSIX shell."`
}

// removalStep omits a command with control characters, on which a terminal acts even within quotes.
func removalStep(e *entry) RemovalStep {
	step := RemovalStep{Text: "Remove the device."}
	if id := e.id(); phrase.Printable(id) == id {
		step.Commands = []string{"myelin ctl device remove " + phrase.ShellWord(id)}
	}
	return step
}

func (a *API) describeRemoval(b *broker.Broker, p *removalPlan) DeviceRemoval {
	e := p.device
	x := DeviceRemoval{Device: p.id, Values: p.values, Discovery: sorted(p.discovery), KeptTopics: sorted(p.sharedTopics)}
	x.Note = e.wayBack()
	x.Retained = slices.DeleteFunc(p.retainedTopics(b), func(name string) bool { return strings.HasPrefix(name, store.PresencePrefix) })
	x.Sessions = slices.DeleteFunc(sorted(p.clients), func(id string) bool {
		_, exists := b.Session(id)
		return !exists
	})
	if e.source == fromUser {
		x.User = e.name
	} else {
		x.KeptUser = e.User
	}
	for row := range p.rows {
		switch {
		case row == e:
		case row.isBehindGateway():
			x.Devices = append(x.Devices, row.id())
		case row.source == fromClient:
			x.LoseLogin = append(x.LoseLogin, row.ID)
		}
	}
	slices.Sort(x.Devices)
	slices.Sort(x.LoseLogin)
	isRule := set{}
	for _, rule := range a.storedRules() {
		isRule[rule.Name] = true
	}
	for _, name := range sorted(p.probes) {
		if title := a.storedProbes()[name].Public; title != "" {
			x.Public = append(x.Public, title)
		}
		if isRule[name] {
			x.Rules = append(x.Rules, name)
		} else {
			x.Watches = append(x.Watches, name)
		}
	}
	if e.source != dropped {
		for _, rule := range a.rulesOf(p.roster, e, true) {
			if !p.probes[rule.Probe] {
				x.KeptRules = append(x.KeptRules, rule.Probe)
			}
		}
	}
	listed := [][]string{{x.Device, x.User}, x.LoseLogin, x.Devices, x.Watches, x.Rules, x.Retained, x.Discovery}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", listed))
	x.Digest = fmt.Sprintf("%x", sum[:8])
	return x
}

// wayBack says how a removed device would return.
func (e *entry) wayBack() string {
	switch e.source {
	case fromZigbee:
		return "Also remove the device in zigbee2mqtt, or it returns with the next device list or message."
	case fromDeclaration:
		return "Also remove the device from its gateway, or it returns with its next discovery message."
	case fromClient:
		return "Turn the device off first, or it returns when it reconnects."
	case fromProbe:
		return "The device returns with its next message, and stays if a probe's configuration lists it."
	}
	return ""
}

// summary describes the removal for the audit trail.
func (x DeviceRemoval) summary() string {
	return fmt.Sprintf("devices behind it %d, sessions %d, values %d, retained messages %d, discovery messages %d",
		len(x.Devices), len(x.Sessions), x.Values, len(x.Retained), len(x.Discovery))
}

// Text formats the list for a terminal.
func (x DeviceRemoval) Text() string {
	var text strings.Builder
	heading := ""
	list := func(title string, items ...string) {
		for _, item := range items {
			if item != "" {
				fmt.Fprintf(&text, "%s  %-20s%s\n", heading, title, phrase.Printable(item))
				heading = ""
				title = ""
			}
		}
	}
	heading = "Removed:\n"
	if x.DryRun {
		heading = "To be removed:\n"
	}
	list("device", x.Device)
	list("user", x.User)
	list("lose their login", x.LoseLogin...)
	list("devices behind it", x.Devices...)
	list("sessions", x.Sessions...)
	list("watches", x.Watches...)
	list("rules", x.Rules...)
	list("on the status page", x.Public...)
	if x.Values > 0 {
		list("values", fmt.Sprint(x.Values))
	}
	list("retained messages", x.Retained...)
	list("discovery messages", x.Discovery...)
	heading = "Kept:\n"
	list("shared user", x.KeptUser)
	list("shared rules", x.KeptRules...)
	list("shared topics", x.KeptTopics...)
	list("history", "its earlier messages")
	if x.Note != "" {
		text.WriteString(x.Note + "\n")
	}
	return text.String()
}

// removeCommand makes `ctl device remove` show the list and ask, if it runs in a terminal.
func removeCommand(c *cobra.Command, o api.Operation, params map[string]any) part.Around {
	yes := c.Flags().BoolP("yes", "y", false, "Do not ask for confirmation in a terminal.")
	c.Flags().Lookup("expect").Hidden = true
	return func(caller *api.Caller, call part.Call) error {
		in, isFile := c.InOrStdin().(*os.File)
		if dry, _ := c.Flags().GetBool("dry-run"); dry || *yes || !isFile || !prompt.IsTerminal(in) {
			return call(c.Context(), o)
		}
		var x DeviceRemoval
		params["dry_run"] = true
		if err := caller.Call(c.Context(), o, params, &x); err != nil {
			return err
		}
		fmt.Fprint(c.ErrOrStderr(), x.Text(), "Remove? You cannot undo this. [y/N] ")
		if agrees, err := prompt.Agrees(c.Context(), in); !agrees {
			return cmp.Or(err, errors.New("nothing was removed"))
		}
		params["dry_run"] = false
		params["expect"] = x.Digest
		if err := caller.Call(c.Context(), o, params, &x); err != nil {
			return err
		}
		_, err := fmt.Fprintln(c.OutOrStdout(), "Removed", phrase.Printable(x.Device))
		return err
	}
}
