package declared

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/payload/zwave"
)

// Some values report a hazard, although their declaration does not make them a detector. Each gets a detector beside
// it. The value itself stays as it is, because a detector has another field, and stored rules name the value's field.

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
		hazard, ok := zwave.HazardOf(e.Topic, d.Topic)
		if !ok {
			return nil
		}
		states := fmt.Sprintf("{0: 'OFF', %d: 'ON', %d: 'ON'}", hazard.Events[0], hazard.Events[1])
		x.Source = Source{
			Component: "binary_sensor", Topic: e.Topic, On: "ON", Off: "OFF",
			Template: "{{ " + states + "[value_json.value | default(value_json)] }}",
		}
		x.Class = hazard.Class
		x.Name = titleOf(hazard.Class)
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
	object := zwave.TrimEndpoint(path.Base(path.Dir(d.Topic)))
	key := objectKey(object, class)
	return cmp.Or(alarmObjects[key], zwave.AlarmClass(key))
}
