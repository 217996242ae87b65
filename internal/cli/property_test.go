package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/packet"
)

// TestFoldProperties checks that the words of a -D are joined, and that values which look like -D are unchanged.
func TestFoldProperties(t *testing.T) {
	c := pubCommand(Process{})
	f := func(in string, want ...string) {
		t.Helper()
		got := foldProperties(c, strings.Fields(in))
		for i := range got {
			got[i] = strings.ReplaceAll(got[i], propertySep, "/")
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", in, got, want)
		}
	}
	f("")
	f("-t a -m b", "-t", "a", "-m", "b")
	f("-D publish content-type x -m b", "-D", "publish/content-type/x", "-m", "b")
	f("--property publish user-property k -5 -r", "--property", "publish/user-property/k/-5", "-r")
	f("-rD publish content-type x", "-rD", "publish/content-type/x")
	f("-m -D -t a", "-m", "-D", "-t", "a")
	f("--message -D publish", "--message", "-D", "publish")
	f("-mD publish", "-mD", "publish")
	f("--message=-D x", "--message=-D", "x")
	f("-- -D a b c", "--", "-D", "a", "b", "c")
	f("-D", "-D")
	f("-D publish", "-D", "publish")
	f("-D publish user-property k", "-D", "publish/user-property/k")
	f("-r -Z -D publish content-type x", "-r", "-Z", "-D", "publish/content-type/x")
}

// TestProperties checks that each -D has the same effect as its long flag.
func TestProperties(t *testing.T) {
	x, o := optionsOf(t, nil,
		"-t", "a", "-n", "--will-topic", "w", "--will-content-type", "old", "--will-user-property", "u=1",
		"-D", "publish", "content-type", "text/plain", "-D", "publish", "response-topic", "r", "-D", "publish", "correlation-data", "",
		"-D", "publish", "message-expiry-interval", "0", "-D", "publish", "payload-format-indicator",
		"1", "-D", "publish", "user-property", "a b", "c d",
		"-D", "connect", "receive-maximum", "7", "-D", "connect", "maximum-packet-size", "1000",
		"-D", "connect", "topic-alias-maximum", "0",
		"-D", "connect", "session-expiry-interval", "90", "-D", "connect", "user-property", "k", "v",
		"-D", "will", "content-type", "new", "-D", "will", "will-delay-interval", "5", "-D", "will", "user-property", "u", "2",
	)
	if err := checkTopic(x.message.Topic, "--topic"); err != nil {
		t.Fatal(err)
	}
	want := client.Message{
		Topic: "a", ContentType: "text/plain", ResponseTopic: "r", Correlation: []byte{}, HasExpiry: true,
		PayloadFormat: 1, User: []packet.UserProperty{{Key: "a b", Value: "c d"}},
	}
	same(t, "message", x.message, want)
	same(t, "will", *o.Will, packet.Will{
		Message: packet.Message{
			Topic: "w", Payload: []byte{}, ContentType: "new", User: []packet.UserProperty{{Key: "u", Value: "1"}, {Key: "u", Value: "2"}},
		}, Delay: 5,
	})
	same(t, "user", o.User, []packet.UserProperty{{Key: "k", Value: "v"}})
	if o.ReceiveMaximum != 7 || o.MaxPacket != 1000 || o.TopicAliasMaximum != -1 || o.SessionExpiry.Seconds() != 90 {
		t.Errorf("got %+v, want ReceiveMaximum 7, MaxPacket 1000, TopicAliasMaximum -1 and SessionExpiry 90s", o)
	}

	f := func(want string, args ...string) {
		t.Helper()
		x, err := filled(nil, append([]string{"-t", "a", "-n"}, args...)...)
		if err == nil {
			_, err = x.options()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", args, err, want)
		}
	}
	f("expected a command, a property and its value", "-D", "publish", "content-type")
	f("expected a name and a value after user-property", "-D", "publish", "user-property", "k")
	f(`no property "colour" of publish`, "-D", "publish", "colour", "red")
	f(`cannot set properties for "subscribe"`, "-D", "subscribe", "user-property", "k", "v")
	f("receive-maximum of connect: expected a number from 0 to 65535", "-D", "connect", "receive-maximum", "65536")
	f("the will has no topic", "-D", "will", "content-type", "x")
}

// TestEmptyPropertyOverridesFlag checks that the will follows the same rule as the message.
func TestEmptyPropertyOverridesFlag(t *testing.T) {
	x, o := optionsOf(t, nil, "--content-type", "a", "--will-topic", "w", "--will-content-type", "a", "--will-delay", "5",
		"-D", "publish", "content-type", "", "-D", "will", "content-type", "", "-D", "will", "will-delay-interval", "0")
	if x.message.ContentType != "" || o.Will.ContentType != "" || o.Will.Delay != 0 {
		t.Errorf("message %+v, will %+v", x.message, o.Will)
	}
}
