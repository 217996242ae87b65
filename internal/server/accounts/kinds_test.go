package accounts

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/access/identity"
)

func (k kept) settings(name string) Settings {
	u := k.Table().User(name)
	kind, err := FindKind(u.Kind)
	k.must(err)
	return kind.Settings(Login{User: name, ClientID: u.ClientID, Reach: Reach{PlainPort: 1883}})
}

func TestTopicsOfKinds(t *testing.T) {
	k := open(t, "")
	for _, kind := range Kinds() {
		k.must(k.user("my-"+kind.Name, kind.Name, Fields{}))
		reads := map[bool]string{true: "yes", false: "no"}[kind.Name == "app" || kind.Name == "home-assistant"]
		k.may("my-"+kind.Name+" subscribe $SYS/clients/a "+reads, "my-"+kind.Name+" subscribe # "+reads,
			"my-"+kind.Name+" publish $SYS/clients/a no")
	}
	k.may("my-app publish cmnd/my-tasmota/POWER yes", "my-shelly publish shellies/my-shelly/online yes",
		"my-shelly subscribe my-shelly/rpc yes", "my-shelly subscribe shellies/command yes", "my-shelly publish shellies/announce yes",
		"my-shelly publish shellies/command no", "my-shelly publish shellies/next/rpc no", "my-shelly publish next/rpc no")
	for name, kind := range map[string]string{
		"shellies": "shelly", "command": "shelly", "announce": "shelly", "a/b": "shelly", "a b": "esphome",
		"a;Reset": "tasmota", "tasmota:my-tasmota": "tasmota",
	} {
		if err := k.user(name, kind, Fields{}); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s as %s: got %v, want a refusal", name, kind, err)
		}
	}
}

// Tasmota restores its default topic if Topic equals the client identifier with which it has started.
func TestTasmotaLineCanBeRepeated(t *testing.T) {
	k := open(t, "")
	for name, bound := range map[string]string{"lamp": "", "plug": "DVES_1", "fan": "fan", "pump": "a;b"} {
		k.must(k.user(name, "tasmota", Fields{ClientID: &bound}))
		s := k.settings(name)
		set := map[string]string{}
		for command := range strings.SplitSeq(s.Text, "; ") {
			key, value, _ := strings.Cut(command, " ")
			set[key] = value
		}
		client := set["MqttClient"]
		if set["Topic"] != name || client == name || set["FullTopic"] != "%prefix%/%topic%/" {
			t.Errorf("%s gets %q, want its name as Topic, a different MqttClient and the default FullTopic", name, s.Text)
		}
		if bound != "" && client != bound && !strings.Contains(fmt.Sprint(s.Notes), "--client-id "+client) {
			t.Errorf("%s cannot connect as %s, and the notes are %q", name, client, s.Notes)
		}
		if fallback := "cmnd/" + client + "_fb/#"; !strings.Contains(fmt.Sprint(s.Notes), "user allow "+name+" subscribe '"+fallback+"'") {
			k.may(name + " subscribe " + fallback + " yes")
		}
		k.may(name+" subscribe cmnd/"+name+"_fb/# yes", name+" subscribe cmnd/c_fb/# no")
	}
}

func TestAScopeReachesNoFallbackTopicOfOthers(t *testing.T) {
	k := open(t, "")
	k.must(cmp.Or(k.user("lamp", "tasmota", Fields{}), k.user("plug", "tasmota", Fields{ClientID: new("DVES_1")})))
	shop := Actor{Name: "shop", Scope: &identity.Scope{Users: []string{"dev-*"}, Grants: []string{"tasmota"}}}
	for i, client := range []string{"tasmota:lamp", "lamp", "DVES_1"} {
		for j, f := range []Fields{{ClientID: &client}, {Attributes: []string{"user.client_id=" + client}}} {
			name := fmt.Sprintf("dev-%d-%d", i, j)
			_, err := k.AddUser(t.Context(), shop, name, "tasmota", "", f)
			k.must(err)
			k.may(name + " subscribe cmnd/" + client + "_fb/# no")
		}
	}
}

// With name_add_mac_suffix, ESPHome's default topic for the will lacks the suffix.
func TestESPHomeKeepsItsWillBelowItsName(t *testing.T) {
	k := open(t, "")
	k.must(k.user("porch-a1b2c3", "esphome", Fields{}))
	s := k.settings("porch-a1b2c3")
	if !strings.Contains(s.Text, "\n  topic_prefix: \"porch-a1b2c3\"\n") || !strings.Contains(fmt.Sprint(s.Notes), "api:") {
		t.Errorf("got %+v, want a topic_prefix and a warning of api:", s)
	}
}

func TestFormerRolesAreRenewedUnlessEdited(t *testing.T) {
	k := open(t, "")
	former := `{"role":"home-assistant","rules":[{"allow":"both","topics":["#"]}]}
{"role":"tasmota","rules":[{"allow":"publish","topics":["tele/%u/#","stat/%u/#","cmnd/%u/#","tasmota/discovery/+/+"]},` +
		`{"allow":"subscribe","topics":["cmnd/%u/#","cmnd/%u_fb/#","cmnd/tasmotas/#"]}]}
{"user":"Porch.1","roles":["esphome"],"kind":"esphome"}
{"user":"lamp","roles":["tasmota"],"kind":"tasmota"}`
	_, err := k.Import(t.Context(), Actor{}, []byte(former), ImportOptions{})
	k.must(err)
	k.may("lamp subscribe cmnd/tasmota:lamp_fb/# no", "Porch.1 publish Porch.1/status yes")
	_, err = k.NewPassword(t.Context(), Actor{}, "lamp", "", false)
	k.must(cmp.Or(err, k.user("hass", "home-assistant", Fields{})))
	k.may("lamp subscribe cmnd/tasmota:lamp_fb/# yes", "lamp subscribe cmnd/lamp_fb/# yes", "hass subscribe $SYS/# yes")

	k.must(cmp.Or(k.role("home-assistant", `[{allow: both, topics: ["home/#"]}]`), k.user("second", "home-assistant", Fields{})))
	k.may("second subscribe $SYS/# no")
}

func TestAllowTakesWildcardsForPublishing(t *testing.T) {
	k := open(t, `rules: [{deny: both, topics: ["a/secret/#"]}, {allow: subscribe, topics: [news]}]`)
	allow := func(filter string) error {
		_, _, err := k.Allow(t.Context(), Actor{}, "ada", true, filter, false)
		return err
	}
	k.must(cmp.Or(k.user("ada", "other", Fields{}), allow("a/#"), allow("b/+/c"), allow("a/+")))
	k.may("ada publish a/b/c yes", "ada publish b/1/c yes", "ada publish b/1/d no", "ada publish a/secret/x no", "ada subscribe a/b no")
	for filter, want := range map[string]error{"a/secret/+": ErrConflict, "c/#/d": ErrInvalid, "$share/g/c": ErrInvalid} {
		if err := allow(filter); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", filter, err, want)
		}
	}
	const want = "{[devices/ada/# a/# b/+/c] [news devices/ada/#] [a/secret/#]}"
	if got := fmt.Sprint(k.TopicsOf(k.Table().User("ada"))); got != want {
		t.Errorf("the topics are %s, want %s", got, want)
	}
}

// A Shelly of the first generation with a prefix of 36 characters publishes to onl in place of online.
func TestShellyWarnsOfALongPrefix(t *testing.T) {
	kind, _ := FindKind("shelly")
	for _, x := range []struct {
		length      int
		plain, want bool
	}{{31, true, false}, {32, true, true}, {36, true, true}, {36, false, false}} {
		s := kind.Settings(Login{Reach: Reach{TLSPort: 8883, PlainPort: 1883}, User: strings.Repeat("a", x.length), Plain: x.plain})
		if strings.Contains(fmt.Sprint(s.Notes), "truncates topics") != x.want {
			t.Errorf("%+v: got the notes %q", x, s.Notes)
		}
	}
}

func TestShellyIsAskedForStatusUpdates(t *testing.T) {
	kind, _ := FindKind("shelly")
	s := kind.Settings(Login{Reach: Reach{TLSPort: 8883}, User: "blind"})
	if !strings.Contains(s.Text, "Generic status update over MQTT") {
		t.Errorf("got the settings %q, want them to turn on status updates", s.Text)
	}
}

func TestZigbee2MQTTSaysWhatASecondOneNeeds(t *testing.T) {
	k := open(t, "")
	k.must(k.user("garage", "zigbee2mqtt", Fields{}))
	notes := fmt.Sprint(k.settings("garage").Notes)
	if !strings.Contains(notes, "base_topic") || !strings.Contains(notes, "user allow garage publish") {
		t.Errorf("got %s, want a note about another base_topic", notes)
	}
}

func TestZigbee2MQTTChecksAvailability(t *testing.T) {
	k := open(t, "")
	k.must(k.user("zigbee", "zigbee2mqtt", Fields{}))
	if text := k.settings("zigbee").Text; !strings.HasSuffix(text, "\navailability:\n  enabled: true\n") {
		t.Errorf("got %q, want settings that turn on availability", text)
	}
}

func TestReleasedNamesGetANote(t *testing.T) {
	k := open(t, "")
	k.must(cmp.Or(k.user("Porch", "esphome", Fields{}), k.user("1", "tasmota", Fields{}), k.user("porch", "esphome", Fields{})))
	_, err := k.Import(t.Context(), Actor{}, []byte("user,kind\nShed.1,esphome\n"), ImportOptions{})
	k.must(err)
	for name, want := range map[string]bool{"Porch": true, "1": true, "Shed.1": true, "porch": false} {
		if notes := k.settings(name).Notes; strings.Contains(fmt.Sprint(notes), "is not valid in some topics") != want {
			t.Errorf("%s: got the notes %q, want a note about the name to be %v", name, notes, want)
		}
	}
}

// TestALostRoleDoesNotBecomeThatOfAKind checks that a user with an undefined role gains no permissions from a kind of
// the same name. It covers every kind that was added after stored users were first released.
func TestALostRoleDoesNotBecomeThatOfAKind(t *testing.T) {
	originalKinds := []string{"tasmota", "esphome", "zigbee2mqtt", "home-assistant", "other"} // never add to this list
	for _, kind := range Kinds() {
		role := kind.Name
		if slices.Contains(originalKinds, role) {
			continue
		}
		k := open(t, "roles: ["+role+"]\nrules: [{allow: subscribe, roles: ["+role+"], topics: [news]}]")
		k.must(k.user("ada", "", Fields{Roles: []string{role}}))
		k.o.Rules.Set(nil, false)
		k.must(k.SetUser(t.Context(), Actor{}, "ada", 0, Fields{Plain: new(true)}))
		k.may("ada publish ada/x no")
		if err := k.user("bob", role, Fields{}); !errors.Is(err, ErrConflict) {
			t.Errorf("another user of the kind %s: got %v, want a conflict; add the kind to the check in addKindRole", role, err)
		}
		k.may("ada publish ada/x no")
	}
}
