package diagnosis

import (
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/internal/forward"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/forwards"
)

func TestWhyOfRejectedMessages(t *testing.T) {
	t.Parallel()
	check := func(filter string, rejected int, gets, text string) {
		t.Helper()
		var d diagnose.Delivery
		var f forwards.Forward
		f.Rejected = rejected
		listed := make([]forward.Rejected, 1)
		listed[0].Message.Topic = "a/b"
		addRejected(&d, &f, listed, filter)
		if d.Gets != gets || !strings.Contains(d.Text(), text) {
			t.Errorf("%s: want %q with %q, got\n%s", filter, gets, text, d.Text())
		}
	}
	check("a/#", 1, "some", "dead-letter queue has 1 message")
	check("a/b", 5, "some", "at least 1 message")
	check("a/c", 5, "unknown", "5 messages on this or other topics")
	check("a/c", 1, "", "")
}
