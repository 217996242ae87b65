package mosquittotools

import (
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestFormat expects the output of mosquitto_sub 2.0.11. test/interop compares with the tool itself.
func TestFormat(t *testing.T) {
	m := &client.Received{
		Message: client.Message{
			Topic: "home/door", Payload: []byte("hello"), QoS: 1, Retain: true, ContentType: "text/plain", Expiry: 9, HasExpiry: true,
			User: []packet.UserProperty{{Key: "a", Value: "b c"}, {Key: "d", Value: "e"}},
		},
		PacketID: 7, At: time.Date(2026, 12, 22, 21, 5, 9, 12345678, time.FixedZone("", 3600)),
	}
	for format, want := range map[string]string{
		"%t|%p|%q|%r|%m|%l|%x|%X|%%":    "home/door|hello|1|1|7|5|68656c6c6f|68656C6C6F|%",
		"[%8p][%-8p][%08p][%3p][%.2p]":  "[   hello][hello   ][000hello][hel][hello]",
		"[%12x][%04x][%-12X]":           "[        6865][6865][6865        ]",
		"[%12t][%-12t][%012t][%.4t]":    "[   home/door][home/door   ][   home/door][home]",
		"[%3l][%-3l][%03l][%03q][%03r]": "[  5][5  ][005][1][1]",
		"%C|%E|%P|%D|%R|%S|%A|%F":       "text/plain|9|a:b c d:e|||||",
		"[%3E][%03S][%-3A][%05R][%3F]":  "[  9][000][   ][][   ]",
		"%I %U @Y-@m-@d @H:@M:@S.@N @@": "2026-12-22T21:05:09+0100 1797969909.012345678 2026-12-22 21:05:09.012345678 @",
		"@%|@Q":                         "%|%Q",
		`\\|\0|\a|\e|\n|\r|\t|\v`:       "\\|\x00|\a|\x1b|\n|\r|\t|\v",
		"a %J b":                        "a  b",
		"%j": `{"tst":"2026-12-22T21:05:09.012345Z+0100","topic":"home/door",` +
			`"qos":1,"retain":1,"payloadlen":5,"mid":7,"properties":{"content-type":"text/plain",` +
			`"user-properties":{"a":"b c","d":"e"},"message-expiry-interval":9},"payload":"hello"}`,
	} {
		f, err := parseFormat(format)
		if err != nil {
			t.Errorf("%s: %v", format, err)
			continue
		}
		if got, _ := f.append(nil, m, false, false); string(got) != want {
			t.Errorf("%s:\ngot  %q\nwant %q", format, got, want)
		}
	}
	for _, format := range []string{"%", "%z", "%5", "%-", `\`, `\z`, "@"} {
		if f, err := parseFormat(format); err == nil {
			t.Errorf("parseFormat(%q) = %+v, want an error", format, f)
		}
	}
}

func TestParsedPayload(t *testing.T) {
	m := &client.Received{
		Message: client.Message{
			Topic: "a", Payload: []byte(` {"b": [1, 27.0, 1e3, 0.1, 1e20, 3.141592653589793], "c": {}, "a": ["\u00e4\/\n", null, true]} `),
		},
	}
	v, ok := describeMessage(m, true)
	if !ok {
		t.Fatal("it is JSON")
	}
	payload := v.members[len(v.members)-1]
	if got, want := string(payload.append(nil, false, 0)),
		`{"b":[1,27,1000,0.1,1e+20,3.1415926535897931],"c":{},"a":["ä/\n",null,true]}`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	const pretty = "{\n\t\"b\":\t[1, 27, 1000, 0.1, 1e+20, 3.1415926535897931],\n\t\"c\":\t{\n\t},\n\t\"a\":\t[\"ä/\\n\", null, true]\n}"
	if got := string(payload.append(nil, true, 0)); got != pretty {
		t.Errorf("got  %q\nwant %q", got, pretty)
	}
	for _, text := range []string{"hello", "{", "1 2"} {
		m.Payload = []byte(text)
		if _, ok := describeMessage(m, true); ok {
			t.Errorf("%s is JSON", text)
		}
	}
}

func TestControlCharactersOnATerminal(t *testing.T) {
	f, err := parseFormat(`\e[1m%p`)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		terminal, formatted bool
		want                string
	}{{false, false, "\x1b[2J\n"}, {true, false, `\x1b[2J` + "\n"}, {true, true, "\x1b[1m" + `\x1b[2J` + "\n"}} {
		var got strings.Builder
		x := &tool{settings: &settings{}, out: &output{to: &got}, terminal: c.terminal}
		x.format = f
		x.formatted = c.formatted
		m := &client.Received{}
		m.Payload = []byte("\x1b[2J")
		if err := x.printMessage(m); err != nil || got.String() != c.want {
			t.Errorf("%+v: got %q, %v", c, got.String(), err)
		}
	}
}
