package mosquitto

import (
	"slices"
	"strings"
	"testing"
)

func TestNotesFollowTheValue(t *testing.T) {
	const bridge = "connection b\naddress far\ntopic a\n"
	for text, want := range map[string]string{
		"websockets_headers_size 8192":              noSetting,
		"websockets_headers_size 8193":              "431",
		"packet_buffer_size 16384":                  "431",
		"set_tcp_nodelay true":                      noSetting,
		"set_tcp_nodelay false":                     "Nagle",
		"allow_duplicate_messages false":            noSetting,
		"allow_duplicate_messages true":             "one copy",
		"upgrade_outgoing_qos false":                noSetting,
		"upgrade_outgoing_qos true":                 "forbids",
		"log_timestamp false":                       "omit timestamps",
		"pid_file /run/m.pid":                       "no such file",
		"autosave_interval 1800":                    "`durability`",
		"max_inflight_bytes 100":                    "1024, the nearest",
		"max_qos 2":                                 noSetting,
		"max_qos 1":                                 "not limited",
		bridge + "bridge_attempt_unsubscribe false": "no such setting",
	} {
		lines, err := parse("a.conf", []byte("listener 1883\nallow_anonymous true\n"+text))
		if err != nil {
			t.Fatal(err)
		}
		r, err := translate("a.conf", lines, Options{})
		if err != nil || !slices.ContainsFunc(r.Notes, func(n Note) bool { return strings.Contains(n.Do, want) }) {
			t.Errorf("%s: got %v and %v, want a note with %q", text, r.Notes, err, want)
		}
	}
}
