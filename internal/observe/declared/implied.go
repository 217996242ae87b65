package declared

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Some values report a hazard, although their declaration does not make them a detector. Each gets a detector beside
// it. The value itself stays as it is, because a detector has another field, and stored rules name the value's field.

// zwaveStatus matches the topic or the discovery topic of a status of Z-Wave's Notification command class. Z-Wave JS UI
// declares a status with more than two states as a plain sensor.
var zwaveStatus = regexp.MustCompile(`(?i)[/_](?:(smoke|co|water)_alarm[/_]sensor|(combustible|toxic)_gas)_status`)

// zwaveHazards has the class of each status, and the two events that report its hazard. The event 0 ends them.
var zwaveHazards = map[string]struct{ class, events string }{
	"smoke":       {"smoke", "1: 'ON', 2: 'ON'"},
	"co":          {"carbon_monoxide", "1: 'ON', 2: 'ON'"},
	"water":       {"moisture", "1: 'ON', 2: 'ON'"},
	"combustible": {"gas", "1: 'ON', 2: 'ON'"},
	"toxic":       {"gas", "3: 'ON', 4: 'ON'"},
}

// zwaveAlarms is like alarmObjects, for the detectors of Z-Wave's older Alarm Sensor command class.
var zwaveAlarms = map[string]string{
	"event_smoke problem": "smoke", "event_co problem": "carbon_monoxide", "event_water_leak problem": "moisture",
}

// endpointSuffix matches the number that Z-Wave JS UI appends to the name of a value on a further endpoint.
var endpointSuffix = regexp.MustCompile(`_\d+$`)

// addImpliedDetectors adds the detectors that d lacks.
func (d *Declaration) addImpliedDetectors() {
	ids := map[string]bool{}
	for _, e := range d.Entities {
		ids[e.ID] = true
	}
	for _, e := range d.Entities {
		if x := d.impliedDetector(e); x != nil && !ids[x.ID] {
			d.Entities = append(d.Entities, x)
		}
	}
}

// impliedDetector returns the detector for a value, or nil.
func (d *Declaration) impliedDetector(e *Entity) *Entity {
	x := *e
	x.Class = strings.ToLower(e.Class)
	switch e.Component {
	case "binary_sensor":
		switch named := d.classByName(x.Class); {
		case named != "":
			x.Class = named
			x.Name = titleOf(named)
		case x.Class != e.Class && binaryKinds[x.Class] != "": // earlier releases have stored the class as it was sent
			x.Name += " alarm"
		default:
			return nil
		}
	case "sensor":
		found := zwaveStatus.FindStringSubmatch(e.Topic + " " + d.Topic)
		if found == nil {
			return nil
		}
		hazard := zwaveHazards[strings.ToLower(found[1]+found[2])]
		x.Source = Source{
			Component: "binary_sensor", Topic: e.Topic, On: "ON", Off: "OFF",
			Template: "{{ {0: 'OFF', " + hazard.events + "}[value_json.value | default(value_json)] }}",
		}
		x.Class = hazard.class
		x.Name = titleOf(hazard.class)
	default:
		return nil
	}
	x.ID += " detector"
	x.Implied = true
	x.Availability = slices.Clone(e.Availability)
	return &x
}

// classByName returns the class of the hazard that the name of a binary sensor with a declared class implies, or "".
func (d *Declaration) classByName(class string) string {
	if !strings.HasPrefix(d.Topic, Prefix+"binary_sensor/") { // the topic of a whole device names no value
		return ""
	}
	object := endpointSuffix.ReplaceAllString(path.Base(path.Dir(d.Topic)), "")
	key := objectKey(object, class)
	return cmp.Or(alarmObjects[key], zwaveAlarms[key])
}
