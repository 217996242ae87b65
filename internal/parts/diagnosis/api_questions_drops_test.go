package diagnosis

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// repeat plays a connection of a story four times.
func repeat(connection func(s *stage, round int)) func(*stage) {
	return func(s *stage) {
		for round := range 4 {
			connection(s, round)
		}
	}
}

func helloWithKeepAlive(seconds uint16) packet.Connect {
	hello := cleanHello("plug")
	hello.KeepAlive = seconds
	return hello
}

// TestWhyItKeepsDropping checks that `why` and `trouble` say the same about the ends of a client's connections.
func TestWhyItKeepsDropping(t *testing.T) {
	t.Parallel()
	large := packet.Message{Topic: "a", Payload: make([]byte, 2000), QoS: 1}
	for name, x := range map[string]struct {
		play func(*stage)
		want string // a regular expression for the text and the usual cause
	}{
		"retained command": {func(s *stage) {
			s.publishOnce(cleanHello("phone"), keptMessage)
			repeat(func(s *stage, _ int) { s.connect(cleanHello("plug")).subscribe("a", 0).drop() })(s)
		}, `last 3 times after the broker sent the client "a" \(2 bytes, retained\).*restart`},
		"wrong length": {repeat(func(s *stage, _ int) {
			s.connect(helloWithKeepAlive(15)).sendBytes("\x30\x20\x00\x01a")
			s.wait(time.Minute)
		}), `still incomplete.*fewer bytes`},
		"new identifiers": {repeat(func(s *stage, round int) {
			s.connect(cleanHello([]string{"a", "b", "c", "plug"}[round])).drop()
			s.wait(time.Second)
		}), `4 connections from .* each with a new client ID`},
		"live message": {repeat(func(s *stage, round int) {
			plug := s.connect(cleanHello("plug")).subscribe("a", 0)
			s.wait(time.Duration(round) * time.Minute)
			s.publishOnce(cleanHello("phone"), large)
			plug.drop()
		}), `"a" \(2,000 bytes, not retained\).*buffer`},
		"queued message": {func(s *stage) {
			s.connect(durableHello("plug")).subscribe("a", 1).disconnect()
			s.publishOnce(cleanHello("phone"), large)
			repeat(func(s *stage, _ int) {
				hello := durableHello("plug")
				plug := s.open("127.0.0.1", hello)
				plug.silent = true
				plug.send(&hello).wants(1).drop()
			})(s)
		}, `"a" \(2,000 bytes, not retained\)`},
		"reboot timer amid a stream": {repeat(func(s *stage, _ int) {
			plug := s.connect(cleanHello("plug")).subscribe("a", 0)
			for range 10 {
				s.wait(30 * time.Second)
				plug.publish(plainMessage)
			}
			plug.drop()
		}), `each time after being connected for about 5 min.*timer`},
		"proxy": {repeat(func(s *stage, round int) {
			plug := s.connect(helloWithKeepAlive(300))
			s.wait(time.Duration(round) * 20 * time.Second)
			plug.publish(plainMessage)
			s.wait(time.Minute)
			plug.drop()
		}), `each time after the client had sent nothing for about (59|60) s.*proxy`},
		"plug that hangs": {repeat(func(s *stage, _ int) {
			s.connect(helloWithKeepAlive(15)).subscribe("command", 0).publish(plainMessage)
			s.wait(time.Minute)
		}), `dropped 4 times; most recently: no data received.*block`},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t, new(question))
				x.play(s)
				want := regexp.MustCompile(x.want)
				all := s.server.Findings(t.Context(), "", time.Hour).All
				if len(all) != 1 || !want.MatchString(all[0].Words().Seen+all[0].Words().Usually) {
					t.Errorf("the trouble is %+v, want %#q", all, x.want)
				}
				d, err := new(API).why(asAdmin(t.Context()), s.server, &whyIn{Client: "plug"})
				if err != nil || !want.MatchString(d.Reasons[0].Text+d.Reasons[0].Hint) {
					t.Errorf("want %#q first; got %v and\n%s", x.want, err, d.Text())
				}
			})
		})
	}
}

func TestWhyOfEndsWithATopic(t *testing.T) {
	t.Parallel()
	hello := cleanHello("pub")
	hello.Will = &packet.Will{Message: packet.Message{Topic: "a", Payload: []byte("offline"), Retain: true}}
	comesBack := func(s *stage) *actor {
		s.connect(hello).drop()
		return s.connect(hello)
	}
	checkAnswers(t, []wholeAnswer{
		{
			name: "common message", reasons: "unstable, session ended, no session, subscribed again, delivered earlier",
			fact: `sent the client "a"`,
			play: func(s *stage) {
				s.publishOnce(cleanHello("pub"), keptMessage)
				repeat(func(s *stage, _ int) { s.connect(cleanHello("sub")).subscribe("a", 0).drop() })(s)
			},
		},
		{name: "sleeper", reasons: "delivered, publisher disconnected, subscribed", fact: `device sleeps`, play: sleepingSensor(15)},
		{
			name: "retained will", reasons: "will retained, delivered, will pending, subscribed, publisher reconnected",
			fact: `is the will of pub, which has been online again.*it was the will of pub`,
			play: func(s *stage) {
				comesBack(s)
				s.connect(cleanHello("sub")).subscribe("a", 0)
			},
		},
		{
			name: "retained will after a takeover", reasons: "will retained, delivered, same identifier, will pending, subscribed",
			play: func(s *stage) {
				s.connect(hello)
				s.connect(hello)
				s.connect(cleanHello("sub")).subscribe("a", 0)
			},
		},
		{name: "replaced will", reasons: "too early, delivered, will pending, publisher reconnected", play: func(s *stage) {
			comesBack(s).publish(keptMessage)
			s.connect(cleanHello("sub")).subscribe("a", 0)
		}},
	})
}
