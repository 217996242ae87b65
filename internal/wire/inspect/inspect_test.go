package inspect

import (
	"bytes"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/myelin-mqtt/myelin/internal/wire"
	"github.com/myelin-mqtt/myelin/internal/wire/capture"
	"github.com/myelin-mqtt/myelin/packet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// noon is when conversations of these tests begin.
var noon = time.Date(2026, 12, 23, 12, 0, 0, 0, time.Local)

// talk is a conversation that a test writes itself.
type talk struct {
	c  *wire.Conversation
	v  packet.Version
	at time.Time
}

func newTalk(o *wire.Options, v packet.Version) *talk {
	o.Note = func(*wire.Conversation, time.Time, string) {}
	c := wire.NewConversation(o, netip.MustParseAddrPort("192.0.2.7:4711"), netip.MustParseAddrPort("192.0.2.1:1884"))
	c.Number = 1
	return &talk{c, v, noon}
}

// say sends a packet a while after the last one.
func (t *talk) say(fromClient bool, after time.Duration, p packet.Packet) {
	t.at = t.at.Add(after)
	t.c.Feed(fromClient, t.at, p.Append(nil, t.v))
}

func message(topic string, o packet.PublishOpts) packet.Packet {
	p, _, err := packet.Parse(packet.AppendMessage(nil, &packet.Message{Topic: topic, Payload: []byte(`{"t": 21}`)}, packet.V5, o),
		0, packet.V5)
	if err != nil {
		panic(err)
	}
	return p
}

// TestSummary checks phases, exchanges, unanswered and repeated packets, and silences.
func TestSummary(t *testing.T) {
	var s Summaries
	var text string
	talk := newTalk(&wire.Options{
		Packet: s.Packet,
		End:    func(c *wire.Conversation) { text = s.End(c).Text() },
	}, packet.V5)
	const ms = time.Millisecond
	talk.say(true, 0, &packet.Connect{Version: 5, ClientID: "kitchen", KeepAlive: 10, RequestProblemInfo: true})
	talk.say(false, 5*ms, &packet.Connack{})
	talk.say(true, ms, &packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a"}}})
	talk.say(false, 2*ms, &packet.Suback{ID: 1, Codes: []packet.Reason{packet.NotAuthorized}})
	talk.say(true, ms, message("a", packet.PublishOpts{QoS: 2, ID: 7}))
	talk.say(false, 3*ms, &packet.Ack{Kind: packet.PUBREC, ID: 7})
	talk.say(true, 4*ms, &packet.Ack{Kind: packet.PUBREL, ID: 7})
	talk.say(false, 5*ms, &packet.Ack{Kind: packet.PUBCOMP, ID: 7})
	talk.say(true, ms, message("b", packet.PublishOpts{QoS: 1, ID: 8}))
	talk.say(true, 20*time.Second, message("b", packet.PublishOpts{QoS: 1, ID: 8, Dup: true}))
	talk.say(false, ms, message("c", packet.PublishOpts{QoS: 1, ID: 8}))
	talk.say(true, ms, &packet.Ack{Kind: packet.PUBACK, ID: 8})
	talk.say(true, ms, &packet.Pingreq{})
	talk.say(false, ms, &packet.Pingresp{})
	talk.say(true, ms, &packet.Pingreq{})
	talk.say(true, ms, &packet.Pingreq{})
	talk.c.Close(talk.at)
	want := `conversation 1: kitchen, 192.0.2.7:4711 -> 192.0.2.1:1884, MQTT 5.0
    began 2026-12-23 12:00:00.000000, lasted 20 s, still open at the end of the capture
    CONNACK after 5.00 ms
    client: 10 packets, 96 bytes; server: 6 packets, 38 bytes
    PUBLISH answered 2 times, after 6.50 ms on average, 12 ms at most
    PINGREQ answered after 1.00 ms
    -> SUBSCRIBE m1: SUBACK +2.00 ms Not authorized (0x87)
    -> PUBLISH m7 "a": PUBREC +3.00 ms, PUBREL +4.00 ms, PUBCOMP +5.00 ms
    <- PUBLISH m8 "c": PUBACK +1.00 ms
    sent again: -> PUBLISH m8 "b"
    without an answer since 12:00:00.022000: -> PUBLISH m8 "b"
    without an answer since 12:00:20.027000: -> PINGREQ
    without an answer since 12:00:20.028000: -> PINGREQ
    keep alive is 10 s, but the client sent nothing for 20 s starting at 12:00:00.022000
`
	if text != want {
		t.Errorf("got\n%s\nwant\n%s", text, want)
	}
	if len(s.conversations) != 0 {
		t.Error("the conversation stays in memory")
	}
}

// TestFilter: the variables of an expression.
func TestFilter(t *testing.T) {
	var found []*wire.Packet
	talk := newTalk(&wire.Options{Packet: func(x *wire.Packet) { found = append(found, x.Keep()) }}, packet.V5)
	talk.say(true, 0, &packet.Connect{Version: 5, ClientID: "kitchen", RequestProblemInfo: true})
	talk.say(false, 0, &packet.Connack{Code: packet.NotAuthorized})
	talk.say(true, 0, message("home/a", packet.PublishOpts{QoS: 1, ID: 7, Retain: true}))
	talk.say(true, 0, &packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a/#"}}})
	talk.c.Feed(true, noon, []byte{0x36, 0})
	for source, want := range map[string]string{
		`type == PUBLISH && topic startsWith "home/" && qos > 0`: "PUBLISH",
		`type in [CONNECT, SUBSCRIBE]`:                           "CONNECT SUBSCRIBE",
		`payload.t > 20`:                                         "PUBLISH",
		`text contains "21" and size == 9 and retain`:            "PUBLISH",
		`failed`:                             "CONNACK",
		`reason == 0x87 && from == "server"`: "CONNACK",
		`"a/#" in filters || id == 7`:        "PUBLISH SUBSCRIBE",
		`malformed`:                          "PUBLISH",
		`client == "kitchen" && length > 20`: "CONNECT PUBLISH",
		`address == "192.0.2.7:4711" && version == "5.0" && dup`: "",
	} {
		f, err := NewFilter(source)
		if err != nil {
			t.Errorf("%s: %v", source, err)
			continue
		}
		var got []string
		for _, x := range found {
			if f.Match(x) {
				got = append(got, x.Type().String())
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", source, got, want)
		}
	}
	if _, err := NewFilter("qos > 'a'"); err == nil {
		t.Error("an expression with the wrong types is accepted")
	}
}

// TestFollow: a client that gets its identifier from the server is followed from its CONNECT on.
func TestFollow(t *testing.T) {
	var got []string
	f := Follower{Client: "auto-1", Next: func(x *wire.Packet) error {
		got = append(got, Summary(x))
		return nil
	}}
	o := &wire.Options{Packet: func(x *wire.Packet) { _ = f.Packet(x) }, End: f.End}
	for _, id := range []string{"auto-1", "auto-2"} {
		talk := newTalk(o, packet.V5)
		talk.say(true, 0, &packet.Connect{Version: 5, RequestProblemInfo: true})
		talk.say(false, 0, &packet.Connack{AssignedClientID: id})
		talk.say(true, 0, message("a", packet.PublishOpts{Alias: 1}))
		talk.say(true, 0, message("a", packet.PublishOpts{Alias: 1, OmitTopic: true}))
		talk.c.Close(talk.at)
	}
	want := []string{
		`CONNECT 5.0 "" keep-alive 0 s`, `CONNACK Success (0x00) assigned "auto-1"`,
		`PUBLISH q0 r0 d0 "a" 9 B alias 1`, `PUBLISH q0 r0 d0 "a" 9 B alias 1`,
	}
	if !slices.Equal(got, want) || len(f.held) > 0 {
		t.Errorf("got %q, want %q; %d conversations are held", got, want, len(f.held))
	}
	for _, client := range []string{"192.0.2.7", "192.0.2.7:4711"} {
		f.Client = client
		if !f.Follows(newTalk(o, packet.V5).c) {
			t.Errorf("%s is not followed", client)
		}
	}
}

// TestExport: a file with only some packets of a conversation begins with CONNECT and CONNACK, and has no alias that it
// does not explain.
func TestExport(t *testing.T) {
	for _, midway := range []bool{false, true} {
		var file bytes.Buffer
		e, err := NewExporter(&file)
		if err != nil {
			t.Fatal(err)
		}
		var all []*wire.Packet
		talk := newTalk(&wire.Options{Packet: func(x *wire.Packet) {
			e.Observe(x)
			all = append(all, x.Keep())
		}, Version: packet.V5}, packet.V5)
		if !midway {
			talk.say(true, 0, &packet.Connect{
				Version: 5, ClientID: "k", HasPassword: true, Password: []byte("secret"), RequestProblemInfo: true,
			})
			talk.say(false, 0, &packet.Connack{SessionPresent: true})
		}
		talk.say(true, 0, message("a/b", packet.PublishOpts{Alias: 1}))
		talk.say(true, 0, message("a/b", packet.PublishOpts{Alias: 1, OmitTopic: true}))
		if err := e.Packet(all[len(all)-1]); err != nil { // only the last one
			t.Fatal(err)
		}
		if err := e.End(talk.c); err != nil {
			t.Fatal(err)
		}
		want := []string{`CONNECT 5.0 "k" keep-alive 0 s password`, "CONNACK Success (0x00) session-present", `PUBLISH q0 r0 d0 "a/b" 9 B`}
		if midway {
			want[0] = `CONNECT 5.0 "" clean keep-alive 0 s`
			want[1] = "CONNACK Success (0x00)"
		}
		if got, c := read(t, file.Bytes()); !slices.Equal(got, want) || c.Server.Port() != 1883 ||
			c.Client != talk.c.Client || c.Ended != wire.ByClose {
			t.Errorf("got %q, want %q; %+v", got, want, c)
		}
		if bytes.Contains(file.Bytes(), []byte("secret")) {
			t.Error("the file has the password")
		}
	}
}

// read decodes a capture file with one conversation.
func read(t *testing.T, file []byte) (packets []string, ended *wire.Conversation) {
	t.Helper()
	r, err := capture.NewReader(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	d := wire.NewDecoder(wire.Options{
		Ports:  wire.DefaultPorts(),
		Packet: func(x *wire.Packet) { packets = append(packets, Summary(x)) },
		Note:   func(_ *wire.Conversation, _ time.Time, text string) { t.Errorf("got the note %q, want none", text) },
		End:    func(c *wire.Conversation) { ended = c },
	})
	for {
		record, err := r.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		d.Frame(record)
	}
	d.Close()
	return packets, ended
}
