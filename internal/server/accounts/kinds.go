package accounts

import (
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Kind is a kind of device, such as Tasmota. Each kind has an ordinary role of the same name, which is created with the
// kind's rules when it is first used.
type Kind struct {
	Name, Title string
	rules       string
	settings    func(*Login) (text string, notes []string)
}

// tasmotaClient is prefixed to the user name to form the client identifier of a Tasmota device.
const tasmotaClient = "tasmota:"

const allTopics = `[{allow: both, topics: ["#"]}, {allow: subscribe, topics: ["$SYS/#"]}]`

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{
		// The topics with _fb are the fallback topic, which Tasmota names after its client identifier. No rule depends
		// on a user's ClientID, because a scoped token could set it to another device's identifier.
		{"tasmota", "Tasmota", `[
			{allow: publish, topics: ["tele/%u/#", "stat/%u/#", "cmnd/%u/#", "tasmota/discovery/+/+"]},
			{allow: subscribe, topics: ["cmnd/%u/#", "cmnd/tasmotas/#", "cmnd/` + tasmotaClient + `%u_fb/#", "cmnd/%u_fb/#"]}]`, tasmota},
		{"esphome", "ESPHome", `[
			{allow: both, topics: ["%u/#", "homeassistant/+/%u/#", "esphome/+/%u"]},
			{allow: subscribe, topics: [esphome/discover]}]`, esphome},
		{"shelly", "Shelly", `[
			{allow: both, topics: ["shellies/%u/#", "%u/#"]},
			{allow: publish, topics: [shellies/announce]},
			{allow: subscribe, topics: [shellies/command]}]`, shelly},
		{"zigbee2mqtt", "zigbee2mqtt", `[{allow: both, topics: ["zigbee2mqtt/#", "homeassistant/#"]}]`, zigbee2mqtt},
		{"home-assistant", "Home Assistant", allTopics, homeAssistant},
		{"app", "Node-RED, MQTT Explorer or a script", allTopics, app},
		{"other", "Another device or program", `[{allow: both, topics: ["devices/%u/#"]}]`, other},
	}
}

// formerRules maps a kind to the rules that earlier versions stored for its role.
var formerRules = map[string]string{
	"tasmota": `[{"allow":"publish","topics":["tele/%u/#","stat/%u/#","cmnd/%u/#","tasmota/discovery/+/+"]},` +
		`{"allow":"subscribe","topics":["cmnd/%u/#","cmnd/%u_fb/#","cmnd/tasmotas/#"]}]`,
	"home-assistant": `[{"allow":"both","topics":["#"]}]`,
}

// kindNames restricts the user names for some kinds of devices, which cannot use every name in their settings and
// topics. Kinds that are not listed accept any name.
var kindNames = map[string]struct {
	valid *regexp.Regexp
	hint  string
}{
	// As the value of a command, 0 clears a setting and 1 restores its default.
	"tasmota": {regexp.MustCompile(`^([\w.:@-]{2,64}|[A-Za-z2-9_@-])$`), "use 2 to 64 letters, digits and ._:@-"},
	"esphome": {regexp.MustCompile(`^[a-z0-9_-]+$`), "use the node name, which contains only lowercase letters, digits, - and _"},
	"shelly":  {regexp.MustCompile(`^[\w.:@-]{1,64}$`), "use 1 to 64 letters, digits and ._:@-"},
}

// nameHint returns "" if devices of this kind can use name, and otherwise a hint that describes the valid names.
func (k Kind) nameHint(name string) string {
	if n, limited := kindNames[k.Name]; limited && !n.valid.MatchString(name) {
		return n.hint
	}
	return ""
}

// FindKind looks up a kind by name, ignoring case, hyphens, underscores and spaces.
func FindKind(name string) (Kind, error) {
	if i := slices.IndexFunc(Kinds(), func(k Kind) bool { return k.Name == name }); i >= 0 { // an import asks for each line
		return Kinds()[i], nil
	}
	plain := strings.NewReplacer("-", "", "_", "", " ", "").Replace
	var all []string
	for _, k := range Kinds() {
		all = append(all, k.Name)
		if strings.EqualFold(plain(k.Name), plain(name)) {
			return k, nil
		}
	}
	return Kind{}, refuse(ErrInvalid, "use one of "+strings.Join(all, ", "), "there is no kind %s", fault.Quote(name))
}

// giveKind sets the kind of u, which must be a clone, and replaces the role of its former kind with the role of the new
// kind. It does nothing if kind is empty.
func giveKind(u *identity.User, kind string) error {
	if kind == "" {
		return nil
	}
	k, err := FindKind(kind)
	if err != nil {
		return err
	}
	if u.Kind != k.Name {
		// Released versions accept any name that is valid for a role, so such a name only gets a note in the settings.
		if hint := k.nameHint(u.Name); hint != "" && identity.CheckName("a user", u.Name) != nil {
			return refuse(ErrInvalid, hint, "%s cannot use the name %s", k.Title, fault.Quote(u.Name))
		}
		u.Roles = slices.DeleteFunc(u.Roles, func(role string) bool { return role == u.Kind })
	}
	u.Kind = k.Name
	u.Roles = names(append(u.Roles, k.Name))
	return nil
}

// addKindRole creates the named role if it belongs to a kind of device and does not exist yet.
func (d *draft) addKindRole(name string) error {
	k, err := FindKind(name)
	if err != nil || k.Name != name || d.Role(k.Name) != nil || d.s.fileOfRole(k.Name) != "" {
		return nil
	}
	// These names were ordinary role names in an earlier release, so a user may hold them already. Add every new kind.
	if name == "app" || name == "shelly" {
		if user := d.holder(name); user != "" {
			return refuse(ErrConflict, "give that user other roles, or add the role with `myelin ctl role set`",
				"the user %q has a role %s that does not exist, and would get the rules of this kind", user, name)
		}
	}
	return d.saveKindRole(k)
}

// renewKindRole upgrades the role of a kind to the current rules, if the role still has exactly the rules that an
// earlier version stored. The new rules allow everything that the old rules did.
func (d *draft) renewKindRole(kind string) error {
	k, _ := FindKind(kind)
	if r := d.Role(k.Name); r == nil || r.Rules != formerRules[k.Name] {
		return nil
	}
	return d.saveKindRole(k)
}

func (d *draft) saveKindRole(k Kind) error {
	rules, err := acl.ParseRole(k.Name, []byte(strings.ReplaceAll(k.rules, "\t", " ")))
	if err != nil {
		return err
	}
	return d.saveRole(k.Name, rules)
}

// reachesOthers reports whether a role would let a user of this name use topics that belong to other devices.
func reachesOthers(user string, r *identity.Role) bool {
	var prefix string
	switch {
	case slices.Contains(strings.Fields("cmnd stat tele tasmota homeassistant esphome shellies zigbee2mqtt devices myelin"), user):
		prefix = "%u/"
	case user == "tasmotas" || strings.HasSuffix(user, "_fb") || strings.HasPrefix(user, tasmotaClient):
		prefix = "cmnd/%u/" // all Tasmota devices, and the fallback topic of one
	case user == "announce" || user == "command":
		prefix = "shellies/%u/"
	default:
		return false
	}
	return slices.ContainsFunc(acl.RulesOf(r), func(x acl.Rule) bool {
		return x.Allow && slices.ContainsFunc(x.Topics, func(t string) bool { return strings.HasPrefix(t, prefix) })
	})
}
