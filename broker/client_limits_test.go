package broker

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/myelin-mqtt/myelin/packet"
)

// boundsOfTwo returns options with one quota for a user and another for all others. For some limits Options are higher,
// for others lower.
func boundsOfTwo() Options {
	return Options{
		SysInterval: -1, MaxKeepAlive: 100, MaxSessionExpiry: 1000, MaxInflight: 9, MaxTopicLevels: 4,
		Quotas: []Quota{
			{Users: []string{"small"}, Bounds: Bounds{
				MaxPacketSize: 100, MaxKeepAlive: 10, ReceiveMaximum: 2, MaxInflight: 1, TopicAliasMaximum: 3,
				MaxTopicLevels: 2, MaxWillSize: 5, MaxSubscriptions: 1, MaxSessionExpiry: 60,
			}},
			{Bounds: Bounds{MaxKeepAlive: 200, MaxTopicLevels: 3}},
		},
	}
}

// TestBoundsAreAnnounced checks that MQTT 5 clients are told the lower limit of Options and their quota.
func TestBoundsAreAnnounced(t *testing.T) {
	t.Parallel()
	r := start(t, boundsOfTwo())
	for user, want := range map[string]packet.Connack{
		"small": {SessionExpiry: new(uint32(60)), ReceiveMax: new(uint16(2)), AliasMax: new(uint16(3)),
			MaxPacket: new(uint32(100)), ServerKeepAlive: new(uint16(10))},
		"large": {SessionExpiry: new(uint32(1000)), ReceiveMax: new(uint16(DefaultReceiveMaximum)),
			AliasMax: new(uint16(DefaultTopicAliasMaximum)), MaxPacket: new(uint32(DefaultMaxPacketSize)),
			ServerKeepAlive: new(uint16(100))},
	} {
		_, a := r.connect(packet.Connect{ClientID: user, CleanStart: true, Username: user, HasUsername: true,
			KeepAlive: 500, SessionExpiry: 5000})
		if *a.SessionExpiry != *want.SessionExpiry || *a.ReceiveMax != *want.ReceiveMax ||
			*a.AliasMax != *want.AliasMax || *a.MaxPacket != *want.MaxPacket || *a.ServerKeepAlive != *want.ServerKeepAlive {
			t.Errorf("%s: expiry %d, receive maximum %d, aliases %d, packet %d, keep alive %d",
				user, *a.SessionExpiry, *a.ReceiveMax, *a.AliasMax, *a.MaxPacket, *a.ServerKeepAlive)
		}
	}
}

// TestLimitsOf checks the limits that the broker reports for a client.
func TestLimitsOf(t *testing.T) {
	t.Parallel()
	o := boundsOfTwo()
	o.Quotas[0].User.BytesIn = 500
	r := start(t, o)
	r.connect(packet.Connect{ClientID: "s", CleanStart: true, Username: "small", HasUsername: true})
	r.client("l")
	for id, want := range map[string]map[string]int64{
		"s": {"max_subscriptions": 1, "max_inflight": 1, "max_keep_alive": 10, "user_bytes_in": 500},
		"l": {"max_subscriptions": 0, "max_inflight": 9, "max_keep_alive": 100, "user_bytes_in": 0},
	} {
		got := map[string]int64{}
		for _, l := range r.LimitsOf(id) {
			got[l.Name] = l.Limit
		}
		for name, n := range want {
			if got[name] != n {
				t.Errorf("%s: %s is %d, want %d", id, name, got[name], n)
			}
		}
	}
	if all := r.LimitsOf("away"); all != nil {
		t.Errorf("got %v, want no limits for an absent client", all)
	}
}

// TestBoundsOfUsers checks that exceeding a limit is refused with the code of the standard, and that other users are
// not affected.
func TestBoundsOfUsers(t *testing.T) {
	t.Parallel()
	r := start(t, boundsOfTwo())
	user := func(name string) *peer {
		p, _ := r.connect(packet.Connect{ClientID: name, CleanStart: true, Username: name, HasUsername: true})
		return p
	}
	for name, want := range map[string][]packet.Reason{
		"small": {packet.GrantedQoS1, packet.QuotaExceeded, packet.TopicFilterInvalid},
		"large": {packet.GrantedQoS1, packet.GrantedQoS1, packet.GrantedQoS1},
	} {
		p := user(name)
		p.send(&packet.Subscribe{ID: 1, Filters: []packet.Subscription{{Filter: "a", Options: 1},
			{Filter: "b", Options: 1}, {Filter: "a/b/c", Options: 1}}})
		for i, code := range expect[*packet.Suback](p).Codes {
			if code != want[i] {
				t.Errorf("%s: filter %d: %v, want %v", name, i, code, want[i])
			}
		}
	}
	for _, x := range []struct {
		what string
		m    *packet.Publish
		want packet.Reason
	}{
		{"levels", message("a/b/c", "", 0, 0), packet.TopicNameInvalid},
		{"size", message("a", string(make([]byte, 100)), 0, 0), packet.PacketTooLarge},
	} {
		p := user("large")
		p.send(x.m)
		p.quiet()
		p = user("small")
		p.send(x.m)
		if d := expect[*packet.Disconnect](p); d.Code != x.want {
			t.Errorf("%s: %v, want %v", x.what, d.Code, x.want)
		}
	}
	for name, want := range map[string]packet.Reason{"large": packet.Success, "small": packet.PacketTooLarge} {
		p := r.dial(packet.V5)
		p.send(&packet.Connect{Version: packet.V5, ClientID: "w", CleanStart: true, Username: name, HasUsername: true,
			Will: &packet.Will{Message: packet.Message{Topic: "w", Payload: make([]byte, 6)}}})
		if a := expect[*packet.Connack](p); a.Code != want {
			t.Errorf("will of %s: %v, want %v", name, a.Code, want)
		}
	}
}

// TestBoundsOfInflight checks that the window to a client stays within its quota.
func TestBoundsOfInflight(t *testing.T) {
	t.Parallel()
	r := start(t, boundsOfTwo())
	small, _ := r.connect(packet.Connect{ClientID: "s", CleanStart: true, Username: "small", HasUsername: true})
	small.subscribe("a", 1)
	p := r.client("p")
	for i := range 2 {
		p.send(message("a", "", 1, uint16(i+1)))
		expect[*packet.Ack](p)
	}
	m := expect[*packet.Publish](small)
	small.quiet()
	small.send(&packet.Ack{Kind: packet.PUBACK, ID: m.ID})
	expect[*packet.Publish](small)
}

// TestBoundsAfterReload checks that limits that are not announced change immediately, while others stay as the CONNACK
// promised.
func TestBoundsAfterReload(t *testing.T) {
	t.Parallel()
	r := start(t, Options{SysInterval: -1})
	p := r.client("p")
	if _, _, err := r.Reload(Options{SysInterval: -1,
		Quotas: []Quota{{Bounds: Bounds{MaxSubscriptions: 1, MaxPacketSize: 20}}}}); err != nil {
		t.Fatal(err)
	}
	p.send(message("a", string(make([]byte, 100)), 1, 1))
	expect[*packet.Ack](p)
	p.subscribe("a", 0)
	p.send(&packet.Subscribe{ID: 2, Filters: []packet.Subscription{{Filter: "b"}}})
	if a := expect[*packet.Suback](p); a.Codes[0] != packet.QuotaExceeded {
		t.Errorf("got %v, want QuotaExceeded", a.Codes)
	}
}

// roles is an Authorizer that allows everything, and knows the roles of users.
type roles struct {
	epoch atomic.Uint32
	guest atomic.Value // the name of the user with the role
}

func (r *roles) Access(*AccessRequest, func()) Decision { return Allow }
func (r *roles) Epoch() uint32                          { return r.epoch.Load() }
func (r *roles) Roles(user string) []string {
	if user == r.guest.Load() {
		return []string{"other", "guests"}
	}
	return nil
}

// TestQuotaOfRoles checks that a quota for a role follows changes of the rules, and that a user's own quota comes
// first.
func TestQuotaOfRoles(t *testing.T) {
	t.Parallel()
	rules := new(roles)
	rules.guest.Store("ann")
	r := start(t, Options{SysInterval: -1, Authorizer: rules, Quotas: []Quota{
		{Users: []string{"bob"}, Bounds: Bounds{MaxSubscriptions: 2}},
		{Roles: []string{"guests"}, Bounds: Bounds{MaxSubscriptions: 1}},
	}})
	granted := func(p *peer) (n int) {
		filters := []packet.Subscription{{Filter: "a"}, {Filter: "b"}, {Filter: "c"}}
		p.send(&packet.Unsubscribe{ID: 1, Filters: []string{"a", "b", "c"}}, &packet.Subscribe{ID: 2, Filters: filters})
		expect[*packet.Unsuback](p)
		for _, code := range expect[*packet.Suback](p).Codes {
			if !code.Failed() {
				n++
			}
		}
		return n
	}
	peers := map[string]*peer{}
	for _, guest := range []string{"ann", "bob", "cat"} {
		rules.guest.Store(guest)
		rules.epoch.Add(1)
		for user, want := range map[string]int{"ann": 3, "bob": 2, "cat": 3} {
			if user == guest && user != "bob" {
				want = 1
			}
			if peers[user] == nil {
				peers[user], _ = r.connect(packet.Connect{ClientID: user, CleanStart: true, Username: user, HasUsername: true})
			}
			if got := granted(peers[user]); got != want {
				t.Errorf("%s, while %s is a guest: %d subscriptions, want %d", user, guest, got, want)
			}
		}
	}
}

func TestDefaultInflight(t *testing.T) {
	t.Parallel()
	const maximum = 9
	for name, x := range map[string]struct {
		setting  uint16
		connect  packet.Connect
		window   int
		reported int64
	}{
		"not set":           {0, packet.Connect{Version: packet.V311}, maximum, 0},
		"3.1.1":             {3, packet.Connect{Version: packet.V311, CleanStart: true}, 3, 3},
		"3.1.1, persistent": {3, packet.Connect{Version: packet.V311}, 3, 3},
		"not announced":     {3, packet.Connect{}, 3, 3},
		"lower":             {3, packet.Connect{ReceiveMax: 2}, 2, 0},
		"higher":            {3, packet.Connect{ReceiveMax: 5}, 5, 0},
		"highest":           {3, packet.Connect{ReceiveMax: 65535, ExplicitReceiveMax: true}, maximum, 0},
		"above the maximum": {maximum + 1, packet.Connect{}, maximum, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(t, Options{SysInterval: -1, MaxInflight: maximum, DefaultInflight: x.setting})
			x.connect.ClientID = "slow"
			c, _ := r.connect(x.connect)
			c.subscribe("t", 1)
			for range 2 * maximum {
				if err := r.Publish(t.Context(), Message{Topic: "t", QoS: 1}); err != nil {
					t.Fatal(err)
				}
			}
			for range x.window {
				c.expectMessage("t", "")
			}
			c.quiet()
			var reported int64
			for _, l := range r.LimitsOf("slow") {
				if l.Name == "default_inflight" {
					reported = l.Limit
				}
			}
			if reported != x.reported {
				t.Errorf("got default_inflight %d among its limits, want %d", reported, x.reported)
			}
		})
	}
}

func TestLossNamesTheDefaultWindow(t *testing.T) {
	t.Parallel()
	log := new(logs)
	r := start(t, Options{Logger: slog.New(slog.NewTextHandler(log, nil)), DefaultInflight: 2, Queue: QueueOptions{MaxMessages: 3}})
	r.client("slow").subscribe("t", 1)
	for range 10 {
		if err := r.Publish(t.Context(), Message{Topic: "t", QoS: 1}); err != nil {
			t.Fatal(err)
		}
	}
	log.await(t, "limits.default_inflight")
	notes := r.lossNotes()
	if len(notes) != 1 || !strings.Contains(notes[0].Words().Usually, "limits.default_inflight allows 2 ") {
		t.Errorf("got %+v, want one finding that names the setting", notes)
	}
}
