package diagnosis

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/packet"
)

// wholeAnswer is a story about the client "sub", with all reasons of the answer.
type wholeAnswer struct {
	name, rules string
	topic       string // default: a
	play        func(s *stage)
	reasons     string // joined by commas
	fact        string // a regular expression for the text of the answer
}

func checkAnswers(t *testing.T, all []wholeAnswer) {
	t.Helper()
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t, &question{rules: c.rules})
				c.play(s)
				s.wait(5 * time.Second)
				in := whyIn{Client: "sub", Topic: "a"}
				if c.topic != "" {
					in.Topic = c.topic
				}
				d, err := new(API).why(asAdmin(t.Context()), s.server, &in)
				if err != nil {
					t.Fatal(err)
				}
				if strings.Join(reasonsOf(d), ", ") != c.reasons || !regexp.MustCompile("(?s)"+c.fact).MatchString(d.Text()) {
					t.Errorf("want %s, with %#q; got\n%s", c.reasons, c.fact, d.Text())
				}
			})
		})
	}
}

var (
	otherMessage = packet.Message{Topic: "a", Payload: []byte("22")}
	plainMessage = packet.Message{Topic: "a"}
	keptMessage  = packet.Message{Topic: "a", Retain: true}
)

// The PUBLISH of "1" to "a" with QoS 1 and the packet identifier 7, without DUP and with it.
const firstAttempt, secondAttempt = "\x32\x06\x00\x01a\x00\x071", "\x3a\x06\x00\x01a\x00\x071"

func (a *actor) sendBytes(b string) *actor {
	a.s.t.Helper()
	if _, err := a.conn.Write([]byte(b)); err != nil {
		a.s.t.Fatal(err)
	}
	a.s.wait(10 * time.Millisecond)
	return a
}

// TestWhyTwice checks that the answer counts what the subscriber has really got, and names the cause of the copies.
func TestWhyTwice(t *testing.T) {
	t.Parallel()
	listen := func(s *stage) *actor { return s.connect(cleanHello("sub")).subscribe("a", 0) }
	checkAnswers(t, []wholeAnswer{
		{name: "periodic reports", reasons: "delivered, subscribed", fact: `once.*shows the message twice`, play: func(s *stage) {
			sub := listen(s).subscribe("#", 0)
			p := s.connect(cleanHello("pub")).publish(plainMessage)
			s.wait(time.Second)
			p.publish(plainMessage)
			sub.wants(2)
		}},
		{name: "two payloads", reasons: "delivered, subscribed", fact: `connection once`, play: func(s *stage) {
			listen(s)
			s.connect(cleanHello("one")).publish(plainMessage)
			s.connect(cleanHello("two")).publish(otherMessage)
		}},
		{
			name: "DUP", reasons: "delivered, publisher repeated, subscribed, publisher reconnected",
			fact: `connection 2 times.*pub sent .* 2 times, resending it with DUP.*dropped`,
			play: func(s *stage) {
				sub := listen(s)
				s.connect(durableHello("pub")).sendBytes(firstAttempt).drop()
				s.wait(time.Minute)
				s.connect(durableHello("pub")).sendBytes(secondAttempt)
				sub.wants(2)
			},
		},
		{name: "only DUP", reasons: "delivered, publisher repeated, subscribed", fact: `at least once.*an earlier`, play: func(s *stage) {
			listen(s)
			s.connect(durableHello("pub")).sendBytes(secondAttempt)
		}},
		{name: "earlier", reasons: "delivered, publisher repeated, subscribed", fact: `connection once.*2 times`, play: func(s *stage) {
			listen(s)
			s.connect(cleanHello("pub")).publish(plainMessage).publish(plainMessage).publish(otherMessage)
		}},
		{name: "sources", reasons: "delivered, two sources, subscribed", fact: `connection 2 times.*one and two`, play: func(s *stage) {
			sub := listen(s)
			one := s.connect(cleanHello("one"))
			two := s.connect(cleanHello("two"))
			for range 3 {
				one.publish(plainMessage)
				two.publish(plainMessage)
				s.wait(time.Second)
			}
			sub.wants(6)
		}},
		{name: "a command in a loop", reasons: "delivered, subscribed", fact: `connection once`, play: func(s *stage) {
			sub := listen(s)
			for range 3 {
				s.publishOnce(cleanHello(""), plainMessage)
				s.wait(time.Second)
			}
			sub.wants(3)
		}},
		{name: "a copy before subscribing", reasons: "delivered, too early, subscribed", fact: `connection once`, play: func(s *stage) {
			p := s.connect(cleanHello("pub")).publish(plainMessage)
			sub := listen(s)
			p.publish(plainMessage)
			sub.wants(1)
		}},
		{name: "the subscriber has left", reasons: "session ended, no session, two sources, delivered earlier", play: func(s *stage) {
			sub := listen(s)
			s.connect(cleanHello("one")).publish(plainMessage)
			s.connect(cleanHello("two")).publish(plainMessage)
			sub.wants(2).disconnect()
		}},
		{name: "one SUBSCRIBE", reasons: "delivered, subscribed", fact: `connection once`, play: func(s *stage) {
			s.publishOnce(cleanHello("pub"), keptMessage)
			listen(s).subscribe("b", 0).wants(1)
		}},
		{name: "three SUBSCRIBEs", reasons: "delivered, subscribed again, subscribed", fact: `connection 3 times`, play: func(s *stage) {
			s.publishOnce(cleanHello("pub"), keptMessage)
			listen(s).subscribe("a", 0).subscribe("#", 0).wants(3)
		}},
		{name: "also live", reasons: "delivered, subscribed again, subscribed", fact: `connection 2 times.*also`, play: func(s *stage) {
			sub := listen(s)
			s.publishOnce(cleanHello("pub"), keptMessage)
			sub.subscribe("a", 0).wants(2)
		}},
		{name: "Retain Handling 1", reasons: "delivered, subscribed", fact: `connection once`, play: func(s *stage) {
			s.publishOnce(cleanHello("pub"), keptMessage)
			s.connect(hello5("sub", 0)).subscribe("a", 1<<4).subscribe("a", 1<<4).wants(1)
		}},
		{name: "no PUBACK", reasons: "delivered, sent again, subscribed, reconnected", fact: `connection 2 times`, play: func(s *stage) {
			sub := s.connect(durableHello("sub")).subscribe("a", 1)
			sub.silent = true
			s.publishOnce(cleanHello("pub"), packet.Message{Topic: "a", QoS: 1})
			sub.wants(1).drop()
			s.connect(durableHello("sub")).wants(1)
		}},
		{name: "shared", reasons: "delivered, several subscriptions, subscribed", fact: `up to 2 times`, play: func(s *stage) {
			sub := listen(s).subscribe("$share/g/a", 0)
			s.publishOnce(cleanHello("pub"), plainMessage)
			sub.wants(2)
		}},
		{name: "busy broker", reasons: "delivered, subscribed", fact: `at least once`, play: func(s *stage) {
			sub := listen(s)
			for i := range 202 {
				m := broker.Message{Topic: []string{"other", "a"}[i/200], Payload: []byte{byte(i)}}
				err := s.server.Broker().Publish(s.t.Context(), m)
				if err != nil {
					s.t.Fatal(err)
				}
			}
			s.wait(time.Second)
			sub.wants(2)
		}},
	})
}

// TestWhyOfAClientThatIsBack checks that the answer has recent disconnections, and only those.
func TestWhyOfAClientThatIsBack(t *testing.T) {
	t.Parallel()
	after := func(end func(*actor), away time.Duration) func(*stage) {
		return func(s *stage) {
			end(s.connect(cleanHello("sub")).subscribe("a", 0))
			s.wait(away)
			s.connect(cleanHello("sub")).subscribe("a", 0)
			s.publishOnce(cleanHello("pub"), plainMessage)
		}
	}
	invalid := func(a *actor) { a.sendBytes("\x30\x05\x00\x03b/+") }
	checkAnswers(t, []wholeAnswer{
		{
			name: "broken", play: after((*actor).drop, 0), reasons: "delivered, subscribed, reconnected",
			fact: `^The last message was.*once in the.*dropped`,
		},
		{name: "left", play: after((*actor).disconnect, 0), reasons: "delivered, subscribed, reconnected", fact: `a DISCONNECT`},
		{name: "thrown out", play: after(invalid, time.Second), reasons: "delivered, disconnected, subscribed", fact: `client once.*again`},
		{name: "long ago", play: after((*actor).drop, 2*time.Hour), reasons: "delivered, subscribed"},
		{name: "not subscribed", reasons: "no subscription, disconnected", play: func(s *stage) {
			invalid(s.connect(cleanHello("sub")))
			s.wait(time.Second)
			s.connect(cleanHello("sub"))
		}},
	})
}

// TestWhyOfPrefixes checks the advice for the prefixes of EMQX.
func TestWhyOfPrefixes(t *testing.T) {
	t.Parallel()
	const (
		onlyA   = "user u\ntopic readwrite a"
		refused = "subscription refused, prefix of EMQX, no subscription"
	)
	using := func(filter, name string) func(*stage) {
		return func(s *stage) {
			s.connect(userHello("sub", "u")).subscribe(filter, 0)
			s.publishOnce(userHello("pub", "u"), packet.Message{Topic: name})
		}
	}
	checkAnswers(t, []wholeAnswer{
		{name: "queue", play: using("$queue/a", "a"), reasons: refused, fact: `\$share/GROUP`},
		{name: "named queue", play: using("$queue/jobs/a", "a"), reasons: refused},
		{name: "old queue", play: using("$q/a", "a"), reasons: refused, fact: `\$share/GROUP`},
		{name: "stream", play: using("$stream/log/a", "a"), reasons: refused, fact: `history`},
		{name: "old stream", play: using("$s/0/a", "a"), reasons: refused, fact: `history`},
		{name: "exclusive", play: using("$exclusive/+", "a"), reasons: refused, fact: `only one`},
		{name: "denied filter", rules: onlyA, play: using("$queue/a", "a"), reasons: refused},
		{name: "another filter", play: using("$queue/b/c", "a"), reasons: "subscription refused, no subscription"},
		{name: "delayed", play: using("a", "$delayed/5/a"), reasons: "prefix of EMQX", fact: `^Messages are not.*pub publishes.*timer`},
		{name: "denied message", rules: onlyA, play: using("a", "$delayed/5/a"), reasons: "prefix of EMQX"},
		{name: "events", topic: "$events/#", play: using("$events/#", "a"),
			reasons: "subscription refused, prefix of EMQX", fact: `\$SYS/clients/`},
		{name: "own timer", topic: "$delayed/5/a", play: using("$delayed/#", "$delayed/5/a"),
			reasons: "delivered, prefix of EMQX, subscribed"},
	})
}
