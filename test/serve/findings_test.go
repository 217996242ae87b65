package serve

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/myelin-mqtt/myelin/client"
	"github.com/myelin-mqtt/myelin/internal/observe/diagnose"
	"github.com/myelin-mqtt/myelin/internal/parts/devices"
	"github.com/myelin-mqtt/myelin/internal/server/api"
	"github.com/myelin-mqtt/myelin/packet"
	"github.com/myelin-mqtt/myelin/test/need"
	"github.com/myelin-mqtt/myelin/test/wait"
)

// deviceFault is one kind of finding. Its name is the user and the client identifier of its device.
type deviceFault struct {
	name, attention, sentence string
	play                      func(s *site, name string)
}

func deviceFaults() []deviceFault {
	return []deviceFault{
		{"worker", "stalled", "the client has stopped acknowledging messages, so new messages are queued", func(s *site, name string) {
			s.subscribeTo(s.dial(1, name, client.Options{ClientID: name, ManualAck: true, ReceiveMaximum: 1}), "devices/worker/jobs")
			s.sendFromHome("devices/worker/jobs", "1", "2")
		}},
		{"cellar", "alarm", "it reports a leak: water_leak is true", func(s *site, name string) {
			c := s.dial(1, name, client.Options{ClientID: name})
			s.send(c, "devices/cellar/state", `{"water_leak":true}`, false)
			s.send(c, "devices/cellar/state", `{"battery":90}`, false)
		}},
		{"freezer", "value", "Temperature is -4, above -15", func(s *site, name string) {
			c := s.dial(2, name, client.Options{ClientID: name})
			s.send(c, "devices/freezer/temperature", "-20", true)
			s.send(c, "devices/freezer/temperature", "-4", false)
			answers(s, "device-timeline", values{"device": name}, "true", func(l devices.DeviceTimeline) string {
				return fmt.Sprint(len(l.Values) == 1 && l.Values[0].Value == "-4")
			})
			s.ctl("watch-device", values{"device": name, "value": "temperature", "above": "-15", "interval": "1s"})
		}},
		{"plug", "alert", "it has never connected", func(s *site, name string) {
			s.ctl("watch-device", values{"user": name, "interval": "1s", "silent": "1s"})
		}},
		{"sleeper", "denied", "denied: 3 messages", func(s *site, name string) {
			for node := range 3 {
				c := s.dial(node, name, client.Options{ClientID: name, Version: packet.V311})
				s.send(c, "elsewhere", "1", false)
				s.leave(c)
			}
		}},
		{"relay", "denied", "the broker refused the subscription to other/#: Not authorized (0x87)", func(s *site, name string) {
			_, _ = s.dial(2, name, client.Options{ClientID: name}).Subscribe(s.ctx, func(*client.Received) {}, client.Filter("other/#", 1))
		}},
		{"display", "lost", "the client lost 1 message: too large", func(s *site, name string) {
			s.subscribeTo(s.dial(0, name, client.Options{ClientID: name, MaxPacket: 1024}), "devices/display/picture")
			s.sendFromHome("devices/display/picture", strings.Repeat("x", 2000))
		}},
		{"door", "refused", "wrong user name or password", func(s *site, name string) {
			for node := range 3 {
				o := client.Options{ClientID: name, Username: name, Password: []byte("wrong"), NoReconnect: true}
				if _, err := dialPatiently(s.ctx, s.nodes[node%len(s.nodes)].url, o); err == nil {
					s.t.Fatal("a wrong password is accepted")
				}
			}
		}},
		{"pump", "unstable", "the connection dropped 3 times; most recently: the client disconnected with reason Protocol error (0x82)",
			func(s *site, name string) {
				for node := range 3 {
					c := s.dial(node, name, client.Options{ClientID: name})
					must(c.DisconnectWith(s.ctx, &packet.Disconnect{Code: packet.ProtocolError}))
				}
			}},
	}
}

func (s *site) subscribeTo(c *client.Client, filter string) {
	_, err := c.Subscribe(s.ctx, func(*client.Received) {}, client.Filter(filter, 1))
	must(err)
}

func (s *site) sendFromHome(topic string, payloads ...string) {
	c := s.dial(0, "home", client.Options{ClientID: "home"})
	for _, payload := range payloads {
		s.send(c, topic, payload, false)
	}
	s.leave(c)
}

// TestEveryViewHasTheSameFinding plays each kind of finding, and asks each node for each view.
func TestEveryViewHasTheSameFinding(t *testing.T) {
	onBothSites(t, func(t *testing.T, size int) {
		s := startWithDevices(t, size)
		defer s.stop()
		s.ctl("user-add", values{"user": "home", "password": "secret", "kind": "app"})
		// A stall takes half a minute, and so does a watch after a start.
		faults := slices.DeleteFunc(deviceFaults(), func(f deviceFault) bool {
			return !need.All() && (f.attention == "stalled" || f.attention == "alert")
		})
		for _, f := range faults {
			s.ctl("user-add", values{"user": f.name, "password": "secret"})
			f.play(s, f.name)
		}
		for _, f := range slices.Backward(faults) {
			for node := range s.nodes {
				wait.NoError(t, fmt.Sprint(f.name, " at node ", node), func() error { return s.checkViews(node, f) })
			}
		}
		answers(s, "device-list", nil, fmt.Sprint(len(faults), len(faults), " alarm"), func(l devices.DeviceList) string {
			return fmt.Sprint(l.Counts.Attention, l.Findings, " ", l.Causes[0].Attention, l.Incomplete)
		})

		s.stop()
		s.start()
		s.lists(values{"match": "cellar"}, "user:cellar offline alarm")
		s.ctl("user-remove", values{"user": "cellar"})
		s.lists(values{"match": "cellar"}, "")
	})
}

// checkViews compares the first sentence of each view at a node with that of a fault.
func (s *site) checkViews(node int, f deviceFault) error {
	call := func(name string, v values, answer any) error {
		return api.Local(s.dataOf(node)).Call(s.ctx, operation(name), v, answer)
	}
	var trouble api.TroubleList
	var list devices.DeviceList
	var page devices.DeviceDetail
	var why, whyTopic diagnose.Delivery
	err := errors.Join(
		call("trouble", nil, &trouble), call("device-list", values{"match": f.name}, &list),
		call("device", values{"device": f.name}, &page),
		call("why", values{"client": f.name}, &why), call("why", values{"client": f.name, "topic": "a"}, &whyTopic),
	)
	inTrouble := slices.IndexFunc(trouble.Items, func(x api.Trouble) bool { return x.Device == "user:"+f.name })
	inNow := slices.IndexFunc(list.Causes, func(x devices.DeviceCause) bool { return x.First.Name == f.name })
	if err != nil || inTrouble < 0 || inNow < 0 || page.Attention != f.attention || list.Items[0].Attention != f.attention {
		return fmt.Errorf("got %v, %+v and %+v, want the attention %s", err, trouble, list.Items, f.attention)
	}
	views := map[string]string{
		"trouble":          trouble.Items[inTrouble].InWords().(api.Trouble).Reason,
		"device list":      list.Items[0].InWords().(devices.DeviceRow).Cause,
		"Now":              list.Causes[inNow].First.Problem.Text,
		"the page":         page.Problems[0].Text,
		"why":              why.Reasons[0].Text,
		"why with a topic": whyTopic.Reasons[0].Text,
	}
	var shown api.ClientDetail
	views["client show"] = api.ProblemOf(call("client", values{"client_id": f.name}, &shown)).Hint // if it has no session
	if len(shown.Trouble) > 0 {
		views["client show"] = shown.Trouble[0].Seen
	}
	for view, text := range views {
		if !strings.HasPrefix(strings.ToLower(text)+";", strings.ToLower(f.sentence)+";") {
			err = errors.Join(err, fmt.Errorf("%s says %q, want %q first", view, text, f.sentence))
		}
	}
	return err
}

func TestAlarmsFollowAReloadOfTheHistory(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	defer s.stop()
	s.nodes[0].file = filepath.Join(t.TempDir(), "myelin.yaml")
	keep := func(filter string) {
		must(os.WriteFile(s.nodes[0].file, []byte("history: {topics: ['"+filter+"']}"), 0o600))
	}
	keep("#")
	s.passwd(password("cellar"))
	s.start()
	s.send(s.dial(0, "cellar", client.Options{ClientID: "cellar"}), "cellar", `{"water_leak":true}`, false)
	s.lists(nil, "client:cellar online alarm")
	for _, step := range [][2]string{{"attic", "client:cellar online"}, {"#", "client:cellar online alarm"}} {
		keep(step[0])
		s.ctl("reload", nil)
		s.lists(nil, step[1])
	}
}
