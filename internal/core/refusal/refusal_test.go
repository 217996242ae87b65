package refusal

import (
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

func TestText(t *testing.T) {
	for _, c := range []struct {
		code               packet.Reason
		detail, text, will string
	}{
		{packet.NotAuthorized, `will to "a/\"b", by no rule`, "the topic of its last will is not allowed", `a/"b`},
		{packet.NotAuthorized, `will to "cut sho`, "the topic of its last will is not allowed", ""},
		{packet.BadUserNameOrPassword, "user name or password is wrong", "wrong user name or password", ""},
		{packet.ServerUnavailable, "not authenticated in time", "not authenticated in time", ""},
		{packet.ServerBusy, "", packet.ServerBusy.String(), ""},
	} {
		if text, will := Text(c.code.String(), c.detail); text != c.text || will != c.will {
			t.Errorf("%+v: got %q, %q", c, text, will)
		}
	}
}
