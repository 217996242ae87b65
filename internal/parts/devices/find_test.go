package devices

import "testing"

func TestListedNameComesBeforeClientID(t *testing.T) {
	r := &roster{others: map[string]int32{"zigbee:door": 1}}
	r.all = []entry{{name: "fan", source: fromUser}, {name: "door", source: fromZigbee}}
	r.all[0].ID = "door"
	for text, want := range map[string]string{"door": "zigbee:door", "client:door": "user:fan"} {
		if e := r.find(text, true); e == nil || e.id() != want {
			t.Errorf("%s: got %+v, want %s", text, e, want)
		}
	}
}
