package diagnose

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/topic"
)

// TestDistance checks how near a filter is to a topic, and what is said about it.
func TestDistance(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		filter, name string
		class        int
		wrong        string
	}{
		{"Home/+", "home/a", misspelt, "they differ in letter case"},
		{"/home/a", "home/a", misspelt, "an extra leading or trailing /"},
		{"home/a/", "home/a", misspelt, "an extra leading or trailing /"},
		{"/Home/#", "home/a", misspelt, "letter case, and one of them has an extra leading"},
		{"home//a", "home/a", misspelt, "// instead of /"},
		{"home/a", "home/a\u00a0", misspelt, "a space or an invisible character"},
		{"\ufeffhome/#", "home/a", misspelt, "a space or an invisible character"},
		{"'home/#'", "home/a", misspelt, "quotation marks"},
		{`home\a`, "home/a", misspelt, "only / separates levels"},
		{"living_room/+", "living-room/a", misspelt, "- where the other has _"},
		{"home/*", "home/a", misspelt, "* is not a wildcard"},
		{"home/sensor#", "home/sensor1", misspelt, "must each fill a whole level"},
		{"home/kitchn/+", "home/kitchen/a", misspelt, `the filter has "kitchn" where the topic has "kitchen"`},
		{"home/sesnor", "home/sensor", misspelt, `the filter has "sesnor"`},
		{"#", "$SYS/broker/uptime", related, "do not match topics that begin with $"},
		{"home/+", "home/a/b", related, "the topic has more levels"},
		{"home/+/+", "home/a", related, "the topic has fewer levels"},
		{"plug/STATE", "tele/plug/STATE", related, `the filter lacks the level "tele"`},
		{"tele/plug/STATE", "plug/STATE", related, `the topic lacks the level "tele"`},
		{"/plug/tele/STATE", "tele/plug/STATE", related, "a different order"},
		{"home/sensor1", "home/sensor2", 0, `the filter has "sensor1"`},
		{"home/door", "home/doom", 0, `the filter has "door"`},
		{"garden/a", "home/a", 0, `the filter has "garden"`},
	} {
		if topic.Match(x.filter, x.name) {
			t.Fatalf("%s matches %s, want a filter that does not match", x.filter, x.name)
		}
		near, wrong := distance(x.filter, x.name)
		if class := min(near/related*related, misspelt); class != x.class || !strings.Contains(wrong, x.wrong) {
			t.Errorf("%s and %s: got %d, %s; want %d, %s", x.filter, x.name, near, wrong, x.class, x.wrong)
		}
	}
}

// FuzzDistance checks that each pair that is alike has an explanation.
func FuzzDistance(f *testing.F) {
	f.Add("a/+/#", "/A/b")
	f.Add("#/", "$")
	f.Fuzz(func(t *testing.T, filter, name string) {
		if near, wrong := distance(filter, name); near > 0 && wrong == "" {
			t.Errorf("%q and %q: %d without a text", filter, name, near)
		}
	})
}
