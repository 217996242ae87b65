// Package refusal says in plain words why the broker has refused a connection. The page and `myelin ctl` use the same
// words. Logs and packets keep the reason code.
package refusal

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/myelin-mqtt/myelin/packet"
)

// Text returns the words for a refusal. reason is the name of its code, and detail the text that the broker has
// recorded. will is the topic of the client's last will, if that was the cause.
func Text(reason, detail string) (text, will string) {
	if rest, ok := strings.CutPrefix(detail, "will to \""); ok {
		quoted, _ := strconv.QuotedPrefix("\"" + rest) // a long one was cut, and stays unknown
		will, _ = strconv.Unquote(quoted)
		return "the topic of its last will is not allowed", will
	}
	if reason == packet.BadUserNameOrPassword.String() {
		return "wrong user name or password", ""
	}
	return cmp.Or(detail, reason), ""
}
