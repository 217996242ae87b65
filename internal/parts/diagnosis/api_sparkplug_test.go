package diagnosis

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/test/apitest"
)

// TestSparkplugMessages takes names from the retained copy of a birth, and then from a long birth that comes later.
func TestSparkplugMessages(t *testing.T) {
	t.Parallel()
	const birth, data = "spBv1.0/g/NBIRTH/n", "spBv1.0/g/NDATA/n"
	naming := func(letter string) string { return "\x12\x09\x0a\x01" + letter + "\x10\x01\x20\x01\x50\x02" }
	w := newWorld(t)
	c := w.Connect("edge")
	list := func() []TopicMessage {
		return must[api.Page[TopicMessage]](w, "topic-messages", map[string]any{"topic": data}).Items
	}
	w.publish(c, "$sparkplug/certificates/"+birth, naming("a"), true)
	w.publish(c, data, "\x12\x05\x10\x01\x50\xff\x01", true)
	list()
	w.publish(c, birth, strings.Repeat("\x18\x00", 2000)+naming("b"), false)
	w.publish(c, data, "\x12\x04\x10\x01\x50\x07", false)
	apitest.Eventually(t, func() bool { return len(list()) == 2 })
	if all := list(); all[1].Sparkplug != `{"a":-1}` || all[0].Sparkplug != `{"b":7}` || all[1].Base64 == "" {
		t.Errorf("got %+v, want the metrics b=7 and then a=-1, with the payload in base64", all)
	}
	lines := must[api.Page[TopicField]](w, "topic-history", map[string]any{"filter": data}).Items
	if len(lines) != 1 || lines[0].Field != "b" || lines[0].Value != 7 {
		t.Errorf("got the numbers %+v", lines)
	}
}
