package declared

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
	"github.com/myelin-mqtt/myelin/internal/payload/jinja"
	"github.com/myelin-mqtt/myelin/internal/payload/reading"
	"github.com/myelin-mqtt/myelin/topic"
)

// Prefix begins the topic of each declaration.
const Prefix = "homeassistant/"

// The limits of one declaration.
const (
	maxDeclaration = 256 << 10
	maxComponents  = 2048
	maxTopic       = 1024
	maxListed      = 16 // identifiers, or sources of availability
	maxName        = 100
	maxText        = 256
)

var (
	errTooLarge  = fmt.Errorf("the message exceeds %d KiB or %d components", maxDeclaration>>10, maxComponents)
	errNoObject  = errors.New("the payload is not a JSON object")
	errMigration = errors.New("the discovery message is moving to another topic")
)

// IsTopic reports whether a topic has the form PREFIX/COMPONENT/[NODE/]OBJECT/config.
func IsTopic(name string) bool {
	if !strings.HasPrefix(name, Prefix) || !strings.HasSuffix(name, "/config") || len(name) > maxTopic {
		return false
	}
	return topic.Depth(name) == 4 || topic.Depth(name) == 5
}

// options is a JSON object. Its methods take the name of an option, and then its abbreviation.
type options map[string]any

func (o options) get(names ...string) any {
	for _, name := range names {
		if v := o[name]; v != nil {
			return v
		}
	}
	return nil
}

func objectOf(v any) options {
	object, _ := v.(map[string]any)
	return object
}

// listOf takes a single value for a list of one.
func listOf(v any) []any {
	if list, ok := v.([]any); ok || v == nil {
		return list[:min(len(list), maxListed)]
	}
	return []any{v}
}

// textOf formats a value as a template would.
func textOf(v any, limit int) string {
	text := ""
	switch v := v.(type) {
	case string:
		text = v
	case json.Number:
		text = string(v)
	case bool:
		text = "False"
		if v {
			text = "True"
		}
	}
	if len(text) > limit {
		return strings.Clone(phrase.Shorten(text, limit))
	}
	return text
}

func (o options) text(names ...string) string { return textOf(o.get(names...), maxText) }

func (o options) seconds(names ...string) int {
	n, _ := strconv.ParseFloat(o.text(names...), 64) // 0 if it is no number
	if n >= 0 && n <= math.MaxInt32 {
		return int(n)
	}
	return 0
}

func (o options) name() string { return strings.TrimSpace(textOf(o.get("name"), maxName)) }

func (o options) template(names ...string) string {
	source, _ := o.get(names...).(string)
	if len(source) > jinja.MaxSource {
		return "{% too long %}"
	}
	return source
}

// topic returns a topic with base in place of ~, or "" if that is no valid topic.
func (o options) topic(base string, names ...string) string {
	name, _ := o.get(names...).(string)
	if len(name) > maxTopic {
		return ""
	}
	if rest, ok := strings.CutPrefix(name, "~"); ok && base != "" {
		name = base + rest
	} else if rest, ok := strings.CutSuffix(name, "~"); ok && base != "" {
		name = rest + base
	}
	if _, err := topic.ParseFilter(name); err != nil || name[0] == '$' || strings.Contains(name, "#") {
		return ""
	}
	return name
}

// parse reads the message on a topic for which IsTopic holds. It keeps only the options that it uses, because others
// may be secret.
func parse(name string, payload []byte) (*Declaration, error) {
	if len(payload) == 0 {
		return new(Declaration), nil
	}
	if len(payload) > maxDeclaration {
		return nil, errTooLarge
	}
	var o options
	decoder := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(payload, []byte("\ufeff"))))
	decoder.UseNumber()
	if decoder.Decode(&o) != nil || o == nil {
		return nil, errNoObject
	}
	if o.get("migrate_discovery", "migr_discvry") == true {
		return nil, errMigration
	}
	d := &Declaration{Topic: strings.Clone(name), About: parseDevice(objectOf(o.get("device", "dev")))}
	levels := strings.Split(d.Topic, "/")
	if levels[1] != "device" {
		d.add(levels[1], levels[len(levels)-2], o, nil)
		return d, nil
	}
	components := objectOf(o.get("components", "cmps"))
	if len(components) > maxComponents {
		return nil, errTooLarge
	}
	for _, object := range slices.Sorted(maps.Keys(components)) {
		if c := objectOf(components[object]); len(c) > 1 { // the platform alone removes it
			d.add(c.text("platform", "p"), textOf(object, maxName), c, o)
		}
	}
	return d, nil
}

func parseDevice(o options) About {
	a := About{Name: o.name(), Via: o.text("via_device")}
	a.Model = textOf(strings.TrimSpace(o.text("manufacturer", "mf")+" "+o.text("model", "mdl")), maxName)
	for _, v := range listOf(o.get("identifiers", "ids")) {
		if id := textOf(v, maxText); id != "" {
			a.IDs = append(a.IDs, id)
		}
	}
	for _, v := range listOf(o.get("connections", "cns")) {
		if pair := listOf(v); len(pair) == 2 && textOf(pair[1], maxName) != "" {
			a.IDs = append(a.IDs, strings.ToLower(textOf(pair[0], maxName)+" "+textOf(pair[1], maxName)))
		}
	}
	return a
}

// sharedOptions pass from a device to each component that has none of the same line.
var sharedOptions = [][]string{
	{"~"},
	{"state_topic", "stat_t"},
	{"availability", "avty", "availability_topic", "avty_t"},
	{"availability_template", "avty_tpl"},
	{"availability_mode", "avty_mode"},
	{"payload_available", "pl_avail"},
	{"payload_not_available", "pl_not_avail"},
}

// alarmObjects has the class of a binary sensor whose declaration names no hazard, by its exact identifier in the
// topic and its declared class. A rule for all detectors must not miss these.
var alarmObjects = map[string]string{
	"smoke_alarm": "smoke", "co_alarm": "carbon_monoxide", "co safety": "carbon_monoxide",
	"gas_alarm": "gas", "combustible_gas_status": "gas", "toxic_gas_status": "gas",
}

func objectKey(object, class string) string {
	return strings.TrimSpace(strings.ToLower(object) + " " + class)
}

// add adds the values of one component. device has the options of a whole device, or is nil.
func (d *Declaration) add(component, object string, o, device options) {
	for _, names := range sharedOptions {
		if o.get(names...) != nil {
			continue
		}
		for _, name := range names {
			o[name] = device[name]
		}
	}
	e := Entity{
		ID: cmp.Or(o.text("unique_id", "uniq_id"), d.Topic+" "+object), Class: strings.ToLower(o.text("device_class", "dev_cla")),
		Unit: textOf(o.get("unit_of_measurement", "unit_of_meas"), reading.MaxUnit), Mode: o.text("availability_mode", "avty_mode"),
		Minor: o.text("entity_category", "ent_cat") != "" || strings.EqualFold(o.text("enabled_by_default", "en"), "false"),
	}
	e.Name = cmp.Or(o.name(), titleOf(e.Class), titleOf(object), "Value")
	if component == "binary_sensor" {
		e.Class = cmp.Or(alarmObjects[objectKey(object, e.Class)], e.Class)
	}
	e.Expiry = o.seconds("expire_after", "exp_aft")
	e.OffDelay = o.seconds("off_delay", "off_dly")
	if digits, err := strconv.ParseUint(o.text("suggested_display_precision", "sug_dsp_prc"), 10, 4); err == nil {
		e.Precision = new(int(digits))
	}
	for _, value := range o.values(component, e) {
		if value.Topic != "" {
			value.Availability = o.availability()
			value.Commanded = o.takesCommandsOn(value.Topic)
			d.Entities = append(d.Entities, &value)
		}
	}
}

// commandOptions has the long and short names of the options with a topic that sets a value.
var commandOptions = [][]string{
	{"command_topic", "cmd_t"}, {"set_position_topic", "set_pos_t"}, {"temperature_command_topic", "temp_cmd_t"},
}

func (o options) takesCommandsOn(topic string) bool {
	return slices.ContainsFunc(commandOptions, func(names []string) bool { return o.topic(o.text("~"), names...) == topic })
}

// titleOf turns carbon_monoxide into Carbon monoxide.
func titleOf(word string) string {
	word = textOf(strings.ReplaceAll(word, "_", " "), maxName)
	if word == "" || word[0] > 'z' {
		return word
	}
	return strings.ToUpper(word[:1]) + word[1:]
}

// values returns the values of a component. e has what is the same for all kinds of components.
func (o options) values(component string, e Entity) []Entity {
	e.Component = component
	e.Topic = o.topic(o.text("~"), "state_topic", "stat_t")
	e.Template = o.template("value_template", "val_tpl")
	switch component {
	case "sensor", "number", "select":
	case "binary_sensor", "light":
		e.On = cmp.Or(o.text("payload_on", "pl_on"), "ON")
		e.Off = cmp.Or(o.text("payload_off", "pl_off"), "OFF")
		e.Unit = ""
		if component == "light" {
			o.adaptLight(&e)
		}
	case "switch":
		e.On = cmp.Or(o.text("state_on", "stat_on", "payload_on", "pl_on"), "ON")
		e.Off = cmp.Or(o.text("state_off", "stat_off", "payload_off", "pl_off"), "OFF")
	case "lock":
		e.On = cmp.Or(o.text("state_locked", "stat_locked"), "LOCKED")
		e.Off = cmp.Or(o.text("state_unlocked", "stat_unlocked"), "UNLOCKED")
	case "cover":
		position := o.part(e, "position", "position_topic", "pos_t")
		position.Template = o.template("position_template", "pos_tpl")
		e.On = cmp.Or(o.text("state_open", "stat_open"), "open")
		e.Off = cmp.Or(o.text("state_closed", "stat_clsd"), "closed")
		return []Entity{e, position}
	case "climate":
		e.Name = o.name()
		e.Class = "temperature"
		e.Unit = map[string]string{"C": "°C", "F": "°F"}[o.text("temperature_unit", "temp_unit")]
		actual := o.part(e, "temperature", "current_temperature_topic", "curr_temp_t")
		actual.Template = cmp.Or(o.template("current_temperature_template", "curr_temp_tpl"), e.Template)
		target := o.part(e, "target", "temperature_state_topic", "temp_stat_t")
		target.Template = cmp.Or(o.template("temperature_state_template", "temp_stat_tpl"), e.Template)
		target.Class = ""
		return []Entity{actual, target}
	default:
		return nil
	}
	return []Entity{e}
}

func (o options) adaptLight(e *Entity) {
	switch o.text("schema") {
	case "json":
		e.Template = "{{ value_json.state }}"
		e.On = "ON"
		e.Off = "OFF"
	case "template":
		e.Template = o.template("state_template", "stat_tpl")
		e.On = On
		e.Off = Off
	default:
		e.Template = cmp.Or(o.template("state_value_template", "stat_val_tpl"), e.Template)
	}
}

// part returns one of several values of a component, on the topic of an option.
func (o options) part(e Entity, word string, option ...string) Entity {
	e.ID += " " + word
	if !strings.HasSuffix(strings.ToLower(e.Name), word) {
		e.Name = strings.TrimSpace(e.Name + " " + word)
	}
	if e.Name == word {
		e.Name = titleOf(word)
	}
	e.Topic = o.topic(o.text("~"), option...)
	return e
}

func (o options) availability() (all []*Entity) {
	add := func(from options, name, template string) {
		if name != "" {
			all = append(all, &Entity{Source: Source{
				Component: availability, Topic: name, Template: template, On: cmp.Or(from.text("payload_available", "pl_avail"), "online"),
				Off: cmp.Or(from.text("payload_not_available", "pl_not_avail"), "offline"),
			}})
		}
	}
	base := o.text("~")
	add(o, o.topic(base, "availability_topic", "avty_t"), o.template("availability_template", "avty_tpl"))
	for _, v := range listOf(o.get("availability", "avty")) {
		one := objectOf(v)
		add(one, one.topic(base, "topic", "t"), one.template("value_template", "val_tpl"))
	}
	return all
}
