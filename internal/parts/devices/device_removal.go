package devices

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/observe/declared"
)

// RemovalStep is one step in removing a device.
type RemovalStep struct {
	Text     string   `json:"text"`
	Commands []string `json:"commands,omitempty" doc:"For a POSIX shell; at most 200."`
}

const maxRemovalCommands = 200

// removal has the steps that remove a device, in order.
type removal []RemovalStep

func (all *removal) say(text string) { *all = append(*all, RemovalStep{Text: text}) }

// run adds a step, unless it has no commands.
func (all *removal) run(text string, commands ...string) {
	if len(commands) == 0 {
		return
	}
	slices.Sort(commands)
	commands = slices.Compact(commands)
	count := len(commands)
	// A terminal acts on pasted control characters, even within quotes.
	commands = slices.DeleteFunc(commands, func(c string) bool { return phrase.Printable(c) != c })
	commands = commands[:min(len(commands), maxRemovalCommands)]
	if missing := count - len(commands); missing > 0 {
		text += " The list leaves out " + phrase.Count(missing, "command") + ", because of its length or of unprintable names."
	}
	*all = append(*all, RemovalStep{text, commands})
}

// removalOf returns the steps that remove the device e, which d describes.
func (a *API) removalOf(d *DeviceDetail, r *roster, e *entry) (all removal) {
	switch {
	case e.source == fromZigbee:
		all.say("Remove it in zigbee2mqtt. Myelin follows the gateway's list of devices.")
	case e.source == fromDeclaration:
		all.say("Remove it in its gateway, or it returns with its next discovery message.")
	case e.source != fromUser:
		all.say("Turn it off, or it returns.")
	}
	if e.children() != nil && !e.group {
		all.say("Remove the devices behind it, as their pages show.")
	}
	all.run("Remove the probes that watch only this device.", d.probeRemovals()...)
	all.run("Delete its discovery messages. This also removes it from Home Assistant.", each(r.discoveryTopics(e), clearCommand)...)
	topics := a.ownTopics(r, e, d.Topic)
	if e.source == fromUser {
		topics = slices.DeleteFunc(topics, func(name string) bool { return retained(a.values.broker, name) == nil })
		all.run("Delete its retained messages. Subscribers get an empty message.", each(topics, clearCommand)...)
		all.run("Remove its user, with all its sessions and queued messages.", ctlCommand("user remove", e.name))
		return all
	}
	all.run("Delete its last values and retained messages. Subscribers get an empty message.", each(topics, clearCommand)...)
	if e.source == fromProbe && e.probe != nil && e.probe.device == "" {
		all.run("Make the probe forget it.", ctlCommand("probe forget --device "+phrase.ShellWord(e.name), e.probe.Probe))
	}
	if e.session {
		all.run("End its session, and delete its queued messages.", ctlCommand("client remove --disconnect", e.ID))
	}
	if e.source == fromClient {
		all.say("It may stay in the list as offline for 30 days after its last connection.")
	}
	return all
}

func (d *DeviceDetail) probeRemovals() (commands []string) {
	if d.Alert != nil {
		commands = append(commands, ctlCommand("probe remove", d.Alert.Probe))
	}
	for _, x := range d.Rules {
		if x.Filter == "" && x.All == "" {
			commands = append(commands, ctlCommand("probe remove", x.Probe))
		}
	}
	return commands
}

// discoveryTopics returns the topics of the declarations of a device.
func (r *roster) discoveryTopics(e *entry) (topics []string) {
	if e.declared() == nil {
		return nil
	}
	isListed := map[*declared.Device]bool{}
	for _, entity := range e.declared().entities {
		if d := r.declarations.DeviceOf(entity.Field); !isListed[d] {
			isListed[d] = true
			topics = append(topics, d.Topics()...)
		}
	}
	return topics
}

// ownTopics returns the topics with values of a device, except those that another device has declared too. heardOn is
// the topic of its row.
func (a *API) ownTopics(r *roster, e *entry, heardOn string) (topics []string) {
	if a.values == nil || e.isAtOtherBroker() {
		return nil
	}
	if e.declared() != nil {
		topics = slices.Clone(e.declared().topics)
	}
	for _, v := range a.values.find(r.valueSubject(e, heardOn).selection())[0].Values {
		topics = append(topics, v.Topic)
	}
	isOfAnother := func(entity *declared.Entity) bool {
		if entity.IsAvailability() {
			return r.declarations.IsShared(entity)
		}
		i := r.declaredAt(entity.Field)
		return i >= 0 && r.all[i].id() != e.id()
	}
	return slices.DeleteFunc(topics, func(name string) bool { return slices.ContainsFunc(r.declarations.On(name), isOfAnother) })
}

func clearCommand(topic string) string {
	return "myelin ctl pub -t " + phrase.ShellWord(topic) + " -n -r"
}

func ctlCommand(command, argument string) string {
	if strings.HasPrefix(argument, "-") {
		command += " --"
	}
	return "myelin ctl " + command + " " + phrase.ShellWord(argument)
}
