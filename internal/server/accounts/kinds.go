package accounts

import (
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
	"github.com/myelin-mqtt/myelin/internal/access/identity"
	"github.com/myelin-mqtt/myelin/internal/base/fault"
)

// Kind is a kind of device. Its name is also that of an ordinary role, which gets these rules at its first use.
type Kind struct {
	Name, Title string
	rules       string
	settings    func(*Login) (text string, notes []string)
}

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{
		{"tasmota", "Tasmota", `[
			{allow: publish, topics: ["tele/%u/#", "stat/%u/#", "cmnd/%u/#", "tasmota/discovery/+/+"]},
			{allow: subscribe, topics: ["cmnd/%u/#", "cmnd/%u_fb/#", "cmnd/tasmotas/#"]}]`, tasmota},
		{"esphome", "ESPHome", `[
			{allow: both, topics: ["%u/#", "homeassistant/+/%u/#", "esphome/+/%u"]},
			{allow: subscribe, topics: [esphome/discover]}]`, esphome},
		{"zigbee2mqtt", "zigbee2mqtt", `[{allow: both, topics: ["zigbee2mqtt/#", "homeassistant/#"]}]`, zigbee2mqtt},
		{"home-assistant", "Home Assistant", `[{allow: both, topics: ["#"]}]`, homeAssistant},
		{"other", "Another device or program", `[{allow: both, topics: ["devices/%u/#"]}]`, other},
	}
}

// FindKind returns a kind by its name or its title, however people write it.
func FindKind(name string) (Kind, error) {
	if i := slices.IndexFunc(Kinds(), func(k Kind) bool { return k.Name == name }); i >= 0 { // an import asks for each line
		return Kinds()[i], nil
	}
	plain := strings.NewReplacer("-", "", "_", "", " ", "").Replace
	var all []string
	for _, k := range Kinds() {
		if all = append(all, k.Name); strings.EqualFold(plain(k.Name), plain(name)) {
			return k, nil
		}
	}
	return Kind{}, refuse(ErrInvalid, "use one of "+strings.Join(all, ", "), "there is no kind %s", fault.Quote(name))
}

// giveKind gives a clone a kind and its role, in place of that of its former kind. kind may be empty.
func giveKind(u *identity.User, kind string) error {
	if kind == "" {
		return nil
	}
	k, err := FindKind(kind)
	if err != nil {
		return err
	}
	if u.Kind != k.Name {
		u.Roles = slices.DeleteFunc(u.Roles, func(role string) bool { return role == u.Kind })
	}
	u.Kind, u.Roles = k.Name, names(append(u.Roles, k.Name))
	return nil
}

// addKindRole adds a role if it is that of a kind, and does not exist yet.
func (d *draft) addKindRole(name string) error {
	k, err := FindKind(name)
	if err != nil || k.Name != name || d.Role(k.Name) != nil || d.s.fileOfRole(k.Name) != "" {
		return nil
	}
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
	case slices.Contains(strings.Fields("cmnd stat tele tasmota homeassistant esphome zigbee2mqtt devices myelin"), user):
		prefix = "%u/"
	case user == "tasmotas" || strings.HasSuffix(user, "_fb"): // all Tasmota devices, and the fallback topic of one
		prefix = "cmnd/%u/"
	default:
		return false
	}
	return slices.ContainsFunc(acl.RulesOf(r), func(x acl.Rule) bool {
		return x.Allow && slices.ContainsFunc(x.Topics, func(t string) bool { return strings.HasPrefix(t, prefix) })
	})
}
