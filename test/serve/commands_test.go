package serve

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/broker"
	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// commandSite has the user shop, whose token may command the chargers, and a viewer on #.
type commandSite struct {
	*site
	token string
}

// TestCommands plays its stories one after the other, with a broker on disk and with three nodes.
func TestCommands(t *testing.T) {
	onBothSites(t, func(t *testing.T, nodes int) {
		s := commandSite{site: startWithDevices(t, nodes)}
		defer s.stop()
		s.ctl("user-add", values{"user": "chargers", "password": "secret", "kind": "app"})
		s.ctl("user-add", values{"user": "shop"})
		s.ctl("user-allow", values{"user": "shop", "action": "publish", "topic": "cmd/#"})
		s.ctl("user-allow", values{"user": "shop", "action": "subscribe", "topic": "answers/#"})
		var made api.NewToken
		must(api.Local(s.dataOf(0)).Call(s.ctx, operation("token-add"), values{"name": "web", "user": "shop"}, &made))
		s.token = made.Token
		viewer := s.dial(0, "chargers", client.Options{ClientID: "viewer"})
		_, err := viewer.Subscribe(s.ctx, func(*client.Received) {}, client.Filter("#", 1))
		must(err)
		for node := range nodes {
			wait.NoError(t, "the token", func() error { return s.call(s.ctx, node, "tracked", nil, new(values)) })
		}

		s.onlyTheAddresseesCount()
		s.eachRequestGetsItsOwnResponse(packet.V5)
		s.eachRequestGetsItsOwnResponse(packet.V311)
		s.aFailureSaysWhetherTheCommandRan()
		s.aBridgeClaimsOnlyWhatHasCrossed()
		s.theTokenHasTheRightsOfItsUser()
	})
}

func (s *commandSite) call(ctx context.Context, node int, name string, v values, answer any) error {
	url := s.nodes[node%len(s.nodes)].log.await(s.t, `msg="serving HTTP" url=(http://[0-9.:]+)`)
	return api.Remote(url, s.token, &http.Transport{DisableKeepAlives: true}).Call(ctx, operation(name), v, answer)
}

// charger connects a device that takes commands on cmd/ID. If it answers, it repeats them with QoS 0 on answers/all.
func (s *commandSite) charger(id string, v packet.Version, answers bool) (c *client.Client) {
	c = s.dial(1, "chargers", client.Options{ClientID: id, Version: v})
	_, err := c.Subscribe(s.ctx, func(m *client.Received) {
		if answers {
			answer := client.Message{Topic: "answers/all", Payload: m.Payload, Correlation: m.Correlation}
			_, _ = c.Publish(s.ctx, &answer) // the request fails then
		}
	}, client.Filter("cmd/"+id, 1))
	must(err)
	return c
}

func (s *commandSite) onlyTheAddresseesCount() {
	s.charger("near", packet.V5, false)
	for want, v := range map[string]values{
		`true ["near" acknowledged] []`:     {"topic": "cmd/near"},
		`false [] []`:                       {"topic": "cmd/far"},
		`true ["viewer" acknowledged] []`:   {"topic": "cmd/far", "to": []string{"viewer"}},
		`false ["near" acknowledged] [far]`: {"topic": "cmd/near", "to": []string{"near", "far"}},
	} {
		v["wait"] = "1m"
		var answer api.Published
		must(s.call(s.ctx, 0, "publish", v, &answer))
		var deciding, absent []string
		for _, r := range answer.Recipients {
			if !r.Ignored {
				deciding = append(deciding, r.String())
			}
		}
		for _, x := range answer.Absent {
			absent = append(absent, x.Name)
		}
		if got := fmt.Sprint(answer.Done, deciding, absent); got != want {
			s.t.Errorf("%v: got %s, want %s", v, got, want)
		}
	}
}

func (s *commandSite) eachRequestGetsItsOwnResponse(v packet.Version) {
	id := fmt.Sprintf("speaks-%d", v)
	s.charger(id, v, true)
	var all sync.WaitGroup
	for i := range 12 {
		all.Go(func() {
			var answer api.Response
			request := values{"topic": "cmd/" + id, "payload": fmt.Sprint(i), "response_topic": "answers/all", "timeout": "1m"}
			if err := s.call(s.ctx, i, "request", request, &answer); err != nil || answer.Text() != fmt.Sprintln(i) {
				s.t.Errorf("MQTT %v, request %d: got %q and %v", v, i, answer.Text(), err)
			}
		})
	}
	all.Wait()
}

func (s *commandSite) aFailureSaysWhetherTheCommandRan() {
	s.charger("mute", packet.V5, false)
	s.ctl("subscribe", values{"client_id": "asleep", "filter": "cmd/asleep", "qos": 1, "create": true, "user": "chargers"})
	for id, want := range map[string]string{"unknown": "not sent", "asleep": "not sent", "mute": "may have run"} {
		err := s.call(s.ctx, 2, "request", values{"topic": "cmd/" + id, "response_topic": "answers/" + id, "timeout": "1s"}, new(values))
		if p, _ := errors.AsType[api.Problem](err); p.Command != want {
			s.t.Errorf("%s: got %v, want %s", id, err, want)
		}
	}

	ctx, hangUp := context.WithCancel(s.ctx)
	ended := s.startRequest(ctx)
	hangUp()
	wait.Receive(s.t, "the end of the request", ended)
	s.waitsFor("asleep", 0)
}

func (s *commandSite) aBridgeClaimsOnlyWhatHasCrossed() {
	far, err := broker.New(broker.Options{AllowUnauthenticated: true, MaxPacketSize: 1000})
	must(err)
	defer far.Close()
	address, err := far.Listen(broker.Listener{URL: "tcp://127.0.0.1:0"})
	must(err)
	s.ctl("forward-add", values{
		"name": "north", "kind": "bridge", "address": address,
		"topics": []string{"cmd/north/#"}, "except": []string{"cmd/north/private"},
	})
	for _, c := range []struct{ topic, payload, want string }{
		{"cmd/north/gate", "open", `true "$forward/north" acknowledged`},
		{"cmd/north/gate", strings.Repeat("x", 2000), `false "$forward/north" rejected`},
		{"cmd/north/private", "open", `false ignored`},
	} {
		wait.NoError(s.t, "the outcome of the bridge", func() error {
			var answer api.Published
			must(s.call(s.ctx, 0, "publish", values{"topic": c.topic, "payload": c.payload, "wait": "1m"}, &answer))
			got := "no outcome"
			for _, r := range answer.Recipients {
				if r.Client == "$forward/north" && r.Ignored {
					got = fmt.Sprint(answer.Done, " ignored")
				} else if r.Client == "$forward/north" {
					got = fmt.Sprint(answer.Done, " ", r)
				}
			}
			if got != c.want {
				return fmt.Errorf("%s: got %s, want %s", c.topic, got, c.want)
			}
			return nil
		})
	}
}

// startRequest returns when a request waits for the client asleep.
func (s *commandSite) startRequest(ctx context.Context) <-chan error {
	ended := make(chan error, 1)
	go func() {
		ended <- s.call(ctx, 0, "request", values{"topic": "cmd/asleep", "response_topic": "answers/x", "timeout": "20m"}, new(values))
	}()
	s.waitsFor("asleep", 1)
	return ended
}

func (s *commandSite) waitsFor(client string, n int) {
	s.t.Helper()
	waiting := func(o api.Outcomes) string { return fmt.Sprint(o.Counts.Waiting) }
	answers(s.site, "outcomes", values{"client": client}, fmt.Sprint(n), waiting)
}

func (s *commandSite) theTokenHasTheRightsOfItsUser() {
	s.ctl("publish", values{"topic": "other", "track": true})
	for name, v := range map[string]values{
		"publish": {"topic": "other"}, "request": {"topic": "cmd/near", "response_topic": "other", "timeout": time.Second.String()},
	} {
		if p, _ := errors.AsType[api.Problem](s.call(s.ctx, 0, name, v, new(values))); p.Status != http.StatusForbidden {
			s.t.Errorf("%s %v: got %+v, want 403", name, v, p)
		}
	}
	var listed api.Page[api.TrackedMessage]
	must(s.call(s.ctx, 0, "tracked", nil, &listed))
	for _, m := range listed.Items {
		if !strings.HasPrefix(m.Topic, "cmd/") || m.Sender != "$api/web" {
			s.t.Errorf("the token lists %+v, want only its own commands", m)
		}
	}

	ended := s.startRequest(s.ctx)
	s.ctl("user-disable", values{"user": "shop"})
	if p, _ := errors.AsType[api.Problem](wait.Receive(s.t, "the end of the request", ended)); p.Status != http.StatusUnauthorized {
		s.t.Errorf("got %+v after the user was disabled, want 401", p)
	}
	s.waitsFor("asleep", 0)
}
