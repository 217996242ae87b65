package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/internal/core/privileged"
	sess "github.com/myelin-mqtt/myelin/internal/core/session"
	"github.com/myelin-mqtt/myelin/packet"
)

// The messages of a queue with a quota are checked in test/stories. These tests check which quota a session gets.

// roleByPassword gives each client its password as a role, in a grant that cannot be stored.
type roleByPassword struct{}

func (roleByPassword) Auth(r *AuthRequest, done func(AuthAnswer)) {
	done(AuthAnswer{Grant: grantedRole(r.Password)})
}

func TestQueueQuotaOfAnOfflineClient(t *testing.T) {
	t.Parallel()
	eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
		expect := func(when, clientID string, want sess.NamedLimit) {
			t.Helper()
			time.Sleep(time.Second)
			x.settle()
			want.Name = "queue.max_messages"
			for i, n := range x.nodes {
				if got := privileged.Of(n.Broker).QueueLimitsOf(clientID); !slices.Contains(got, want) {
					t.Errorf("%s: node %d gives %s the limits %v, want %v", when, i, clientID, got, want)
				}
			}
		}
		x.o.Authenticator = roleByPassword{}
		x.start()
		for _, role := range []string{"backend", "device"} {
			x.drop(x.connect(0, packet.Connect{
				ClientID: role, Username: "u", HasUsername: true, Password: []byte(role), HasPassword: true, SessionExpiry: neverExpires,
			}))
		}
		general := sess.NamedLimit{Limit: DefaultQueueMessages, Grows: true}
		expect("at first", "backend", general)

		x.o.Quotas = []Quota{{Roles: []string{"backend"}, MaxQueuedMessages: 50_000}}
		x.reload()
		ofRole := sess.NamedLimit{Quota: "quotas.roles.backend.max_queued_messages", Limit: 50_000}
		expect("added", "backend", ofRole)
		expect("added", "device", general)
		if len(x.disks) > 0 {
			x.restart()
			expect("restarted", "backend", ofRole)
		}

		x.o.Quotas = []Quota{{Users: []string{"u"}, MaxQueuedMessages: 7}, {MaxQueuedMessages: 7}}
		x.reload()
		expect("inherited", "backend", sess.NamedLimit{Quota: "quotas.max_queued_messages", Limit: 7})

		if err := privileged.Of(x.nodes[0].Broker).Subscribe(t.Context(), "new", "t", 1, "u", true); err != nil {
			t.Fatal(err)
		}
		expect("created by an operator", "new", sess.NamedLimit{Quota: "quotas.max_queued_messages", Limit: 7})

		x.o.Quotas = nil
		x.reload()
		expect("removed", "backend", general)
	})
}

func TestQueueLimitsFollowTheMachine(t *testing.T) {
	t.Parallel()
	for _, expiry := range []uint32{0, 100} {
		t.Run(fmt.Sprint("expiry ", expiry), func(t *testing.T) {
			eachSite(t, []int{0, 1, 3}, func(t *testing.T, x *site) {
				x.start()
				p := x.connect(0, packet.Connect{ClientID: "backend", SessionExpiry: expiry, ReceiveMax: 1})
				p.subscribe("#", 1)
				name := strings.Repeat("t", 500)
				x.publishAll(1, name, name, name)
				got := privileged.Of(x.nodes[0].Broker).QueueLimitsOf("backend")
				if len(got) != 2 || !got[0].Grows || got[0].Limit <= DefaultQueueMessages || got[1].Limit < 1000*min(got[0].Limit, 1<<20) {
					t.Errorf("got %+v, want room for more than %d messages of 1,000 bytes", got, DefaultQueueMessages)
				}
			})
		})
	}
}
