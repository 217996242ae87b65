package reading

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/base/phrase"
)

// stateWords has the words for on and off, by device class.
var stateWords = map[string][2]string{
	"door": {"open", "closed"}, "garage_door": {"open", "closed"}, "opening": {"open", "closed"}, "window": {"open", "closed"},
	"smoke": {"detected", "clear"}, "gas": {"detected", "clear"}, "carbon_monoxide": {"detected", "clear"},
	"motion": {"detected", "clear"}, "occupancy": {"detected", "clear"}, "moisture": {"wet", "dry"}, "battery": {"low", "normal"},
	"connectivity": {"connected", "disconnected"}, "lock": {"unlocked", "locked"}, "problem": {"problem", "ok"},
}

// StateWord returns what on or off stands for in a device class, such as open in the class door, or "".
func StateWord(class string, isOn bool) string {
	if isOn {
		return stateWords[class][0]
	}
	return stateWords[class][1]
}

// ZigbeeMeaning returns what true or false stands for in a field of zigbee2mqtt, or "".
func ZigbeeMeaning(field, text string) string {
	switch {
	case text != "true" && text != "false":
	case field == "contact":
		return StateWord("door", text == "false")
	case field == "occupancy" || field == "presence":
		return StateWord("occupancy", text == "true")
	}
	return ""
}

// Meaning returns what the value of a detector, a battery warning or a relay stands for, such as dry, or "".
func (r *Reading) Meaning() string {
	switch d := r.Detection(); {
	case r.Name() == "battery_low":
		return map[string]string{"true": "low", "false": "normal"}[r.Text]
	case r.Name() == "output": // of a Shelly
		return map[string]string{"true": "on", "false": "off"}[r.Text]
	case d != Calm && d != Alarm:
		return ""
	case r.Hazard() == Leak:
		return StateWord("moisture", d == Alarm)
	default:
		return StateWord("smoke", d == Alarm)
	}
}

// plainWords replaces names and words that are abbreviated, or would lose their capitals.
var plainWords = map[string]string{
	"water_leak": "leak", "flood": "leak", "battery_low": "battery", "linkquality": "link quality", "apower": "power",
	"tc": "temperature", "tf": "temperature", "rh": "humidity", "co": "CO", "co2": "CO2", "pm25": "PM2.5", "rssi": "RSSI",
	"ac": "AC", "kwh": "kWh",
}

var (
	separators      = strings.NewReplacer("_", " ", "-", " ")
	camelCase       = regexp.MustCompile(`(\p{Ll}{2})(\p{Lu}\p{Ll})`)
	hasInnerCapital = regexp.MustCompile(`^\p{Ll}\p{Lu}`) // as in pH and kWh
)

// fillerWords say nothing about a value that its device class does not say.
var fillerWords = strings.Fields("air alarm sensor simple state status value")

// fillerOfClass has the words that say nothing in one device class only. The level of a tank is not just a distance.
var fillerOfClass = map[string]string{"battery": "level", "carbon_monoxide": "co"}

// ReadableName returns the label of a value, without the name of its device. The device class, which may be "",
// replaces a name that adds nothing to it, or that only appends a few letters to the name of the device.
func ReadableName(device, name, class string) string {
	isAbbreviation := false
	if n := len(device) + 1; n > 1 && len(name) > n && strings.EqualFold(separators.Replace(name[:n]), separators.Replace(device+" ")) {
		name = name[n:]
		isAbbreviation = len(name) <= 3 && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
	}
	addsToClass := slices.ContainsFunc(strings.Fields(strings.ToLower(separators.Replace(name))), func(word string) bool {
		isFiller := slices.Contains(fillerWords, word) || word == fillerOfClass[class]
		return !isFiller && !slices.Contains(strings.Split(class, "_"), word)
	})
	classNamesValue := class != "" && class != "enum" // enum is only a type
	if classNamesValue && (isAbbreviation || !addsToClass) {
		name = class
	}
	name = cmp.Or(plainWords[strings.ToLower(name)], name)
	words := strings.Fields(strings.ReplaceAll(camelCase.ReplaceAllString(name, "$1 $2"), "_", " "))
	for i, word := range words {
		words[i] = cmp.Or(plainWords[word], word)
	}
	label := cmp.Or(strings.Join(words, " "), name)
	if hasInnerCapital.MatchString(label) {
		return label
	}
	return phrase.Capitalize(label)
}
