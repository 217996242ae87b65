package broker

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/myelin-mqtt/myelin/packet"
)

// TestLimitReachesAbsentSessions lowers MaxSessionExpiry while clients are away.
func TestLimitReachesAbsentSessions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := Options{IO: "goroutine", NoListeners: true, SysInterval: -1}
		b, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { b.Serve(ctx); close(done) }()
		defer func() { cancel(); <-done }()
		leave := func(id string, forward bool) {
			s := b.registry.acquire(id, &conn{})
			s.forward = forward
			s.expiry.Store(neverExpires)
			b.startAway(s, b.now())
			b.registry.release(s, false)
		}
		expectAfter := func(limit uint32, wait time.Duration, want int) {
			t.Helper()
			o.MaxSessionExpiry = limit
			if _, _, err := b.Reload(o); err != nil {
				t.Fatal(err)
			}
			time.Sleep(wait)
			synctest.Wait()
			if got := b.directory.count(); got != want {
				t.Errorf("with the limit %d: %d sessions, want %d", limit, got, want)
			}
		}
		leave("old", false)
		leave("forward", true)
		time.Sleep(10 * time.Minute)
		leave("young", false)
		expectAfter(300, 0, 2)
		expectAfter(0, 10*time.Minute, 2) // the limit that has gone has left no trace
		expectAfter(900, 4*time.Minute, 2)
		expectAfter(900, 2*time.Minute, 1)
	})
}

// TestQuotaReachesAbsentSessions adds a quota with MaxSessionExpiry after the clients have connected.
func TestQuotaReachesAbsentSessions(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		login := func(user string) *peer {
			return x.connect(0, packet.Connect{ClientID: user, Username: user, HasUsername: true, SessionExpiry: neverExpires})
		}
		limit := func(seconds uint32, users ...string) {
			x.o.Quotas = []Quota{{Users: users, Bounds: Bounds{MaxSessionExpiry: seconds}}}
		}
		expectAfter := func(wait time.Duration, want ...string) {
			t.Helper()
			time.Sleep(wait)
			x.settle()
			var got []string
			x.nodes[0].Sessions(0, func(s SessionInfo) bool {
				got = append(got, s.ClientID)
				return true
			})
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Fatalf("with a limit for %v: got the sessions %v, want %v", x.o.Quotas[0].Users, got, want)
			}
		}
		x.start()
		for _, user := range []string{"absent", "other", "restarted", "spared"} {
			x.drop(login(user))
		}
		connected := login("connected")
		limit(10, "absent", "connected", "spared")
		x.reload()
		if s, _ := x.nodes[0].Session("absent"); s.Expiry != 10 {
			t.Errorf("the expiry is shown as %d, want 10", s.Expiry)
		}
		limit(10, "absent", "connected")
		x.reload()
		expectAfter(5*time.Second, "absent", "connected", "other", "restarted", "spared")
		x.drop(connected)
		expectAfter(7*time.Second, "connected", "other", "restarted", "spared")
		expectAfter(5*time.Second, "other", "restarted", "spared")
		limit(10, "restarted")
		if len(x.disks) > 0 {
			x.restart()
			expectAfter(time.Second, "other", "spared")
		}
	})
}

// TestQuotaOfAnUnknownClient checks that a session, such as an imported one, is not ended by a quota that may be
// another client's.
func TestQuotaOfAnUnknownClient(t *testing.T) {
	t.Parallel()
	hour := Bounds{MaxSessionExpiry: 3600}
	day := Bounds{MaxSessionExpiry: 86400}
	ada := []string{"ada"}
	lan := []string{"tcp://lan:1883"}
	for _, tt := range []struct {
		name   string
		who    Client
		quotas []Quota
		want   uint32
	}{
		{"for all", Client{}, []Quota{{Bounds: hour}}, 3600},
		{"for its user", Client{Username: "ada"}, []Quota{{Users: ada, Bounds: hour}, {Bounds: day}}, 3600},
		{"for another user", Client{Username: "bob"}, []Quota{{Users: ada}, {Bounds: hour}}, 3600},
		{"unknown user", Client{}, []Quota{{Users: ada, Bounds: day}, {Bounds: hour}}, 86400},
		{"anonymous", Client{Listener: lan[0]}, []Quota{{Users: ada, Bounds: day}, {Bounds: hour}}, 3600},
		{"unknown listener", Client{Username: "ada"}, []Quota{{Listeners: lan, Bounds: hour}}, 0},
		{"unknown roles", Client{Listener: lan[0], Grant: UnknownGrant{}}, []Quota{{Roles: ada}, {Bounds: hour}}, 0},
	} {
		o := Options{Quotas: tt.quotas}
		o.compileQuotas()
		if got := o.expiryLimitFor(&tt.who); got != tt.want {
			t.Errorf("%s: the limit is %d, want %d", tt.name, got, tt.want)
		}
	}
}
